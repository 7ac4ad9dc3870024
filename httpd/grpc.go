package httpd

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node"

	"google.golang.org/grpc/codes"
)

// GRPCServer serves the connections of the client port that speak HTTP/2. A call finds its connection with
// [CallConnAt].
type GRPCServer interface {
	// Serve serves connections until GracefulStop is called.
	Serve(net.Listener) error
	// GracefulStop returns when all calls have finished and all connections are closed.
	GracefulStop()
}

// grpcPort passes connections from fasthttp to a GRPCServer, and counts its calls. It is the server's listener.
type grpcPort struct {
	conns   chan *grpcConn
	closed  chan struct{}
	pausing chan struct{} // has an element while a connection is in grpcConn.pauseAfterBurst
	closing sync.Once
	running sync.WaitGroup

	mu        sync.Mutex
	newServer func(Limits) GRPCServer // nil without a gRPC API, and once a shutdown has begun
	server    GRPCServer              // nil until the first connection

	methods        sync.Map      // from GRPCMethod.Name to *methodCounters
	received, sent atomic.Uint64 // bytes
}

func newGRPCPort() *grpcPort {
	return &grpcPort{conns: make(chan *grpcConn), closed: make(chan struct{}), pausing: make(chan struct{}, 1)}
}

// Accept implements net.Listener.
func (p *grpcPort) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (p *grpcPort) Close() error {
	p.closing.Do(func() { close(p.closed) })
	return nil
}

// Addr implements net.Listener.
func (p *grpcPort) Addr() net.Addr { return new(net.TCPAddr) }

// serve passes a connection to the gRPC server, which it starts if necessary. It closes the connection if there is no
// server.
func (p *grpcPort) serve(c *grpcConn) {
	p.mu.Lock()
	if p.server == nil && p.newServer != nil {
		p.server = p.newServer(c.server.limits)
		p.running.Go(func() { _ = p.server.Serve(p) }) // Accept fails only after GracefulStop
	}
	available := p.newServer != nil
	p.mu.Unlock()
	if available {
		select {
		case p.conns <- c:
			return
		case <-p.closed:
		}
	}
	_ = c.Close()
}

// beginStop starts a graceful stop.
func (p *grpcPort) beginStop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newServer = nil
	if p.server != nil {
		p.running.Go(p.server.GracefulStop)
	}
}

// awaitStop waits until the graceful stop is complete, or ctx is done. Some calls continue to wait for the cluster after their
// connection is closed. They end when the node is closed.
func (p *grpcPort) awaitStop(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		p.running.Wait()
	}()
	<-ctx.Done()
}

// GRPCMethod identifies a method in the metrics.
type GRPCMethod struct {
	// Name is the full name, such as "/etcdserverpb.KV/Put".
	Name string
	// Type is "unary", "server_stream" or "bidi_stream".
	Type string
}

// GRPCCounters counts the calls of one method, including those of the JSON gateway.
type GRPCCounters struct {
	GRPCMethod
	// Started counts the calls by index into APIVersions.
	Started [len(APIVersions)]uint64
	// Handled counts the finished calls by the name of their status code.
	Handled map[string]uint64
	// Received and Sent count messages.
	Received, Sent uint64
	// Succeeded and Failed hold the durations of the calls that cannot run indefinitely, in nanoseconds.
	Succeeded, Failed node.Histogram
}

// APIVersions are the values of [Call.APIVersion] by which calls are counted. The first one covers all others, because
// clients can send any text.
var APIVersions = [...]string{"unknown", "3.4", "3.5", "3.6", "3.7", "3.8", "3.9"}

// GRPCStats holds the gRPC call and traffic counters.
type GRPCStats struct {
	// Methods lists the methods that have been called, by name.
	Methods []GRPCCounters
	// ReceivedBytes and SentBytes count the traffic of the HTTP/2 connections, and the messages of calls over HTTP/1.1.
	ReceivedBytes, SentBytes uint64
}

// methodCounters is the live form of GRPCCounters.
type methodCounters struct {
	method            GRPCMethod
	started           [len(APIVersions)]atomic.Uint64
	handled           [codes.Unauthenticated + 1]atomic.Uint64
	received, sent    atomic.Uint64
	succeeded, failed node.TimeHistogram
}

// begin counts the start of a call. It returns the counters of its method.
func (p *grpcPort) begin(method GRPCMethod, apiVersion string) *methodCounters {
	found, ok := p.methods.Load(method.Name)
	if !ok {
		created := &methodCounters{method: method, succeeded: node.NewTimeHistogram(), failed: node.NewTimeHistogram()}
		found, _ = p.methods.LoadOrStore(method.Name, created)
	}
	counters := found.(*methodCounters)
	counters.started[max(slices.Index(APIVersions[:], apiVersion), 0)].Add(1)
	return counters
}

// end counts the end of a call with the given status code. took is 0 if the duration is not to be recorded.
func (c *methodCounters) end(code codes.Code, took time.Duration) {
	switch {
	case took == 0:
	case code == codes.OK:
		c.succeeded.Observe(took)
	default:
		c.failed.Observe(took)
	}
	if code >= codes.Code(len(c.handled)) { // a client agent relays any code
		code = codes.Unknown
	}
	c.handled[code].Add(1)
}

// stats returns a copy of the counters, with the methods sorted by name.
func (p *grpcPort) stats() GRPCStats {
	stats := GRPCStats{ReceivedBytes: p.received.Load(), SentBytes: p.sent.Load()}
	for _, found := range p.methods.Range {
		counters := found.(*methodCounters)
		handled := map[string]uint64{}
		for code := range counters.handled {
			if count := counters.handled[code].Load(); count > 0 {
				handled[codes.Code(code).String()] = count
			}
		}
		method := GRPCCounters{
			GRPCMethod: counters.method,
			Handled:    handled,
			Received:   counters.received.Load(),
			Sent:       counters.sent.Load(),
			Succeeded:  counters.succeeded.Read(),
			Failed:     counters.failed.Read(),
		}
		for version := range counters.started { // last, so that they include every call that was counted as handled
			method.Started[version] = counters.started[version].Load()
		}
		stats.Methods = append(stats.Methods, method)
	}
	slices.SortFunc(stats.Methods, func(a, b GRPCCounters) int { return strings.Compare(a.Name, b.Name) })
	return stats
}

// http2Start is enough of HTTP/2's connection preface (RFC 9113, section 3.4) to distinguish it from any HTTP/1
// request.
const http2Start = "PRI * "

// detectHTTP2 reads the first bytes of a new connection into p, and passes the connection to the gRPC server if they
// begin with HTTP/2's preface. fasthttp then sees a connection that ended without a request.
func (c *fasthttpConn) detectHTTP2(p []byte) (n int, err error) {
	// Keep reading for as long as the bytes could still turn out to be the preface.
	for err == nil && n < len(http2Start) && strings.HasPrefix(http2Start, string(p[:n])) {
		var more int
		more, err = c.readRaw(p[n:])
		n += more
	}
	if err != nil {
		return n, err
	}
	if !bytes.HasPrefix(p[:n], []byte(http2Start)) {
		return n, nil
	}
	c.hijacked.Store(true)
	c.active.Store(false)
	c.http2.Store(true)
	c.server.grpc.serve(&grpcConn{CallConn: c.callConn(), buffered: slices.Clone(p[:n]), partial: newPartialRequests()})
	return 0, io.EOF
}
