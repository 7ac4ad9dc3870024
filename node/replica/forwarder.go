package replica

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/kernel"
)

// forwarderEnv holds the dependencies of a forwarder.
type forwarderEnv struct {
	// leader returns the address of the leader, or "" if there is none or it is this member.
	leader func() (addr string)
	// dial opens a forwarding connection to a member's peer port.
	dial        func(ctx context.Context, addr string) (net.Conn, error)
	dialTimeout func() time.Duration
	// onCommitted is called for entries that the leader has committed.
	onCommitted   func(index kernel.LogIndex, term uint64)
	state         *state
	counters      *counters
	notifyReached func(Probe)
}

// forwarder sends the requests of a follower's clients to the leader, over one pipelined
// connection. A write is sent at most once. If the connection breaks after that, its outcome is
// unknown.
type forwarder struct {
	forwarderEnv

	mu      sync.Mutex
	addr    string // leader address used by conn or dialing
	conn    *peerConn
	dialing *pendingDial
	closed  bool
	wg      sync.WaitGroup
}

// pendingDial is a dial in progress, shared by all requests that need the connection.
type pendingDial struct {
	done chan struct{}
	conn *peerConn
	err  error
}

// maxLeaderRequests limits the outstanding requests on one connection.
const maxLeaderRequests = 65536

func newForwarder(env forwarderEnv) *forwarder { return &forwarder{forwarderEnv: env} }

func (f *forwarder) close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.wg.Wait()
	f.mu.Lock()
	c := f.conn
	f.conn = nil
	f.mu.Unlock()
	if c != nil {
		c.fail(ErrStopped)
		<-c.readerDone
	}
}

// setLeader closes the connection if addr is a new leader, because the former leader may never respond. If addr is
// empty, the connection is kept, because the leader may not have changed.
func (f *forwarder) setLeader(addr string) {
	f.mu.Lock()
	c := f.conn
	stale := c != nil && addr != "" && addr != f.addr
	if stale {
		f.conn = nil
	}
	f.mu.Unlock()
	if stale {
		c.fail(errLeaderChanged)
	}
}

var errLeaderChanged = errors.New("the leader changed")

// keepConnected ensures that there is a connection to the leader, which the leader uses to send commit notices.
func (f *forwarder) keepConnected() {
	if addr := f.leader(); addr != "" {
		_, _, _ = f.connection(addr) // the next call retries after an error
	}
}

// connect returns the connection to the leader, dialing if necessary. An error guarantees that nothing was sent.
func (f *forwarder) connect(ctx context.Context) (*peerConn, error) {
	addr := f.leader()
	if addr == "" {
		return nil, ErrNoLeader
	}
	conn, d, err := f.connection(addr)
	if d == nil {
		return conn, err
	}
	select {
	case <-d.done:
		return d.conn, d.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w (%w)", ErrNoLeader, ctx.Err())
	}
}

// connection returns the connection to addr, or the pending dial that opens it.
func (f *forwarder) connection(addr string) (*peerConn, *pendingDial, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, nil, ErrStopped
	}
	if f.addr == addr && f.conn != nil && f.conn.alive() {
		return f.conn, nil, nil
	}
	if f.addr == addr && f.dialing != nil {
		return nil, f.dialing, nil
	}
	if f.conn != nil {
		f.conn.fail(errLeaderChanged)
		f.conn = nil
	}
	d := &pendingDial{done: make(chan struct{})}
	f.addr = addr
	f.dialing = d
	f.wg.Add(1)
	go f.open(addr, d)
	return nil, d, nil
}

// open dials addr and completes d.
func (f *forwarder) open(addr string, d *pendingDial) {
	defer f.wg.Done()
	ctx, cancel := context.WithTimeout(context.Background(), f.dialTimeout())
	defer cancel()
	nc, err := f.dial(ctx, addr)
	f.mu.Lock()
	switch {
	case err != nil:
		d.err = fmt.Errorf("%w (dial leader %s: %w)", ErrNoLeader, addr, err)
	case f.dialing != d:
		_ = nc.Close() // the leader changed during the dial
		d.err = fmt.Errorf("%w (%w)", ErrNoLeader, errLeaderChanged)
	default:
		d.conn = newPeerConn(nc, f.counters, f.onCommitted)
		f.conn = d.conn
	}
	if f.dialing == d {
		f.dialing = nil
	}
	f.mu.Unlock()
	close(d.done)
}

// propose forwards a command to the leader, and returns the result once the command is also applied locally.
func (f *forwarder) propose(ctx context.Context, command []byte) (ProposeResult, error) {
	id, isV3 := kernel.RequestID(command)
	if !isV3 {
		return f.forward(ctx, command)
	}
	f.state.v3Results.await(id)
	result, err := f.forward(ctx, command)
	result.V3 = f.state.v3Results.take(id)
	if err == nil && result.Err == nil && result.V3 == nil {
		return ProposeResult{}, fmt.Errorf("%w (this member was removed, or received the entry in a snapshot)", ErrUnknown)
	}
	return result, err
}

// forward is like propose, but does not retrieve the result of a v3 command.
func (f *forwarder) forward(ctx context.Context, command []byte) (ProposeResult, error) {
	c, err := f.connect(ctx)
	if err != nil {
		return ProposeResult{}, err
	}
	got, err := c.request(ctx, framePropose, command)
	if err != nil {
		if errors.Is(err, ErrUnknown) && ctx.Err() == nil {
			f.notifyReached(ProbeForwardBroken)
		}
		return ProposeResult{}, err
	}
	if err := got.rejection(); err != nil {
		return ProposeResult{}, err
	}
	result, err := decodeResult(got.body)
	result.Unlogged = got.kind == frameUnlogged
	if err != nil || got.kind != frameResult && !result.Unlogged {
		c.fail(fmt.Errorf("unexpected response type %d: %w", got.kind, errFrame))
		return ProposeResult{}, fmt.Errorf("%w (cannot decode the leader's response)", ErrUnknown)
	}
	f.onCommitted(result.LogIndex, result.Term)
	// A removed member never applies the command, but can safely acknowledge it because it no longer serves reads.
	if err := f.state.waitApplied(ctx, result.LogIndex); err != nil && !errors.Is(err, ErrRemoved) {
		// The command is committed, but this member has not applied it in time.
		return ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, err)
	}
	if result.Unlogged {
		f.state.countRejection(command, result.Err)
	}
	return result, nil
}

