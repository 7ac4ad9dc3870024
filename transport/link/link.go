package link

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/transport"
	"holdfast/transport/latency"
)

var (
	// ErrClosed means that a link or its manager was closed.
	ErrClosed = errors.New("the link is closed")
	// ErrRemote wraps the text of an error that the peer returned.
	ErrRemote = errors.New("the peer returned an error")
	// ErrTooLarge means that a payload exceeds [MaxPayloadBytes].
	ErrTooLarge = errors.New("exceeds the limit of the peer protocol")
	// ErrStalled means that a lane of the link has gone silent.
	ErrStalled = errors.New("the peer has stopped responding on an open connection")

	errHalfOpen = errors.New("nothing arrives on the other connection of the link")
	errMemory   = errors.New("the messages to and from the peer use too much memory")
)

// Link connects this process to one other process. Its methods are safe for concurrent use.
type Link struct {
	m        *Manager
	peer     hello
	dialed   bool // this process dialed the link
	lanes    [2]*lane
	counters *memberCounters // shared by all links to the member
	// trusted is the address that [Link.Trust] last recorded. It is guarded by the manager's mu.
	trusted string

	// ctx is done once the link accepts no more calls. Its cause says why.
	ctx    context.Context
	cancel context.CancelCauseFunc
	ended  chan struct{} // closed when both lanes are closed

	identity   atomic.Pointer[transport.ClusterIdentity] // from the peer's last ping
	roundTrips latency.Estimator
	// steady is the shorter of the last two round trips, and peerLatency is from the peer's last ping.
	steady, peerLatency atomic.Int64
	// unusedTicks counts the ticks without calls in either direction. Only the manager's loop uses it.
	unusedTicks int
	buffered    atomic.Int64 // the link's share of MaxBufferedBytes
	serving     atomic.Int64 // number of inbound requests that await a response

	mu       sync.Mutex
	lastCall uint32
	calls    map[uint32]*Call
	echo     echo
}

// MemberID returns the member ID that the peer claims.
func (l *Link) MemberID() string { return l.peer.Member }

// RemoteAddr returns the address from which the peer's packets arrive.
func (l *Link) RemoteAddr() net.Addr { return l.lanes[controlLane].conn.RemoteAddr() }

// Identity returns the peer's current cluster identity. Its lineage can be assigned while the link is open.
func (l *Link) Identity() transport.ClusterIdentity { return *l.identity.Load() }

// Done returns a channel that is closed when the link accepts no more calls.
func (l *Link) Done() <-chan struct{} { return l.ctx.Done() }

// UnsentBytes returns the size of the frames that are queued on the bulk lane.
func (l *Link) UnsentBytes() int { return l.lanes[bulkLane].unsentBytes() }

// IsStalled reports whether a lane has gone silent. The link may still recover.
func (l *Link) IsStalled() bool {
	return l.lanes[controlLane].stalled.Load() || l.lanes[bulkLane].stalled.Load()
}

// isUp reports whether the link should be used for new calls.
func (l *Link) isUp() bool { return l.ctx.Err() == nil && !l.IsStalled() }

// isNewer reports whether l is preferred to another link between the same processes. Both ends agree on the order.
func (l *Link) isNewer(other *Link) bool {
	return cmp.Or(cmp.Compare(l.peer.Link, other.peer.Link), cmp.Compare(l.dialer(), other.dialer())) > 0
}

// dialer returns the ID of the process that dialed the link.
func (l *Link) dialer() uint64 {
	if l.dialed {
		return l.m.process
	}
	return l.peer.Process
}

// Call is a request that awaits its response.
type Call struct {
	link   *Link
	number uint32
	kind   Kind
	done   chan struct{}
	// These fields are set before done is closed.
	ended    time.Time
	response []byte
	err      error
}

