//go:build linux

package hostile

import (
	"math/rand/v2"
	"slices"
	"time"
)

// A manner is a way to abuse any method or route.
type manner struct {
	name        string
	connections int
	pause       time.Duration // before a connection is replaced
	// overwrites is set if the attacker's large values are overwritten continuously, if it has credentials.
	overwrites bool
	payloads   func(payloads) []payload
	// grpc and http attack over one connection until it fails or is of no further use. style is an arbitrary number
	// that selects among the variants of the attack.
	grpc func(c *grpcConn, style int) error
	http func(c *httpConn, style int) error
}

// manners lists the manners in the order of the table. The connections and pauses keep the attacker from overflowing
// the kernel's accept queue, which no server could prevent.
var manners = []manner{
	{
		name:        "flooding",
		connections: 256,
		pause:       50 * time.Millisecond,
		payloads:    func(p payloads) []payload { return p.small },
		grpc:        floodGRPC(256),
		http:        floodHTTP(64),
	},
	{
		name:        "never-reading",
		connections: 256,
		pause:       50 * time.Millisecond,
		overwrites:  true,
		payloads:    func(p payloads) []payload { return p.largeOutput },
		grpc:        neverReadGRPC,
		http:        neverReadHTTP,
	},
	{
		name:        "never-finishing",
		connections: 3000,
		pause:       time.Second,
		payloads:    func(p payloads) []payload { return []payload{p.small[0], p.largeInput[0]} },
		grpc:        neverFinishGRPC,
		http:        neverFinishHTTP,
	},
	{
		name:        "disconnecting",
		connections: 128,
		pause:       10 * time.Millisecond,
		payloads:    func(p payloads) []payload { return slices.Concat(p.small, p.largeInput, p.largeOutput) },
		grpc:        disconnectGRPC,
		http:        disconnectHTTP,
	},
	{
		name:        "largest-input",
		connections: 1000,
		pause:       200 * time.Millisecond,
		payloads:    func(p payloads) []payload { return p.largeInput },
		grpc:        floodGRPC(16),
		http:        floodHTTP(1),
	},
	{
		name:        "largest-output",
		connections: 256,
		pause:       50 * time.Millisecond,
		overwrites:  true,
		payloads:    func(p payloads) []payload { return p.largeOutput },
		grpc:        floodGRPC(16),
		http:        floodHTTP(4),
	},
}

// overwriting sends one request at a time, as an ordinary client does.
var overwriting = manner{pause: 50 * time.Millisecond, grpc: floodGRPC(1), http: floodHTTP(1)}

const (
	// unreadInterval spreads unread requests over the attack, so that they refer to different versions of the keys.
	unreadInterval = 50 * time.Millisecond
	// batchStreams is the number of streams that are opened together.
	batchStreams = 100
	// smallRequestBytes separates small from large requests.
	smallRequestBytes = 16 << 10
)

// floodGRPC keeps a number of calls in flight, and reads the responses.
func floodGRPC(inFlight int) func(*grpcConn, int) error {
	return func(c *grpcConn, _ int) error {
		c.start(largestWindow)
		go c.readFrames()
		for c.err() == nil {
			c.waitForFewerStreams(inFlight)
			c.sendRequest(c.openStream())
		}
		return c.err()
	}
}

// floodHTTP pipelines a number of requests, and reads the responses.
func floodHTTP(pipelined int) func(*httpConn, int) error {
	return func(c *httpConn, _ int) error {
		for {
			if err := c.sendRequests(pipelined); err != nil {
				return err
			}
			if err := c.readResponses(pipelined); err != nil {
				return err
			}
		}
	}
}

// neverReadGRPC either grants no flow control window, or grants a large one and does not read from the socket.
func neverReadGRPC(c *grpcConn, style int) error {
	if style%2 == 0 {
		c.start(0)
		go c.readFrames()
	} else {
		c.start(largestWindow)
	}
	for c.err() == nil {
		for range 8 {
			c.sendRequest(c.openStream())
		}
		c.sleep(unreadInterval)
	}
	return c.err()
}

func neverReadHTTP(c *httpConn, _ int) error {
	for {
		if err := c.sendRequests(8); err != nil {
			return err
		}
		time.Sleep(unreadInterval)
	}
}

// neverFinishGRPC leaves streams idle, omits the last byte of a large message, or sends more data on calls whose
// responses it does not accept.
func neverFinishGRPC(c *grpcConn, style int) error {
	c.start(0)
	go c.readFrames()
	message := c.call.payload.proto
	switch {
	case style%3 == 0:
		for range 3 { // few enough that the connection looks harmless
			c.openStream()
		}
	case len(message) > smallRequestBytes:
		for range batchStreams {
			c.sendMessage(c.openStream(), message, len(message)-1)
		}
	case style%3 == 1:
		for range batchStreams {
			c.openStream()
		}
	default:
		var streams []uint32
		for range batchStreams {
			id := c.openStream()
			c.sendMessage(id, message, len(message))
			streams = append(streams, id)
		}
		c.sleep(30 * time.Millisecond) // lets the handlers return
		for _, id := range streams {
			c.sendMessage(id, surplus, len(surplus))
		}
	}
	c.waitForFewerStreams(1)
	return c.err()
}

// surplus is a message that nearly fills the initial window of a stream.
var surplus = filler(60_000)

// neverFinishHTTP omits the end of the headers or the last byte of the body.
func neverFinishHTTP(c *httpConn, style int) error {
	if err := c.sendIncomplete(style%3 == 0); err != nil {
		return err
	}
	return c.readResponses(1)
}

// disconnectGRPC either cancels calls immediately, or disconnects while they are in progress.
func disconnectGRPC(c *grpcConn, style int) error {
	c.start(largestWindow)
	go c.readFrames()
	count := batchStreams
	if len(c.call.payload.proto) > smallRequestBytes {
		count = 1
	}
	for range count {
		id := c.openStream()
		c.sendRequest(id)
		if style%2 == 0 {
			c.cancel(id)
		}
	}
	c.sleep(disconnectDelay())
	return c.err()
}

func disconnectHTTP(c *httpConn, _ int) error {
	defer time.Sleep(disconnectDelay())
	return c.sendRequests(1)
}

// disconnectDelay varies the stage that a request has reached when its client disconnects.
func disconnectDelay() time.Duration { return rand.N(30 * time.Millisecond) }
