package httpd

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"holdfast/internal/fair"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/transport"
)

// maxReceiving limits the calls of a connection whose only request is being received or waits for admission. HTTP/2's flow
// control makes the clients of further calls keep all but the beginning of their requests.
const maxReceiving = 16

// maxScans limits the calls of a connection that are building a response whose size is not known yet.
const maxScans = 16

// CallConn is a connection that carries gRPC calls, either over HTTP/2 or as a JSON request. It applies the server's
// limits on connections and memory to them. If the memory limit is exceeded, the connection may be closed at any time.
// Its methods are safe for concurrent use.
type CallConn struct {
	*serverConn
	receiving chan struct{} // has an element for each call between BeginReceive and EndReceive
	scanning  chan struct{} // the same for BeginScan and EndScan

	mu          sync.Mutex
	open, short int // the calls in progress, and those of them that are not long-running
	writes      int
	streams     int           // the open HTTP/2 streams, which outlive their calls until the responses are read
	held        int           // bytes
	responses   int           // the part of held that unsent responses occupy
	drained     chan struct{} // if not nil, it is closed when responses falls below its limit
	reported    int           // the size that clientMemory has recorded
}

// callConn returns the connection's CallConn. Only the reading goroutine may call it.
func (c *serverConn) callConn() *CallConn {
	if c.calls.Load() == nil {
		c.calls.Store(&CallConn{
			serverConn: c,
			receiving:  make(chan struct{}, maxReceiving),
			scanning:   make(chan struct{}, maxScans),
		})
	}
	return c.calls.Load()
}

// Context returns a context that is canceled when the connection closes.
func (c *CallConn) Context() context.Context { return c.lifetime }

// CallConn returns the connection of a request that is served as a call. From then on, the call counts the request's
// memory and writes its audit log entries. It returns nil if the request did not arrive through a listener.
func (r *Request) CallConn() *CallConn {
	c, ok := r.conn.(*fasthttpConn)
	if !ok {
		return nil
	}
	c.writesKey.Store(false)
	calls := c.callConn()
	calls.mu.Lock()
	defer calls.mu.Unlock()
	calls.reported = c.allocated
	r.isCall = true
	c.allocated = 0
	return calls
}

// Caller returns the caller of the connection's calls, without credentials other than its certificate.
func (c *CallConn) Caller() node.Caller {
	caller := node.Caller{Client: c.client, OverTLS: transport.IsTLS(c.Conn)}
	if c.server.certificateUsers {
		caller.Certified = transport.PeerName(c.Conn)
	}
	return caller
}

// DialMember opens an HTTP/2 connection on which a client agent proxies the calls of c. Buffered responses
// count against c's memory.
func (c *CallConn) DialMember(ctx context.Context, url string) (net.Conn, error) {
	conn, err := c.server.DialMember(ctx, url)
	if err != nil {
		return nil, err
	}
	return &memberConn{Conn: conn, client: c, partial: newPartialResponses()}, nil
}

// memberConn is the result of DialMember.
type memberConn struct {
	net.Conn
	client  *CallConn
	partial *partialMessages // guarded by client.mu
}

// Read implements io.Reader.
func (c *memberConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.client.track(c.partial, func() { c.partial.received(p[:n]) }) {
		err = net.ErrClosed
	}
	return n, err
}

// Write implements io.Writer.
func (c *memberConn) Write(p []byte) (int, error) {
	c.client.track(c.partial, func() { c.partial.sent(p) })
	return c.Conn.Write(p)
}

// Close implements io.Closer.
func (c *memberConn) Close() error {
	c.client.track(c.partial, c.partial.forgetAll)
	return c.Conn.Close()
}

// Stopping returns a channel that is closed when the server begins to shut down. Streams must then end.
func (c *CallConn) Stopping() <-chan struct{} { return c.server.serving.Done() }

// BodyTimeout returns how long the client may take to send a request message.
func (c *CallConn) BodyTimeout() time.Duration { return c.server.limits.BodyTimeout }

