package httpd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"

	"github.com/valyala/fasthttp"
)

// serverConn is an accepted connection. fasthttp serves it through a fasthttpConn. During a watch
// it is served directly, through a hijackedConn.
type serverConn struct {
	net.Conn
	server *connections
	number uint64 // sequence number assigned on accept
	port   *port
	share  *fair.Share[*serverConn] // in port.conns, guarded by connections.mu
	// httpOnly is set if [Server.ServeHTTPOnly] accepted the connection.
	httpOnly bool
	// client identifies the sender of the most recent request. Only setOrigin changes it.
	client fair.Client
	// identity is the user whose credentials the connection has carried, or nil.
	identity atomic.Pointer[identity]
	affinity Affinity
	// lifetime is canceled when the connection closes, or shortly before if its client is shed.
	lifetime    context.Context
	endLifetime context.CancelFunc
	// pendingBytes is the full size of the responses that wait to be sent, and of the large requests that are executing.
	// It is for [Server.Shed].
	pendingBytes atomic.Int64
	// unreported is the change of the connection's backlog that is too small to tell clientMemory. It is for [Server.Shed] too.
	unreported atomic.Int64
	// displaced is the client whose watch or running request was evicted for this connection, or nil.
	displaced *fair.Client
	// idleSince is the value of connections.lastNumber when the connection became idle, or notIdle. It orders
	// connections by idle time without reading the clock.
	idleSince atomic.Uint64
	// evicted is set before the connection is closed to admit another one. It may still have a request in its buffer.
	evicted atomic.Bool
	// writesKey is set if the most recent request is a key write, unless it is waiting for admission. Such a request
	// always completes within the request timeout.
	writesKey atomic.Bool
	// writes counts the v3 writes that are executing.
	writes atomic.Int32
	// flushBy is the end of responseGrace in Unix nanoseconds while the response to a write is being sent, or else 0.
	flushBy atomic.Int64
	closed  sync.Once
	// untracked is set when clientMemory no longer counts this connection. Guarded by clientMemory.mu.
	untracked bool
	// holdsMost is set if clientMemory was filling up when it last counted this connection, and its client was the largest.
	holdsMost atomic.Bool
	// active is set while fasthttp reads or serves a request.
	active atomic.Bool
	// http2 is set once the connection has been passed to the gRPC server.
	http2 atomic.Bool
	// draining is set after the last response is written, while waiting for the client to close.
	draining atomic.Bool
	// ended is set once a read from the client has failed or reached EOF.
	ended atomic.Bool
	// calls is set by the first gRPC call or gateway request.
	calls *CallConn
}

// newConn wraps a connection that was accepted on a port.
func (s *connections) newConn(accepted net.Conn, from fair.Client, p *port) *serverConn {
	c := &serverConn{Conn: accepted, server: s, port: p, client: from}
	c.lifetime, c.endLifetime = context.WithCancel(context.Background())
	return c
}

// Close implements io.Closer. Only the first call has an effect.
func (c *serverConn) Close() (err error) {
	c.closed.Do(func() {
		c.server.removeConn(c)
		err = c.Conn.Close()
		c.endLifetime()
	})
	return err
}

// mayExecute reports whether a request may start: the connection has not been evicted, shed or closed.
func (c *serverConn) mayExecute() bool { return !c.evicted.Load() && c.lifetime.Err() == nil }

// Read implements io.Reader. It returns the data only once it is the client's turn to use the CPU.
func (c *serverConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		if !c.awaitTraffic() {
			n, err = 0, net.ErrClosed
		}
	}
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.ended.Store(true)
	}
	return n, err
}

// Write implements io.Writer. Long responses are encoded while they are sent, so a large write waits for the client's turn
// to use the CPU.
func (c *serverConn) Write(p []byte) (int, error) {
	if c.lifetime.Err() != nil {
		// The socket may still be open, and fasthttp sends status 200 for a handler that has given up without a response.
		return 0, net.ErrClosed
	}
	if len(p) < ChunkBytes/2 {
		return c.Conn.Write(p)
	}
	if !c.awaitTraffic() {
		return 0, net.ErrClosed
	}
	c.pendingBytes.Add(int64(len(p)))
	defer c.pendingBytes.Add(-int64(len(p)))
	return c.Conn.Write(p)
}

// readMore waits for the client to send more, and appends it to buffered.
func (c *serverConn) readMore(buffered []byte) ([]byte, error) {
	if len(buffered) == cap(buffered) {
		buffered = slices.Grow(buffered, pipelineBuffer)
	}
	n, err := c.Read(buffered[len(buffered):cap(buffered)])
	return buffered[:len(buffered)+n], err
}

var errTooMuchPipelined = errors.New("the client sent too much data while it was waiting for a response")

// longAgo is a deadline in the past, which interrupts a blocked read.
var longAgo = time.Unix(1, 0)

