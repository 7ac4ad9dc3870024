package httpd

import (
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/node"
)

// callBytes is the memory that a call is assumed to occupy without its messages.
const callBytes = 16 << 10

// GRPCConn is a gRPC connection. It applies the server's limits on connections, memory and slow clients to the calls that
// it carries. If the memory limit is exceeded, the connection may be closed at any time. Its methods are safe for
// concurrent use.
type GRPCConn struct {
	*serverConn
	buffered []byte // what fasthttp has read; used only by the reading goroutine

	mu            sync.Mutex
	writeDeadline deadline
	partial       *partialRequests
	calls, writes int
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

// Read implements io.Reader. It counts incomplete requests against the memory limit.
func (c *GRPCConn) Read(p []byte) (n int, err error) {
	if len(c.buffered) > 0 {
		n = copy(p, c.buffered)
		c.buffered = c.buffered[n:]
	} else {
		n, err = c.serverConn.Read(p)
	}
	c.update(func() { c.partial.received(p[:n]) })
	return n, err
}

// Write implements io.Writer. It fails if the client does not read for Limits.WriteTimeout.
func (c *GRPCConn) Write(p []byte) (n int, err error) {
	c.update(func() {
		c.partial.sent(p)
		d := &c.writeDeadline
		if d.wanted = time.Now().Add(c.server.limits.WriteTimeout); d.needsSyscall(c.server.deadlineSlack) {
			d.current, err = d.wanted, c.serverConn.SetWriteDeadline(d.wanted)
		}
	})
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

// BeginCall records a new call, which must be finished with EndCall.
func (c *GRPCConn) BeginCall() {
	c.update(func() {
		c.calls++
		c.idleSince.Store(notIdle)
	})
}

// BeginRequest is called when a call has received its only request, which occupies the given number of bytes until
// EndRequest. The connection is not evicted while it carries a write.
//
// If the result is false, the request must not be executed: either the connection has been evicted, or it uses half of the
// memory limit. A burst of requests thus gets errors before the limit closes the connection.
func (c *GRPCConn) BeginRequest(bytes int, write bool) (ok bool) {
	open := c.update(func() {
		if ok = c.held == 0 || uint64(c.size()+bytes) <= c.server.limits.MaxClientMemory/2; ok {
			c.countRequest(bytes, write, 1)
		}
	})
	if ok && (!open || c.evicted.Load()) {
		c.EndRequest(bytes, write)
		return false
	}
	return ok
}

// EndRequest reverses a successful BeginRequest with the same arguments.
func (c *GRPCConn) EndRequest(bytes int, write bool) {
	c.update(func() { c.countRequest(bytes, write, -1) })
}

func (c *GRPCConn) countRequest(bytes int, write bool, change int) {
	if c.held += change * bytes; write {
		c.writes += change
		c.writesKey.Store(c.writes > 0)
	}
}

// EndCall records the end of a call. took is its duration, or 0 for a stream. There must be few distinct outcomes, because
// each is a metric.
func (c *GRPCConn) EndCall(outcome GRPCOutcome, took time.Duration) {
	c.update(func() {
		if c.calls--; c.calls == 0 {
			c.setIdle()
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

// Hold counts memory against the limit, or releases it if bytes is negative. It returns false if the limit has closed the
// connection.
func (c *GRPCConn) Hold(bytes int) bool { return bytes == 0 || c.update(func() { c.held += bytes }) }

func (c *GRPCConn) size() int { return c.calls*callBytes + c.partial.bytes + c.held }

// update calls change with mu held, and reports significant changes of the connection's memory to clientMemory.
func (c *GRPCConn) update(change func()) (open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	size := c.size()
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

// LogPanic logs the value that was recovered from a panic in a call.
func (c *GRPCConn) LogPanic(recovered any) { c.server.logPanic(recovered) }