// BeginCall records a new call, which must be finished with EndCall. There must be few distinct methods, because each
// has its own metrics.
//
// If ok is false, the call must be rejected. Either the connection is closed, or the call is short and the connection's
// backlog uses half of the memory limit. A flood of requests is thus rejected before it causes the connection to be closed.
func (c *CallConn) BeginCall(method GRPCMethod, longRunning bool) (_ *GRPCCounters, ok bool) {
	overloaded := false
	open := c.update(func() {
		if !longRunning {
			overloaded = uint64(c.short*requestBytes+c.held) > c.server.limits.MaxClientMemory/2
			c.short++
		}
		c.open++
		c.idleSince.Store(notIdle)
	})
	return c.server.grpc.begin(method), open && !overloaded
}

// BeginReceive waits until a call may receive its only request. Unless it returns the error of ctx, the call must call
// EndReceive once the request has been admitted or rejected.
func (c *CallConn) BeginReceive(ctx context.Context) error { return acquireSlot(ctx, c.receiving) }

// acquireSlot adds an element to slots, or returns the error of ctx.
func acquireSlot(ctx context.Context, slots chan<- struct{}) error {
	select {
	case slots <- struct{}{}: // cheaper than the select below
		return nil
	default:
	}
	select {
	case slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// EndReceive lets the next call receive its request.
func (c *CallConn) EndReceive() { <-c.receiving }

// Identify returns the client whose share a call draws on.
func (c *CallConn) Identify(caller node.Caller) fair.Client { return c.identify(caller) }

// Admit waits until the client may execute a request whose data needs the given number of bytes. The caller must release
// the ticket. The error is the cause of ctx, or node.ErrBusy if the wait has exceeded the request timeout.
func (c *CallConn) Admit(ctx context.Context, client fair.Client, bytes int) (Ticket, error) {
	return c.admit(ctx, client, bytes)
}

// BeginScan waits until few other calls of the connection are building large responses. Unless it returns the error of ctx,
// the call must call EndScan once its response is counted by HoldResponse.
func (c *CallConn) BeginScan(ctx context.Context) error { return acquireSlot(ctx, c.scanning) }

// EndScan lets the next call build its response.
func (c *CallConn) EndScan() { <-c.scanning }

// AwaitScan waits until a call may build a response whose size depends on the stored data. That requires the client's
// turn to use the CPU, and that the client has read most of its earlier responses. The error is that of ctx.
func (c *CallConn) AwaitScan(ctx context.Context, client fair.Client) error {
	for c.server.admission.requests.Pass(client, ctx.Done()) {
		drained := c.unreadResponses()
		if drained == nil {
			return nil
		}
		select {
		case <-drained:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return ctx.Err()
}

// unreadResponses returns nil if the connection has room for another large response, and otherwise a channel that is closed
// when it has.
func (c *CallConn) unreadResponses() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.drained == nil && !c.hasRoomForResponse() {
		c.drained = make(chan struct{})
	}
	return c.drained
}

func (c *CallConn) hasRoomForResponse() bool {
	return uint64(c.responses) < c.server.limits.MaxClientMemory/4
}

// HoldResponse is like Hold for a response that waits to be sent. length is its encoded size, which can be much larger
// than its memory, because a response shares data with the store. Both numbers are negative once it has been sent.
func (c *CallConn) HoldResponse(bytes int, length int64) bool {
	c.unsentBytes.Add(length)
	return c.update(func() {
		c.held += bytes
		c.responses += bytes
		if c.drained != nil && c.hasRoomForResponse() {
			close(c.drained)
			c.drained = nil
		}
	})
}

// BeginWrite protects the connection from eviction until EndWrite, because an evicted write would still be applied. If it
// returns false, the connection has already been evicted or closed, and the write must not be executed.
func (c *CallConn) BeginWrite() bool {
	c.countWrite(+1)
	return c.mayExecute()
}

// EndWrite must follow each BeginWrite.
func (c *CallConn) EndWrite() { c.countWrite(-1) }

func (c *CallConn) countWrite(change int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes += change
	c.writesKey.Store(c.writes > 0)
}

// EndCall records the end of a call. counters is the result of BeginCall, and code the name of the status code. took is
// the duration, or 0 for a long-running call.
func (c *CallConn) EndCall(counters *GRPCCounters, longRunning bool, code string, took time.Duration) {
	c.update(func() {
		if !longRunning {
			c.short--
		}
		c.open--
		if c.open == 0 {
			c.setIdle()
		}
	})
	c.server.grpc.end(counters, code, took)
}

// LogSlow logs a slow call.
func (c *CallConn) LogSlow(r SlowRequest) { c.server.logSlow(r) }

// Hold counts memory against the limit, or releases it if bytes is negative. It returns false if the connection is
// closed.
func (c *CallConn) Hold(bytes int) bool { return bytes == 0 || c.update(func() { c.held += bytes }) }

func (c *CallConn) size() int { return max(c.open, c.streams)*requestBytes + c.held }

// count returns the number of calls that occupy memory.
func (c *CallConn) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(c.open, c.streams)
}

// update calls change with c.mu held, and reports whether the connection is still open. To keep small calls cheap, it
// tells clientMemory only about significant changes of the connection's memory.
func (c *CallConn) update(change func()) (open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	size := c.size()
	difference := max(size-c.reported, c.reported-size)
	releasedAll := size <= 0 && c.reported != 0
	if difference < minTrackedBytes && !releasedAll {
		return c.lifetime.Err() == nil
	}
	c.reported = size
	return c.server.clientMemory.set(c.serverConn, size, nil, time.Time{})
}

// Audit writes a call that was denied, or that manages the cluster, to the audit log. a holds the users and roles from
// before the call. denial is nil if the call is allowed.
func (c *CallConn) Audit(method string, a *access.Access, caller node.Caller, denial error) {
	line := auditLine{
		Time:    time.Now(),
		From:    c.RemoteAddr().String(),
		For:     shorten(caller.Client.Origin),
		User:    auditedUser(c.server.node, a, caller),
		Method:  "gRPC",
		Path:    method,
		Allowed: denial == nil,
	}
	if denied, ok := errors.AsType[*node.KeyDeniedError](denial); ok {
		line.Key = shorten(denied.Key)
	}
	c.server.audit.add(line)
}

// LogPanic logs the value that was recovered from a panic in a call.
func (c *CallConn) LogPanic(recovered any) { c.server.logPanic(recovered) }

// grpcConn is an HTTP/2 connection.
type grpcConn struct {
	*CallConn
	buffered []byte // what fasthttp has read; used only by the reading goroutine

	// These fields are guarded by CallConn.mu.
	writeDeadline deadline
	partial       *partialMessages
}

// grpcAddr is the local address of a grpcConn. It is how a call finds its connection, because grpc-go exposes only the
// addresses.
type grpcAddr struct {
	net.Addr
	conn *CallConn
}

// LocalAddr implements net.Conn. See [CallConnAt].
func (c *grpcConn) LocalAddr() net.Addr {
	return grpcAddr{Addr: c.serverConn.LocalAddr(), conn: c.CallConn}
}

// CallConnAt returns the HTTP/2 connection whose LocalAddr is local.
func CallConnAt(local net.Addr) *CallConn { return local.(grpcAddr).conn }

// track is like update, but also accounts for the change in partial's memory.
func (c *CallConn) track(partial *partialMessages, change func()) (open bool) {
	return c.update(func() {
		c.held -= partial.bytes
		change()
		c.held += partial.bytes
		if !partial.isClient {
			c.streams = len(partial.streams)
		}
	})
}

// Read implements io.Reader.
func (c *grpcConn) Read(p []byte) (n int, err error) {
	if len(c.buffered) > 0 {
		n = copy(p, c.buffered)
		c.buffered = c.buffered[n:]
	} else {
		n, err = c.serverConn.Read(p)
	}
	c.server.grpc.received.Add(uint64(n))
	c.track(c.partial, func() { c.partial.received(p[:n]) })
	return n, err
}

// Write implements io.Writer. It fails if the client does not read for Limits.WriteTimeout.
func (c *grpcConn) Write(p []byte) (n int, err error) {
	c.track(c.partial, func() {
		c.partial.sent(p)
		d := &c.writeDeadline
		d.wanted = time.Now().Add(c.server.limits.WriteTimeout)
		if d.needsSyscall(c.server.deadlineSlack) {
			d.current = d.wanted
			err = c.serverConn.SetWriteDeadline(d.wanted)
		}
	})
	if err == nil {
		n, err = c.serverConn.Write(p)
	}
	c.server.grpc.sent.Add(uint64(n))
	if err != nil {
		_ = c.Close() // grpc-go would wait for a read to fail
	}
	return n, err
}

// SetDeadline implements net.Conn. It sets only the read deadline, because Write sets its own.
func (c *grpcConn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }
