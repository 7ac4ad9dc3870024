package httpd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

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
		p.running.Go(func() { _ = p.server.Serve(p) }) // fails only after GracefulStop, because Accept does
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

// beginStop starts a graceful stop, which is complete when p.running is.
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
	c.server.grpc.serve(&GRPCConn{serverConn: c.serverConn, buffered: slices.Clone(p[:n]), frames: frameCounter{skip: http2PrefaceBytes}})
	return 0, io.EOF
}

// callBytes is the memory that a call is assumed to occupy without its messages.
const callBytes = 16 << 10

// GRPCConn is a gRPC connection. It applies the server's limits on connections, memory and slow clients to the calls that
// it carries. If the memory limit is exceeded, the connection may be closed at any time. Its methods are safe for
// concurrent use.
type GRPCConn struct {
	*serverConn
	// Only the reading goroutine uses these fields.
	buffered []byte // what fasthttp has read
	frames   frameCounter

	mu            sync.Mutex
	writeDeadline deadline
	calls, writes int
	unread        int // an upper bound of the request bytes that no call has received yet
	held          int
	reported      int // the size that clientMemory has recorded
}

// grpcAddr is the local address of a GRPCConn. It is how a call finds its connection, because grpc-go exposes only the
// addresses.
type grpcAddr struct {
	net.Addr
	conn *GRPCConn
}

// LocalAddr implements net.Conn. See [GRPCConnAt].
func (c *GRPCConn) LocalAddr() net.Addr { return grpcAddr{c.serverConn.LocalAddr(), c} }

// GRPCConnAt returns the connection whose LocalAddr is local.
func GRPCConnAt(local net.Addr) *GRPCConn { return local.(grpcAddr).conn }

// Read implements io.Reader. It counts request data against the memory limit as it arrives.
func (c *GRPCConn) Read(p []byte) (n int, err error) {
	if len(c.buffered) > 0 {
		n = copy(p, c.buffered)
		c.buffered = c.buffered[n:]
	} else {
		n, err = c.serverConn.Read(p)
	}
	if data := c.frames.dataBytes(p[:n]); data > 0 {
		c.update(func() { c.unread += data })
	}
	return n, err
}

// Write implements io.Writer. It fails if the client does not read for Limits.WriteTimeout.
func (c *GRPCConn) Write(p []byte) (n int, err error) {
	c.mu.Lock()
	d := &c.writeDeadline
	if d.wanted = time.Now().Add(c.server.limits.WriteTimeout); d.needsSyscall(c.server.deadlineSlack) {
		d.current, err = d.wanted, c.serverConn.SetWriteDeadline(d.wanted)
	}
	c.mu.Unlock()
	if err == nil {
		n, err = c.serverConn.Write(p)
	}
	if err != nil {
		_ = c.Close() // grpc-go would wait for a read to fail
	}
	return n, err
}

// SetDeadline implements net.Conn. It sets only the read deadline, because Write sets its own.
func (c *GRPCConn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// BeginCall records a new call, which must be finished with EndCall. The connection is not evicted while it carries a
// write. BeginCall returns false if it has been evicted already; the call must then not be executed.
func (c *GRPCConn) BeginCall(write bool) bool {
	open := c.update(func() { c.countCall(write, 1) })
	return open && !c.evicted.Load()
}

// EndCall records the end of a call. took is its duration, or 0 for a stream. There must be few distinct outcomes, because
// each is a metric.
func (c *GRPCConn) EndCall(write bool, outcome GRPCOutcome, took time.Duration) {
	c.update(func() {
		if c.countCall(write, -1); c.calls == 0 {
			c.unread = 0 // the rest belongs to calls that were canceled, or that begin in a moment
		}
	})
	p := c.server.grpc
	p.mu.Lock()
	p.calls[outcome]++
	p.mu.Unlock()
	if took > 0 {
		p.latency.Observe(took)
	}
	if took >= node.SlowThreshold {
		c.server.log.InfoRecurring("slow request", fmt.Sprintf("%s from %v took %v (status %s); look for slow fsyncs and slow peers in the leader's log",
			outcome.Method, c.client.Host, took.Round(time.Millisecond), outcome.Code))
	}
}

func (c *GRPCConn) countCall(write bool, change int) {
	if write {
		c.writes += change
		c.writesKey.Store(c.writes > 0)
	}
	if c.calls += change; c.calls > 0 {
		c.idleSince.Store(notIdle)
	} else {
		c.setIdle()
	}
}

// Received records that a call has received a request message of this size.
func (c *GRPCConn) Received(bytes int) {
	const prefixBytes = 5 // the length prefix of a gRPC message
	c.update(func() { c.unread = max(c.unread-bytes-prefixBytes, 0) })
}

// Hold counts memory against the limit, or releases it if bytes is negative. It returns false if the limit has closed the
// connection.
func (c *GRPCConn) Hold(bytes int) bool { return c.update(func() { c.held += bytes }) }

// update calls change with mu held, and reports significant changes of the connection's memory to clientMemory.
func (c *GRPCConn) update(change func()) (open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	size := c.calls*callBytes + c.unread + c.held
	if max(size-c.reported, c.reported-size) < minTrackedBytes && (size > 0 || c.reported == 0) {
		return true
	}
	c.reported = size
	return c.server.clientMemory.set(c.serverConn, size, nil, time.Time{})
}

// AuditDenied writes a denied call to the audit log.
func (c *GRPCConn) AuditDenied(method string) {
	c.server.audit.add(auditLine{Time: time.Now(), From: c.RemoteAddr().String(), Method: "gRPC", Path: method})
}

// LogPanic logs the value of a panic in a call.
func (c *GRPCConn) LogPanic(fault any) { c.server.logPanic(fault) }

const http2PrefaceBytes = 24

// frameCounter finds the payloads of the DATA frames in an HTTP/2 connection (RFC 9113, section 4.1). grpc-go buffers
// them until a message is complete, but does not report how much it has buffered.
type frameCounter struct {
	header []byte // the part of the next frame header that has arrived
	skip   int    // the bytes until that header
	isData bool   // whether those bytes are the payload of a DATA frame
}

// dataBytes consumes the next bytes of the connection, and returns how many of them are DATA payload.
func (f *frameCounter) dataBytes(p []byte) (total int) {
	const headerBytes, typeData = 9, 0
	for len(p) > 0 {
		n := min(f.skip, len(p))
		if f.skip, p = f.skip-n, p[n:]; f.isData {
			total += n
		}
		n = min(headerBytes-len(f.header), len(p))
		if f.header, p = append(f.header, p[:n]...), p[n:]; len(f.header) == headerBytes {
			h := f.header
			f.skip, f.isData, f.header = int(h[0])<<16|int(h[1])<<8|int(h[2]), h[3] == typeData, h[:0]
		}
	}
	return total
}