// Start sends a request without blocking, and does not retain the payload. An error guarantees that nothing was sent.
// Otherwise the caller must call [Call.Wait], or [Call.Cancel] unless the call is done.
func (l *Link) Start(kind Kind, payload []byte) (*Call, error) {
	c := &Call{link: l, kind: kind, done: make(chan struct{})}
	l.mu.Lock()
	if l.ctx.Err() != nil {
		l.mu.Unlock()
		return nil, context.Cause(l.ctx)
	}
	for c.number == 0 || l.calls[c.number] != nil { // the numbers wrap around
		l.lastCall++
		c.number = l.lastCall
	}
	l.calls[c.number] = c
	l.mu.Unlock()

	if err := l.send(frame{kind: kind, number: c.number, payload: payload}); err != nil {
		c.Cancel()
		return nil, err
	}
	return c, nil
}

// Call sends a request and waits for the response; see [Link.Start] and [Call.Wait].
func (l *Link) Call(ctx context.Context, kind Kind, payload []byte) ([]byte, error) {
	c, err := l.Start(kind, payload)
	if err != nil {
		return nil, err
	}
	return c.Wait(ctx)
}

// Echo waits for a round trip to the peer.
func (l *Link) Echo(ctx context.Context) error {
	_, err := l.Call(ctx, kindEcho, nil)
	return err
}

// Notify sends a request that has no response. It does not block, and the request is lost if the link fails.
func (l *Link) Notify(kind Kind, payload []byte) {
	_ = l.send(frame{kind: kind, payload: payload}) // the manager reports a failed link
}

// send queues a request or a response on its lane.
func (l *Link) send(f frame) error {
	if len(f.payload) > MaxPayloadBytes {
		return fmt.Errorf("a message of %d bytes %w", len(f.payload), ErrTooLarge)
	}
	ln := l.lanes[controlLane]
	if f.kind.isBulk() || len(f.payload) > maxControlBytes {
		ln = l.lanes[bulkLane]
	}
	ln.sent.Store(true)
	err := ln.enqueue(f)
	l.m.limitMemory()
	return err
}

// addBuffered changes the link's use of MaxBufferedBytes.
func (l *Link) addBuffered(n int) {
	l.buffered.Add(int64(n))
	l.m.buffered.Add(int64(n))
}

// Done returns a channel that is closed when the response has arrived or the link has failed.
func (c *Call) Done() <-chan struct{} { return c.done }

// Ended returns the time at which the call became done. It must not be called earlier.
func (c *Call) Ended() time.Time { return c.ended }

// Wait returns the payload of the response, or cancels the call when ctx is done. After an error, the peer may have
// executed the request. If the error wraps [ErrRemote], that depends on when the handler calls [Request.Fail].
func (c *Call) Wait(ctx context.Context) ([]byte, error) {
	select {
	case <-c.done:
	case <-ctx.Done():
		c.link.complete(c.number, nil, fmt.Errorf("no response: %w", context.Cause(ctx)))
		<-c.done
	}
	return c.response, c.err
}

// Cancel fails the call unless it is done. The peer is not notified.
func (c *Call) Cancel() { c.link.complete(c.number, nil, context.Canceled) }

// complete sets the result of a call, unless it has one.
func (l *Link) complete(number uint32, response *frame, err error) {
	l.mu.Lock()
	c := l.calls[number]
	delete(l.calls, number)
	l.mu.Unlock()

	switch {
	case c == nil:
		return
	case response == nil:
		c.err = err
	case response.kind == kindError:
		c.err = fmt.Errorf("%w: %q", ErrRemote, response.payload[:min(len(response.payload), maxErrorBytes)])
	case response.kind != c.kind|responseBit:
		c.err = fmt.Errorf("%w: response of kind %d to a request of kind %d", ErrFrame, response.kind, c.kind)
	default:
		c.response = response.payload
	}
	c.ended = time.Now()
	close(c.done)
}

// Request is a request from the peer. Its handler must call Respond or Fail exactly once, from any goroutine. Neither
// blocks.
type Request struct {
	Link *Link
	Kind Kind
	// Payload belongs to the handler.
	Payload []byte

	number   uint32
	reserved int // the request's share of MaxBufferedBytes
}

// Go runs f on a new goroutine, which [Manager.Close] waits for. Only the handler, or such a goroutine, may call it.
func (r *Request) Go(f func()) { r.Link.m.wg.Go(f) }

