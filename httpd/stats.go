package httpd

import (
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// Methods are the method labels of the request counters. The last label covers all other methods and requests that
// could not be parsed.
var Methods = [...]string{"GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "other"}

// Classes are the status class labels of the request counters.
var Classes = [...]string{"1xx", "2xx", "3xx", "4xx", "5xx"}

// RequestCounts counts responses, by index into Methods and Classes.
type RequestCounts [len(Methods)][len(Classes)]uint64

// PortStats are the counters of one port.
type PortStats struct {
	// Requests counts responses since startup. A watch is counted when its headers are sent.
	Requests RequestCounts
	// Conns is the number of open connections, at most ConnsLimit. ConnsRefused counts the
	// connections that were rejected or evicted because of the limit.
	Conns, ConnsLimit int
	ConnsRefused      uint64
}

// Stats are the counters of a server and its node.
type Stats struct {
	node.Stats
	Client, Ops PortStats
	// Latency holds the request durations on the client port in nanoseconds, indexed like Methods.
	Latency [len(Methods)]node.Histogram
	GRPC    GRPCStats
	// Checks holds the results of the health checks that have run.
	Checks map[Check]CheckResults
	// LongPolls and Streams count the watches that are waiting for an event.
	LongPolls, Streams int
	// V3Streams is the number of long-running v3 calls.
	V3Streams node.Gauge
	// ClientMemory is the size in bytes of unfinished requests and unread responses. Its Limit is the memory that
	// connections and streams leave, and its Rejected field counts connections closed because of the limit.
	ClientMemory node.Gauge
	// Executing is the memory in bytes that the admitted requests are estimated to need, and Waiting the number of
	// requests that wait because their clients have used up their shares of it.
	Executing node.Gauge
	Waiting   int
	// Shed counts the connections that [Server.Shed] has closed.
	Shed uint64
	// Proxied is the number of requests that a client agent is proxying to members.
	Proxied node.Gauge
}

// Stats returns the current counters.
func (s *Server) Stats() Stats {
	stats := Stats{
		Client:       PortStats{Requests: s.requests.load()},
		Ops:          PortStats{Requests: s.opsRequests.load(), ConnsLimit: MaxOpsConns},
		V3Streams:    s.openStreams.load(),
		ClientMemory: s.clientMemory.load(),
		Proxied:      node.Gauge{Limit: uint64(s.limits.MaxConns)},
		Stats:        s.node.Stats(),
	}
	executing, waiting := s.admission.memory.Load()
	stats.Executing = node.Gauge{Now: uint64(executing), Limit: uint64(s.admission.memory.Capacity())}
	stats.Waiting = waiting
	stats.Shed = s.shed.Load()
	if s.agent != nil {
		stats.Proxied.Now = uint64(s.agent.Inflight())
	}
	for i := range s.latency {
		stats.Latency[i] = s.latency[i].Read()
	}
	stats.GRPC = s.grpc.stats()
	stats.Checks = s.checks.load()
	s.mu.Lock()
	defer s.mu.Unlock()
	stats.Client.Conns = s.clientPort.conns.Total()
	stats.Client.ConnsLimit = s.clientPort.limit
	stats.Client.ConnsRefused = s.clientPort.refused
	stats.Ops.Conns = s.opsPort.conns.Total()
	stats.Ops.ConnsRefused = s.opsPort.refused
	stats.LongPolls = int(s.longPolls.Load())
	stats.Streams = int(s.streams.Load())
	return stats
}

// observeLatency records how long a request took to handle, and logs slow key requests. Management requests, such as
// backups, are expected to take long. Watches and uploads continue after the handler has returned. None of these are
// recorded. JSON gateway calls are recorded in the gRPC metrics instead.
func (s *Server) observeLatency(ctx *fasthttp.RequestCtx, r *Request, took time.Duration) {
	if ctx.Hijacked() || r.isCall {
		return
	}
	if r.Route != nil && (r.Route.Polled || r.IsSlow(ctx) || r.Route.requiredPermission(&ctx.Request.Header) == node.Root) {
		return
	}
	method := methodNumber(ctx.Method())
	s.latency[method].Observe(took)
	if took >= node.SlowThreshold && r.Route != nil && r.Route.Read == node.PerKey {
		s.logSlow(slowRequest{
			Client: r.activity().Client,
			Method: Methods[method] + " " + r.Route.Path,
			Status: strconv.Itoa(ctx.Response.StatusCode()),
			Key:    r.key,
			Took:   took,
		})
	}
}

// Check identifies a health check.
type Check struct {
	// Path is the route that runs the check, such as "/readyz". Name is "" if the route has no named checks.
	Path, Name string
}

// CheckResults counts the runs of a health check.
type CheckResults struct {
	Passed, Failed uint64
	LastPassed     bool
}

type checkCounts struct {
	mu      sync.Mutex
	results map[Check]CheckResults
}

// CountCheck records the result of a health check of the request's route. The name must not come from the client.
func (r *Request) CountCheck(name string, passed bool) {
	c := &r.server.checks
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.results == nil {
		c.results = map[Check]CheckResults{}
	}
	check := Check{Path: r.Route.Path, Name: name}
	results := c.results[check]
	if passed {
		results.Passed++
	} else {
		results.Failed++
	}
	results.LastPassed = passed
	c.results[check] = results
}

func (c *checkCounts) load() map[Check]CheckResults {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.results)
}

type requestCounts [len(Methods)][len(Classes)]atomic.Uint64

func (c *requestCounts) count(ctx *fasthttp.RequestCtx) {
	c[methodNumber(ctx.Method())][classNumber(ctx.Response.StatusCode())].Add(1)
}

// countMalformed counts the response to a request that could not be parsed.
func (c *requestCounts) countMalformed(status int) { c[len(Methods)-1][classNumber(status)].Add(1) }

func (c *requestCounts) load() (out RequestCounts) {
	for m := range c {
		for k := range c[m] {
			out[m][k] = c[m][k].Load()
		}
	}
	return out
}

func classNumber(status int) int { return min(max(status/100, 1), len(Classes)) - 1 }

// methodNumber returns the index of a method's label in Methods.
func methodNumber(method []byte) int {
	switch string(method) {
	case "GET":
		return 0
	case "HEAD":
		return 1
	case "PUT":
		return 2
	case "POST":
		return 3
	case "DELETE":
		return 4
	case "OPTIONS":
		return 5
	}
	return len(Methods) - 1
}
