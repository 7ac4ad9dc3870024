package httpd

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/transport"
)

// callBytes is the memory that a call is assumed to occupy without its messages.
const callBytes = 16 << 10

// CallConn is a connection that carries gRPC calls, either over HTTP/2 or as a JSON request. It applies the server's
// limits on connections and memory to them. If the memory limit is exceeded, the connection may be closed at any time.
// Its methods are safe for concurrent use.
type CallConn struct {
	*serverConn
	done chan struct{}

	mu           sync.Mutex
	open, writes int
	held         int
	reported     int // the size that clientMemory has recorded
}

// closedCallConn is the value of serverConn.calls after Close.
var closedCallConn = new(CallConn)

// callConn returns the connection's CallConn. Only the reading goroutine may call it.
func (c *serverConn) callConn() *CallConn {
	if calls := c.calls.Load(); calls != nil && calls != closedCallConn {
		return calls
	}
	calls := &CallConn{serverConn: c, done: make(chan struct{})}
	if !c.calls.CompareAndSwap(nil, calls) { // the connection is already closed
		close(calls.done)
	}
	return calls
}

// Done returns a channel that is closed when the connection closes.
func (c *CallConn) Done() <-chan struct{} { return c.done }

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
	c.received = 0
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

// DialMember opens an HTTP/2 connection on which a client agent proxies the calls of c. Partially received responses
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
// If ok is false, the call must be rejected. Either the connection is closed, or the call is a stream and the server
// has too many calls in progress. Calls on closed connections no longer count against the memory limit, but take time
// to finish.
func (c *CallConn) BeginCall(method GRPCMethod, stream bool) (_ *GRPCCounters, ok bool) {
	ok = c.update(func() {
		c.open++
		c.idleSince.Store(notIdle)
	})
	counters, inProgress := c.server.grpc.begin(method)
	limit := c.server.limits.MaxClientMemory
	overloaded := stream && inProgress*callBytes > limit+limit/4
	return counters, ok && !overloaded
}

// BeginRequest is called when a call has received its only request, which occupies the given number of bytes until
// EndRequest. The connection is not evicted while it carries a write.
//
// If the result is false, the request must not be executed: either the connection has been evicted, or it uses half of
// the memory limit. A burst of requests is thus rejected before it can cause the connection to be closed.
func (c *CallConn) BeginRequest(bytes int, write bool) (ok bool) {
	open := c.update(func() {
		holdsNothing := c.held == 0
		withinLimit := uint64(c.size()+bytes) <= c.server.limits.MaxClientMemory/2
		ok = holdsNothing || withinLimit
		if ok {
			c.countRequest(bytes, write, +1)
		}
	})
	if !ok {
		return false
	}
	if !open || c.evicted.Load() {
		c.EndRequest(bytes, write)
		return false
	}
	return true
}

// EndRequest releases what a successful BeginRequest reserved. It must be called with the same arguments.
func (c *CallConn) EndRequest(bytes int, write bool) {
	c.update(func() { c.countRequest(bytes, write, -1) })
}

// countRequest adds a request to the connection's totals if change is +1, and removes it if change is -1. The caller
// must hold c.mu.
func (c *CallConn) countRequest(bytes int, write bool, change int) {
	c.held += change * bytes
	if write {
		c.writes += change
		c.writesKey.Store(c.writes > 0)
	}
}

// EndCall records the end of a call. counters is the result of BeginCall, and code the name of the status code. took is
// the duration, or 0 for a call that may run indefinitely.
func (c *CallConn) EndCall(counters *GRPCCounters, code string, took time.Duration) {
	c.update(func() {
		c.open--
		if c.open == 0 {
			c.setIdle()
		}
	})
	c.server.grpc.end(counters, code, took)
	if took >= node.SlowThreshold {
		c.server.log.InfoRecurring("slow request",
			fmt.Sprintf("%s from %v took %v (status %s); look for slow fsyncs and slow peers in the leader's log",
				counters.Name, c.client.Host, took.Round(time.Millisecond), code))
	}
}

// Hold counts memory against the limit, or releases it if bytes is negative. It returns false if the connection is
// closed.
func (c *CallConn) Hold(bytes int) bool { return bytes == 0 || c.update(func() { c.held += bytes }) }

func (c *CallConn) size() int { return c.open*callBytes + c.held }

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
		return c.calls.Load() == c // Close replaces it
	}
	c.reported = size
	return c.server.clientMemory.set(c.serverConn, size, nil, time.Time{})
}

// Audit writes a call that was denied, or that manages the cluster, to the audit log. a holds the users and roles from
// before the call.
func (c *CallConn) Audit(method string, a *access.Access, caller node.Caller, allowed bool) {
	c.server.audit.add(auditLine{
		Time:    time.Now(),
		From:    c.RemoteAddr().String(),
		For:     shorten(caller.Client.Origin),
		User:    auditedUser(c.server.node, a, caller),
		Method:  "gRPC",
		Path:    method,
		Allowed: allowed,
	})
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
