package httpd

import (
	"cmp"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"holdfast/node"
)

// GRPCServer serves the connections of the client port that speak HTTP/2. Each connection that it accepts is a
// [*GRPCConn].
type GRPCServer interface {
	// Serve serves connections until GracefulStop is called.
	Serve(net.Listener) error
	// GracefulStop ends all streams, and returns when all calls have finished and all connections are closed.
	GracefulStop()
}

// grpcPort passes connections from fasthttp to a GRPCServer, and counts its calls. It is the server's listener.
type grpcPort struct {
	conns   chan *GRPCConn
	closed  chan struct{}
	close   func()
	running sync.WaitGroup

	mu        sync.Mutex
	newServer func(Limits) GRPCServer // nil without a gRPC API, and once a shutdown has begun
	server    GRPCServer              // nil until the first connection
	calls     map[GRPCOutcome]uint64
	latency   node.TimeHistogram
}

func newGRPCPort() *grpcPort {
	p := &grpcPort{conns: make(chan *GRPCConn), closed: make(chan struct{}), calls: map[GRPCOutcome]uint64{}, latency: node.NewTimeHistogram()}
	p.close = sync.OnceFunc(func() { close(p.closed) })
	return p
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
	p.close()
	return nil
}

// Addr implements net.Listener.
func (p *grpcPort) Addr() net.Addr { return new(net.TCPAddr) }

// serve passes a connection to the gRPC server, which it starts if necessary. It closes the connection if there is no
// server.
func (p *grpcPort) serve(c *GRPCConn) {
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

// beginStop starts a graceful stop. Wait on p.running for its completion.
func (p *grpcPort) beginStop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.newServer = nil; p.server != nil {
		p.running.Go(p.server.GracefulStop)
	}
}

// GRPCOutcome is the method and the status code of a finished call, such as "/etcdserverpb.KV/Put" and "OK".
type GRPCOutcome struct{ Method, Code string }

// GRPCCalls is the number of calls with one outcome.
type GRPCCalls struct {
	GRPCOutcome
	Count uint64
}

func (p *grpcPort) stats() (list []GRPCCalls, latency node.Histogram) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, outcome := range slices.SortedFunc(maps.Keys(p.calls), func(a, b GRPCOutcome) int {
		return cmp.Or(strings.Compare(a.Method, b.Method), strings.Compare(a.Code, b.Code))
	}) {
		list = append(list, GRPCCalls{outcome, p.calls[outcome]})
	}
	return list, p.latency.Read()
}

// http2Start is enough of HTTP/2's connection preface (RFC 9113, section 3.4) to distinguish it from any HTTP/1 request.
const http2Start = "PRI * "

// detectHTTP2 reads the first bytes of a new connection into p, and passes the connection to the gRPC server if they begin
// with HTTP/2's preface. fasthttp then sees a connection that ended without a request.
func (c *fasthttpConn) detectHTTP2(p []byte) (n int, err error) {
	for err == nil && n < len(http2Start) && strings.HasPrefix(http2Start, string(p[:n])) {
		var more int
		more, err = c.readRaw(p[n:])
		n += more
	}
	if err != nil || string(p[:min(n, len(http2Start))]) != http2Start {
		return n, err
	}
	c.hijacked.Store(true)
	c.active.Store(false)
	c.http2.Store(true)
	c.server.grpc.serve(&GRPCConn{serverConn: c.serverConn, buffered: slices.Clone(p[:n]), partial: newPartialRequests()})
	return 0, io.EOF
}