// readIndex requests a read index from the leader.
func (f *forwarder) readIndex(ctx context.Context) (kernel.LogIndex, error) {
	c, err := f.connect(ctx)
	if err != nil {
		return 0, err
	}
	got, err := c.request(ctx, frameReadIndex, nil)
	if err == nil {
		err = got.rejection()
	}
	if errors.Is(err, ErrUnknown) {
		// Reads have no side effects, so they are safe to retry.
		return 0, fmt.Errorf("%w (%v)", ErrNoLeader, err)
	}
	if err != nil {
		return 0, err
	}
	index, term, err := decodeIndex(got.body)
	if err != nil || got.kind != frameIndex {
		c.fail(errFrame)
		return 0, fmt.Errorf("%w (cannot decode the leader's response)", ErrNoLeader)
	}
	f.onCommitted(index, term)
	return index, nil
}

// rejection returns the error encoded in the frame, or nil if it is not an error frame.
func (f frame) rejection() error {
	switch f.kind {
	case frameRejected:
		return fmt.Errorf("%w (%.200s)", ErrNoLeader, f.body)
	case frameUnknown:
		return fmt.Errorf("%w (%.200s)", ErrUnknown, f.body)
	case frameBusy:
		return fmt.Errorf("%w (%.200s)", ErrBusy, f.body)
	case frameUnreadable:
		return fmt.Errorf("%w (%.200s)", ErrUnreadable, f.body)
	}
	return nil
}

// load returns the number of outstanding requests and the number of unsent bytes.
func (f *forwarder) load() (waiting, unsent uint64) {
	f.mu.Lock()
	c := f.conn
	f.mu.Unlock()
	if c == nil {
		return 0, 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return uint64(len(c.waiting)), c.out.unsentBytes()
}

// peerConn is the client side of a forwarding connection to the leader.
type peerConn struct {
	nc          net.Conn
	counters    *counters
	onCommitted func(kernel.LogIndex, uint64) // called for each commit notice
	out         *frameWriter
	readerDone  chan struct{}

	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]chan frame // keyed by request ID
	broken  error
}

func newPeerConn(nc net.Conn, m *counters, committed func(kernel.LogIndex, uint64)) *peerConn {
	c := &peerConn{
		nc:          nc,
		counters:    m,
		onCommitted: committed,
		readerDone:  make(chan struct{}),
		waiting:     map[uint64]chan frame{},
	}
	c.out = newFrameWriter(nc, c.fail)
	go c.read()
	return c
}

func (c *peerConn) alive() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.broken == nil
}

// fail closes the connection and fails all outstanding requests with ErrUnknown.
func (c *peerConn) fail(err error) {
	c.mu.Lock()
	if c.broken == nil {
		c.broken = err
	}
	waiting := c.waiting
	c.waiting = map[uint64]chan frame{}
	c.mu.Unlock()
	// Close fails only if the connection is already broken.
	_ = c.nc.Close()
	c.out.close()
	for _, ch := range waiting {
		close(ch)
	}
}

// request sends a request and waits for the response. ErrNoLeader and ErrBusy mean that it was not sent. All other
// errors wrap ErrUnknown.
func (c *peerConn) request(ctx context.Context, kind byte, body []byte) (frame, error) {
	ch := make(chan frame, 1)
	c.mu.Lock()
	if c.broken != nil {
		err := c.broken
		c.mu.Unlock()
		return frame{}, fmt.Errorf("%w (%w)", ErrNoLeader, err)
	}
	if len(c.waiting) >= maxLeaderRequests {
		c.mu.Unlock()
		c.counters.forwardsRejected.Add(1)
		return frame{}, ErrBusy
	}
	c.lastID++
	id := c.lastID
	c.waiting[id] = ch
	c.mu.Unlock()
	if !c.out.tryWrite(frame{kind: kind, id: id, body: body}) {
		// Keep the connection: closing it would fail all outstanding requests with ErrUnknown.
		c.forget(id)
		c.counters.forwardBytesRejected.Add(1)
		return frame{}, ErrBusy
	}
	c.counters.forwards.Add(1)
	select {
	case got, ok := <-ch:
		if !ok {
			return frame{}, fmt.Errorf("%w (lost the connection to the leader)", ErrUnknown)
		}
		return got, nil
	case <-ctx.Done():
		c.forget(id)
		return frame{}, fmt.Errorf("%w (%w)", ErrUnknown, ctx.Err())
	}
}

func (c *peerConn) forget(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waiting, id)
}

func (c *peerConn) read() {
	defer close(c.readerDone)
	br := bufio.NewReaderSize(c.nc, 64<<10)
	for {
		f, err := readFrame(br)
		if err != nil {
			c.fail(err)
			return
		}
		if f.kind == frameCommitNotice {
			index, term, err := decodeIndex(f.body)
			if err != nil {
				c.fail(err)
				return
			}
			c.onCommitted(index, term)
			continue
		}
		c.mu.Lock()
		ch := c.waiting[f.id]
		delete(c.waiting, f.id)
		c.mu.Unlock()
		if ch != nil {
			ch <- f
		}
	}
}
