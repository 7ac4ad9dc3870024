package httpd

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"
	"holdfast/node"
	"holdfast/transport"

	"golang.org/x/sync/semaphore"
)

const (
	// receiveCapacity is the size of CallConn.receiving.
	receiveCapacity = 1024
	// burstStreams is the number of streams that one read may open without being a burst; see grpcConn.pauseAfterBurst.
	burstStreams = 16
	burstPause   = 10 * time.Millisecond
)

// CallConn is a connection that carries gRPC calls, over HTTP/2, over HTTP/1.1 or as JSON. Each call obtains a [Grant]
// from it. If its client holds too much memory, the connection may be closed at any time. Its methods are safe for
// concurrent use.
type CallConn struct {
	*serverConn
	// receiving limits the calls whose only request is being received or waits for admission. HTTP/2's flow control makes
	// the client keep all but the beginning of its further requests.
	receiving *semaphore.Weighted
	responses atomic.Int64  // the memory of unsent responses, and the reservations of reserveScan
	drained   chan struct{} // wakes one call in Grant.AwaitScan

	mu           sync.Mutex
	open         int // the calls in progress
	streams      int // those that count against the limit on streams
	http2Streams int // they outlive their calls until the responses are read
	held         int // bytes
	reported     int // the size that clientMemory has recorded
}

// callConn returns the connection's CallConn. Only the reading goroutine may call it.
func (c *serverConn) callConn() *CallConn {
	if c.calls == nil {
		c.calls = &CallConn{serverConn: c, receiving: semaphore.NewWeighted(receiveCapacity), drained: make(chan struct{}, 1)}
	}
	return c.calls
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

// Caller returns the caller of the connection's gRPC calls, without credentials other than its certificate.
func (c *CallConn) Caller() node.Caller {
	caller := node.Caller{Client: fair.Client{Host: c.client.Host}, OverTLS: transport.IsTLS(c.Conn)}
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

// receiveWeight returns the part of c.receiving that a call needs. The size of its request is not known yet, so the
// connection receives as many requests concurrently as would fit into a quarter of the memory, and at least one.
func (c *CallConn) receiveWeight() int64 {
	memory := c.server.clientMemory
	if memory.isOverShare(c.serverConn, delayPercent) {
		return receiveCapacity
	}
	requests := memory.room() / (4 * int64(c.server.node.V3Limits().RequestBytes))
	return receiveCapacity / min(max(requests, 1), receiveCapacity)
}

// reserveScan reserves memory for a response whose size is not known yet, and returns the amount. It returns 0 if the
// connection's responses already take a quarter of the room.
func (c *CallConn) reserveScan() int64 {
	const concurrentScans = 16
	limit := c.server.clientMemory.room() / 4
	amount := limit/concurrentScans + 1
	for {
		responses := c.responses.Load()
		if responses >= limit {
			return 0
		}
		if c.responses.CompareAndSwap(responses, responses+amount) {
			return amount
		}
	}
}

func (c *CallConn) signalDrained() {
	select {
	case c.drained <- struct{}{}: // usually the channel is full, and this takes no lock
	default:
	}
}

// reportAndUnlock releases c.mu after a change of the connection's memory, and reports whether the connection is still
// open. To keep small calls cheap, it tells clientMemory only about significant changes. A connection that has only idle
// streams holds nothing.
func (c *CallConn) reportAndUnlock() (open bool) {
	defer c.mu.Unlock()
	unfinished := max(c.open, c.http2Streams) - c.streams
	size := max(unfinished, 0)*requestBytes + c.held
	if size < requestBytes {
		size = 0
	}
	difference := max(size-c.reported, c.reported-size)
	releasedAll := size == 0 && c.reported != 0
	if difference < minTrackedBytes && !releasedAll {
		c.unreported.Store(int64(size - c.reported))
		return c.lifetime.Err() == nil
	}
	c.unreported.Store(0)
	c.reported = size
	return c.server.clientMemory.set(c.serverConn, size, nil, time.Time{})
}

// grpcConn is an HTTP/2 connection.
type grpcConn struct {
	*CallConn

	// Only the reading goroutine uses these fields.
	buffered []byte // what fasthttp has read
	inBurst  bool   // the last read has opened many streams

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

// track calls change with c.mu held, and accounts for the change in partial's memory. It reports whether the connection is
// still open.
func (c *CallConn) track(partial *partialMessages, change func()) (open bool) {
	c.mu.Lock()
	c.held -= partial.bytes
	change()
	c.held += partial.bytes
	if !partial.isClient {
		c.http2Streams = len(partial.streams)
	}
	return c.reportAndUnlock()
}

// Read implements io.Reader.
func (c *grpcConn) Read(p []byte) (n int, err error) {
	if c.inBurst && c.server.clientMemory.isOverShare(c.serverConn, rejectPercent) {
		c.pauseAfterBurst()
	}
	if len(c.buffered) > 0 {
		n = copy(p, c.buffered)
		c.buffered = c.buffered[n:]
	} else {
		n, err = c.serverConn.Read(p)
	}
	c.server.grpc.received.Add(uint64(n))
	c.track(c.partial, func() {
		c.partial.received(p[:n])
		c.inBurst = len(c.partial.streams)-c.http2Streams > burstStreams
	})
	return n, err
}

// pauseAfterBurst lets new calls be served or rejected before further ones exceed the memory limit. Connections pause one
// after another, so that more of them do not add up to a faster flood.
func (c *grpcConn) pauseAfterBurst() {
	select {
	case c.server.grpc.pausing <- struct{}{}:
		time.Sleep(burstPause)
		<-c.server.grpc.pausing
	case <-c.lifetime.Done():
	}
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