// Respond sends a response, and does not retain the payload. It sends nothing if the peer used [Link.Notify].
func (r *Request) Respond(payload []byte) {
	if len(payload) > MaxPayloadBytes {
		r.Fail(fmt.Errorf("a response of %d bytes %w", len(payload), ErrTooLarge))
		return
	}
	r.finish(r.Kind|responseBit, payload)
}

// Fail responds with the text of an error.
func (r *Request) Fail(err error) {
	text := err.Error()
	r.finish(kindError, []byte(text[:min(len(text), maxErrorBytes)]))
}

func (r *Request) finish(kind Kind, payload []byte) {
	if r.number != 0 {
		_ = r.Link.send(frame{kind: kind, number: r.number, payload: payload}) // the caller sees the link fail
	}
	r.Link.addBuffered(-r.reserved)
	r.Link.serving.Add(-1)
}

// run serves the link until both lanes have failed, and then fails the remaining calls.
func (l *Link) run() {
	defer close(l.ended)
	var wg sync.WaitGroup
	for i, maxBytes := range []int{controlLane: maxControlBytes, bulkLane: MaxPayloadBytes} {
		ln := l.lanes[i]
		wg.Go(ln.write)
		wg.Go(func() {
			l.stop(l.read(ln, maxBytes))
			ln.close()
		})
	}
	wg.Wait()

	l.mu.Lock()
	numbers := slices.Sorted(maps.Keys(l.calls))
	l.mu.Unlock()
	for _, number := range numbers {
		l.complete(number, nil, fmt.Errorf("no response: %w", context.Cause(l.ctx)))
	}
}

// read handles the frames of a lane until an error occurs.
func (l *Link) read(ln *lane, maxBytes int) error {
	reader := bufio.NewReaderSize(ln, readBufferBytes)
	reserved := 0
	reserve := func(n int) error {
		reserved += n
		l.addBuffered(n)
		if l.m.limitMemory() == l {
			return errMemory
		}
		return nil
	}
	release := func() {
		l.addBuffered(-reserved)
		reserved = 0
	}
	defer release()

	for {
		f, err := readFrame(reader, maxBytes, reserve)
		switch {
		case err != nil:
			return err
		case f.kind&responseBit != 0:
			release()
			l.complete(f.number, &f, nil)
		case f.kind == kindPing:
			release()
			if err := l.receivePing(ln, f.payload); err != nil {
				return err
			}
		default:
			if err := reserve(requestBytes); err != nil {
				return err
			}
			l.serve(&Request{Link: l, Kind: f.kind, Payload: f.payload, number: f.number, reserved: reserved})
			reserved = 0
		}
	}
}

// serve passes a request to its handler.
func (l *Link) serve(r *Request) {
	l.serving.Add(1)
	switch {
	case l.ctx.Err() != nil: // the peer may have been rejected since it sent the request
		r.Fail(context.Cause(l.ctx))
	case l.IsStalled() && (r.Kind == KindHeartbeat || r.Kind == KindAppend): // they would prevent an election
		r.Fail(errHalfOpen)
	case r.Kind >= kindEnd || l.m.handlers[r.Kind] == nil:
		r.Fail(fmt.Errorf("unknown request of kind %d; upgrade all members to the same version", r.Kind))
	default:
		l.m.handlers[r.Kind](r)
	}
}

// stop rejects new calls. The lanes get closeTimeout to deliver the frames that are on their way, because a peer that
// shuts down may close one lane before the last responses on the other have arrived.
func (l *Link) stop(cause error) {
	l.mu.Lock()
	first := l.ctx.Err() == nil
	l.cancel(cause)
	l.mu.Unlock()
	if !first {
		return
	}
	time.AfterFunc(closeTimeout, l.closeLanes)
	l.m.stopped(l, cause)
}

// close closes the link immediately.
func (l *Link) close(cause error) {
	l.stop(cause)
	l.closeLanes()
}

func (l *Link) closeLanes() {
	for _, ln := range l.lanes {
		ln.close()
	}
}