// readAhead starts a goroutine that keeps reading during a long request, which is the only way to notice a disconnect.
// When the goroutine exits, it calls ended with the read error or errTooMuchPipelined.
//
// stop sets the read deadline to longAgo, waits for the goroutine, and returns buffered followed by the new data.
func (c *serverConn) readAhead(buffered []byte, ended func(error)) (stop func() []byte) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		var err error
		for err == nil && len(buffered) <= maxPipelined {
			buffered, err = c.readMore(buffered)
		}
		ended(cmp.Or(err, errTooMuchPipelined))
	}()
	return func() []byte {
		if c.SetReadDeadline(longAgo) != nil {
			_ = c.Close() // also interrupts the read
		}
		<-done
		return buffered
	}
}

// closeGracefully closes the connection without losing responses. Closing a socket with unread data sends a reset,
// which can discard data that the client has not read yet, so incoming data is first drained for a limited time.
func (c *serverConn) closeGracefully() error {
	c.drain()
	return c.Close()
}

// drain half-closes the connection, and discards incoming data until the client closes its side or a limit is reached.
// It gives up after any error, because the connection is closed next anyway.
func (c *serverConn) drain() {
	timeout := drainTimeout
	if c.server.stopping() {
		timeout = stopDrainTimeout
	}
	c.draining.Store(true)
	c.setIdle()

	if halfCloser, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		// TLS writes an alert, for which it ignores our deadline.
		giveUp := time.AfterFunc(timeout, func() { _ = c.Conn.Close() })
		defer giveUp.Stop()
		if err := halfCloser.CloseWrite(); err != nil {
			return
		}
	}
	if c.ended.Load() || c.SetReadDeadline(time.Now().Add(timeout)) != nil {
		return
	}
	_, _ = io.CopyN(io.Discard, c.Conn, drainBytes)
}

// fasthttpConn is the net.Conn that fasthttp serves. It is created on accept or when a watch ends, and is used until
// the next watch hijacks the connection.
type fasthttpConn struct {
	*serverConn
	buffered []byte // data read while the connection was hijacked
	head     headNormalizer
	// normalized holds bytes rewritten by head that fasthttp has not read yet.
	normalized []byte
	hijacked   atomic.Bool
	// cancelHijack releases the resources reserved for a hijack if fasthttp closes the connection before running the
	// hijack handler.
	cancelHijack atomic.Pointer[func()]
	// Only fasthttp's goroutine, which reads and writes, sets these deadlines.
	readDeadline, writeDeadline deadline
	// allocated is the memory that the body of the current request occupies.
	allocated int
	// respondBy is the deadline for the client to read the responses to its writes. Until then, the memory limit
	// prefers to close other connections.
	respondBy time.Time
	// writeDeadlineStale reports that the write deadline belongs to the previous response, so Write must set a new one.
	writeDeadlineStale bool
	// readErr is the error of the most recent read.
	readErr error
	// mayBeHTTP2 is set until the first read from a new connection of the client port.
	mayBeHTTP2 bool
}

// Read implements io.Reader. It rewrites request headers that fasthttp would reject, and keeps the rewritten bytes that
// do not fit into p for the next call. On a hijacked connection it returns io.EOF, so that fasthttp's own buffer can be
// emptied without blocking.
func (c *fasthttpConn) Read(p []byte) (int, error) {
	if c.hijacked.Load() {
		return 0, io.EOF
	}
	c.writeDeadlineStale = true
	if len(c.normalized) == 0 {
		var n int
		var err error
		if c.mayBeHTTP2 {
			c.mayBeHTTP2 = false
			n, err = c.detectHTTP2(p)
		} else {
			n, err = c.readRaw(p)
		}
		if n == 0 {
			if !c.active.Load() && errors.Is(err, os.ErrDeadlineExceeded) {
				// fasthttp would send 408, which a client that has connected in advance takes for the response to its request.
				err = io.EOF
			}
			c.readErr = err
			return 0, err
		}
		c.readErr = nil       // an error that accompanies data is reported again by the next read
		if !c.active.Load() { // these are the first bytes of a request
			c.head = headNormalizer{inHead: true}
		}
		c.normalized = c.head.normalize(p[:n])
		if c.normalized == nil { // p needs no change
			return n, nil
		}
	}
	n := copy(p, c.normalized)
	c.normalized = c.normalized[n:]
	return n, nil
}

// readRaw reads from the client without normalization.
func (c *fasthttpConn) readRaw(p []byte) (int, error) {
	if len(c.buffered) > 0 {
		n := copy(p, c.buffered)
		c.buffered = c.buffered[n:]
		return n, nil
	}
	if c.readDeadline.needsSyscall(c.server.deadlineSlack) {
		if err := c.serverConn.SetReadDeadline(c.readDeadline.wanted); err != nil {
			return 0, err
		}
		c.readDeadline.current = c.readDeadline.wanted
	}
	// This check must follow SetReadDeadline: a shutdown first sets its stage and then a deadline in
	// the past, which the call above may have replaced.
	if err := c.shutdownError(); err != nil {
		return 0, err
	}
	n, err := c.serverConn.Read(p)
	if n == 0 {
		err = cmp.Or(c.shutdownError(), err)
	}
	return n, err
}

// responseGrace is the time for a client to read the response to a write; see fasthttpConn.respondBy.
const responseGrace = time.Second

// beginRequest is called once a request has been read completely. It returns false if the connection was evicted in the
// meantime, in which case the request must not be executed.
func (c *fasthttpConn) beginRequest() bool {
	c.idleSince.Store(notIdle)
	return c.mayExecute()
}

// beginExecution is called once a request has been admitted. Its memory then belongs to its ticket, because closing
// the connection would free nothing and would leave the outcome unknown. The result is false if the connection is
// already closed, in which case the request must not be executed.
func (c *fasthttpConn) beginExecution() bool {
	wasCounted := c.allocated >= minTrackedBytes
	c.allocated = 0
	if wasCounted && !c.server.clientMemory.set(c.serverConn, 0, nil, time.Time{}) {
		return false
	}
	return c.mayExecute()
}

// shutdownError returns an error once the server has stopped reading from this connection because of a shutdown. The
// same goroutine reads and closes a connection, so every request that was read gets a response.
func (c *fasthttpConn) shutdownError() error {
	stage := c.server.stage.Load()
	switch {
	case stage >= stageCloseIdle && !c.active.Load():
		return io.EOF
	case stage >= stageRejectPartial:
		return os.ErrDeadlineExceeded
	}
	return nil
}

// onConnState is fasthttp's callback for the first byte of a request and the end of a response.
func onConnState(c net.Conn, state fasthttp.ConnState) {
	conn, ok := c.(*fasthttpConn)
	if !ok {
		return
	}
	if state == fasthttp.StateActive || state == fasthttp.StateIdle {
		conn.active.Store(state == fasthttp.StateActive)
		conn.flushBy.Store(0)
	}
}

// Write implements io.Writer. fasthttp writes some responses by itself (100, 400, 408, 431), without
// a new deadline. The previous one may have passed while the connection was idle; Write renews it.
func (c *fasthttpConn) Write(p []byte) (int, error) {
	if c.writeDeadlineStale {
		c.writeDeadlineStale = false
		c.writeDeadline.wanted = time.Now().Add(c.server.limits.WriteTimeout)
	}
	if c.writeDeadline.needsSyscall(c.server.deadlineSlack) {
		if err := c.serverConn.SetWriteDeadline(c.writeDeadline.wanted); err != nil {
			return 0, err
		}
		c.writeDeadline.current = c.writeDeadline.wanted
	}

	// The request no longer counts against the memory limit. A large response does, until it has been written.
	if max(len(p), c.allocated) >= minTrackedBytes {
		counted := len(p)
		if counted < minTrackedBytes {
			counted = 0
		}
		c.server.clientMemory.set(c.serverConn, counted, nil, c.respondBy)
		defer c.server.clientMemory.release(c.serverConn)
	}
	c.allocated = 0
	if c.idleSince.Load() != notIdle {
		c.setIdle() // reading a long response counts as activity
	}
	return c.serverConn.Write(p)
}

// SetReadDeadline takes effect with the next Read.
func (c *fasthttpConn) SetReadDeadline(t time.Time) error {
	c.readDeadline.wanted = t
	return nil
}

// SetWriteDeadline takes effect with the next Write.
func (c *fasthttpConn) SetWriteDeadline(t time.Time) error {
	c.writeDeadlineStale = false
	c.writeDeadline.wanted = t
	return nil
}

// SetDeadline takes effect immediately. fasthttp calls it before running a hijack handler.
func (c *fasthttpConn) SetDeadline(t time.Time) error {
	c.readDeadline = deadline{wanted: t, current: t}
	c.writeDeadline = deadline{wanted: t, current: t}
	c.writeDeadlineStale = false
	return c.serverConn.SetDeadline(t)
}

// deadline defers updates of a connection's read or write deadline. fasthttp sets three deadlines per request, and each
// update costs about as much as writing a small response. Most updates are overwritten before they matter or move the
// deadline only slightly.
type deadline struct{ wanted, current time.Time }

// needsSyscall reports whether the wanted deadline has to be set on the connection. The current one may
// be earlier than the wanted one by up to the slack, but never later.
func (d *deadline) needsSyscall(slack time.Duration) bool {
	if d.wanted.IsZero() || d.current.IsZero() {
		return d.wanted != d.current
	}
	late := d.wanted.Sub(d.current)
	return late < 0 || late > slack
}

// Close implements io.Closer. It does nothing on a hijacked connection.
func (c *fasthttpConn) Close() error {
	if c.hijacked.Load() {
		return nil
	}
	if cancel := c.cancelHijack.Swap(nil); cancel != nil {
		(*cancel)()
	}
	// An idle connection has no response to lose, so a shutdown need not wait for its client.
	if c.server.stopping() && !c.active.Load() {
		return c.serverConn.Close()
	}
	return c.closeGracefully()
}
