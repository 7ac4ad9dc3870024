package forward

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/request"
	"holdfast/transport/latency"
)

// ErrConnectionLost is wrapped, together with request.ErrUnknown, if the connection breaks after a command was sent.
var ErrConnectionLost = errors.New("lost the connection to the leader")

// Follower is the member on whose behalf a [Client] sends requests.
type Follower interface {
	// LeaderAddr returns the address of the leader, or "" if there is none or it is this member.
	LeaderAddr() string
	// Dial opens a forwarding connection to a member's peer port.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// ElectionTimeout limits a dial, and the wait for a response from a former leader.
	ElectionTimeout() time.Duration
	// AppliedIndex returns the index of the last applied log entry.
	AppliedIndex() uint64
}

// Client sends the requests of a follower to the leader, over one pipelined connection. Its methods are safe for
// concurrent use.
type Client struct {
	follower Follower
	notices  *CommitNotices
	counters clientCounters

	mu      sync.Mutex
	addr    string // leader address used by conn or dialing
	conn    *leaderConn
	former  *leaderConn // the most recently retired connection, or nil
	dialing *pendingDial
	closed  bool
	wg      sync.WaitGroup
}

// pendingDial is a dial in progress, shared by all requests that need the connection.
type pendingDial struct {
	done chan struct{}
	conn *leaderConn
	err  error
}

// maxLeaderRequests limits the outstanding requests on one connection.
const maxLeaderRequests = 65536

// NewClient returns a client that connects on demand. It reports the entries that the leader has committed to notices.
func NewClient(follower Follower, notices *CommitNotices) *Client {
	return &Client{follower: follower, notices: notices}
}

// verify checks that requests cannot be sent to a former leader. The caller must hold mu.
func (c *Client) verify() error {
	switch {
	case c.conn != nil && c.dialing != nil:
		return fmt.Errorf("forward: another connection is in use during the dial to %s", c.addr)
	case c.former != nil && (c.former == c.conn || c.former.alive()):
		return errors.New("forward: the connection to a former leader is still in use")
	}
	return nil
}

// Close closes the connection. Outstanding commands fail with request.ErrUnknown.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()

	// Wait for the pending dials first, because each of them may still set c.conn.
	c.wg.Wait()

	c.mu.Lock()
	conns := []*leaderConn{c.conn, c.former}
	c.conn = nil
	c.former = nil
	c.mu.Unlock()
	for _, conn := range conns {
		if conn != nil {
			conn.fail(request.ErrStopped)
			<-conn.readerDone
		}
	}
}

// SetLeader retires the connection if addr is a new leader. If addr is empty, the connection is kept, because the
// leader may not have changed.
func (c *Client) SetLeader(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if addr != "" && addr != c.addr {
		c.retireConn()
	}
	invariant.Check(c.verify)
}

// retireConn stops using the current connection, if there is one. The caller must hold mu.
func (c *Client) retireConn() {
	conn := c.conn
	c.conn = nil
	if conn == nil || !conn.alive() {
		return
	}
	if c.former != nil {
		c.former.fail(errLeaderChanged)
	}
	c.former = conn
	conn.retire(c.follower.ElectionTimeout())
}

var errLeaderChanged = errors.New("the leader changed")

// KeepConnected ensures that there is a connection to the leader, which the leader uses to send commit notices.
func (c *Client) KeepConnected() {
	if addr := c.follower.LeaderAddr(); addr != "" {
		_, _, _ = c.connection(addr) // the next call retries after an error
	}
}

// connect returns the connection to the leader, dialing if necessary. An error guarantees that nothing was sent.
func (c *Client) connect(ctx context.Context) (*leaderConn, error) {
	addr := c.follower.LeaderAddr()
	if addr == "" {
		return nil, request.ErrNoLeader
	}
	conn, dial, err := c.connection(addr)
	if err != nil {
		return nil, err
	}
	if conn != nil {
		return conn, nil
	}

	select {
	case <-dial.done:
		return dial.conn, dial.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w (%w)", request.ErrNoLeader, ctx.Err())
	}
}

// connection returns either the open connection to addr or the pending dial that opens it. If there is neither, it
// retires any previous connection and starts a dial. It never blocks.
func (c *Client) connection(addr string) (*leaderConn, *pendingDial, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, nil, request.ErrStopped
	}
	if c.addr == addr && c.conn != nil && c.conn.alive() {
		return c.conn, nil, nil
	}
	if c.addr == addr && c.dialing != nil {
		return nil, c.dialing, nil
	}
	c.retireConn()
	dial := &pendingDial{done: make(chan struct{})}
	c.addr = addr
	c.dialing = dial
	c.wg.Add(1)
	go c.completeDial(addr, dial)
	invariant.Check(c.verify)
	return nil, dial, nil
}

// completeDial dials addr, stores the result in dial, and wakes the requests that wait for it. The connection becomes
// the client's current one, unless a dial to a new leader has superseded this dial.
func (c *Client) completeDial(addr string, dial *pendingDial) {
	defer c.wg.Done()
	ctx, cancel := latency.WithTimeout(context.Background(), c.follower.ElectionTimeout())
	defer cancel()
	nc, err := c.follower.Dial(ctx, addr)
	c.mu.Lock()
	switch {
	case err != nil:
		dial.err = fmt.Errorf("%w (dial leader %s: %w)", request.ErrNoLeader, addr, err)
	case c.dialing != dial:
		_ = nc.Close() // the leader changed during the dial
		dial.err = fmt.Errorf("%w (%w)", request.ErrNoLeader, errLeaderChanged)
	default:
		dial.conn = newLeaderConn(nc, &c.counters, c.notices)
		c.conn = dial.conn
	}
	if c.dialing == dial {
		c.dialing = nil
	}
	invariant.Check(c.verify)
	c.mu.Unlock()
	close(dial.done)
}

// Propose sends an encoded command to the leader, and returns the leader's receipt. The follower may not have applied
// the command yet. After an error, the command may have had an effect only if the error wraps request.ErrUnknown.
func (c *Client) Propose(ctx context.Context, id request.ID, command []byte) (request.Receipt, error) {
	conn, err := c.connect(ctx)
	if err != nil {
		return request.Receipt{}, err
	}
	response, err := conn.roundTrip(ctx, framePropose, encodeProposal(id, command))
	if err != nil {
		return request.Receipt{}, err
	}
	if err := response.rejection(); err != nil {
		return request.Receipt{}, err
	}

	receipt, err := decodeReceipt(response.body)
	if err != nil || response.kind != frameReceipt {
		// The leader has violated the protocol, so nothing more on this connection can be trusted.
		conn.fail(fmt.Errorf("unexpected response type %d: %w", response.kind, errFrame))
		return request.Receipt{}, fmt.Errorf("%w (cannot decode the leader's response)", request.ErrUnknown)
	}
	c.notices.add(receipt.LogIndex, receipt.Term) // a receipt also serves as a commit notice
	return receipt, nil
}

// ReadIndex requests a read index from the leader.
func (c *Client) ReadIndex(ctx context.Context) (kernel.LogIndex, error) {
	conn, err := c.connect(ctx)
	if err != nil {
		return 0, err
	}
	response, err := conn.roundTrip(ctx, frameReadIndex, nil)
	if err == nil {
		err = response.rejection()
	}
	if errors.Is(err, request.ErrUnknown) {
		// Reads have no side effects, so replace ErrUnknown with an error that lets the caller retry.
		return 0, fmt.Errorf("%w (%v)", request.ErrNoLeader, err)
	}
	if err != nil {
		return 0, err
	}
	index, term, err := decodeIndex(response.body)
	if err != nil || response.kind != frameIndex {
		conn.fail(errFrame)
		return 0, fmt.Errorf("%w (cannot decode the leader's response)", request.ErrNoLeader)
	}
	c.notices.add(index, term) // a read index is committed, so it also serves as a commit notice
	return index, nil
}

// ClientStats describes the load on a [Client].
type ClientStats struct {
	// Waiting counts the requests that await a response, and Unsent the bytes queued for the leader.
	Waiting, Unsent metric.Gauge
	// Sent is the total number of requests sent.
	Sent uint64
}

type clientCounters struct {
	forwards             atomic.Uint64
	forwardsRejected     atomic.Uint64
	forwardBytesRejected atomic.Uint64
}

// Stats returns the client's current load.
func (c *Client) Stats() ClientStats {
	stats := ClientStats{
		Waiting: metric.Gauge{Limit: maxLeaderRequests, Rejected: c.counters.forwardsRejected.Load()},
		Unsent:  metric.Gauge{Limit: maxUnsentBytes, Rejected: c.counters.forwardBytesRejected.Load()},
		Sent:    c.counters.forwards.Load(),
	}
	c.mu.Lock()
	conn := c.conn
	c.mu.Unlock()
	if conn == nil {
		return stats
	}
	conn.mu.Lock()
	defer conn.mu.Unlock()
	stats.Waiting.Now = uint64(len(conn.waiting))
	stats.Unsent.Now = conn.out.unsentBytes()
	return stats
}

// leaderConn is the client side of a forwarding connection to the leader.
type leaderConn struct {
	nc         net.Conn
	counters   *clientCounters
	notices    *CommitNotices
	out        *frameWriter
	readerDone chan struct{}
	// retired is closed once there is a new leader. retiredTimeout is set before that.
	retired        chan struct{}
	retiredTimeout time.Duration

	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]chan frame // keyed by frame ID
	broken  error                 // why no more requests can be sent
}

func newLeaderConn(nc net.Conn, counters *clientCounters, notices *CommitNotices) *leaderConn {
	c := &leaderConn{
		nc:         nc,
		counters:   counters,
		notices:    notices,
		readerDone: make(chan struct{}),
		retired:    make(chan struct{}),
		waiting:    map[uint64]chan frame{},
	}
	c.out = newFrameWriter(nc, c.fail)
	go c.read()
	return c
}

func (c *leaderConn) alive() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.broken == nil
}

// retire rejects new requests, and closes the connection once the outstanding ones have completed. It must be called at
// most once.
//
// A follower can learn of a new leader before it has read the former leader's responses. They are worth waiting for:
// a leader rejects commands during a leadership transfer, and only a rejected command can be sent again. However, a
// failed leader never responds, so each command waits only until timeout has passed since it was sent. After a
// failure, the election has used up most or all of that time.
func (c *leaderConn) retire(timeout time.Duration) {
	c.mu.Lock()
	if c.broken == nil {
		c.broken = errLeaderChanged
	}
	c.mu.Unlock()
	c.retiredTimeout = timeout
	close(c.retired)
	c.closeIfDrained()
}

// closeIfDrained closes a retired connection that has no outstanding requests.
func (c *leaderConn) closeIfDrained() {
	c.mu.Lock()
	drained := c.broken != nil && len(c.waiting) == 0
	c.mu.Unlock()
	if drained {
		c.fail(errLeaderChanged)
	}
}

// fail closes the connection and fails all outstanding requests with ErrUnknown.
func (c *leaderConn) fail(err error) {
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
	for _, responseCh := range waiting {
		close(responseCh)
	}
}

// roundTrip sends a request and waits for the response. ErrNoLeader and ErrBusy mean that it was not sent. All other
// errors wrap ErrUnknown.
func (c *leaderConn) roundTrip(ctx context.Context, kind byte, body []byte) (frame, error) {
	ch := make(chan frame, 1)
	c.mu.Lock()
	if c.broken != nil {
		err := c.broken
		c.mu.Unlock()
		return frame{}, fmt.Errorf("%w (%w)", request.ErrNoLeader, err)
	}
	if len(c.waiting) >= maxLeaderRequests {
		c.mu.Unlock()
		c.counters.forwardsRejected.Add(1)
		return frame{}, request.ErrBusy
	}
	c.lastID++
	id := c.lastID
	c.waiting[id] = ch
	c.mu.Unlock()
	defer c.closeIfDrained()
	defer invariant.Check(func() error { return c.verifyReleased(id) })

	if !c.out.tryWrite(frame{kind: kind, id: id, body: body}) {
		// Keep the connection: closing it would fail all outstanding requests with ErrUnknown.
		c.forget(id)
		c.counters.forwardBytesRejected.Add(1)
		return frame{}, request.ErrBusy
	}
	c.counters.forwards.Add(1)

	sentAt := time.Now()
	retired := c.retired
	var expired <-chan time.Time
	for {
		select {
		case got, ok := <-ch:
			if !ok {
				return frame{}, fmt.Errorf("%w (%w)", request.ErrUnknown, ErrConnectionLost)
			}
			return got, nil
		case <-ctx.Done():
			c.forget(id)
			return frame{}, fmt.Errorf("%w (%w)", request.ErrUnknown, ctx.Err())
		case <-retired:
			retired = nil
			var timeLeft time.Duration // a read need not wait, because it can be sent again
			if kind == framePropose {
				timeLeft = c.retiredTimeout - time.Since(sentAt)
			}
			expired = time.After(timeLeft)
		case <-expired:
			c.forget(id) // the next iteration receives from ch
		}
	}
}

// forget closes the response channel of a request, unless the request has already been completed.
func (c *leaderConn) forget(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if responseCh, ok := c.waiting[id]; ok {
		delete(c.waiting, id)
		close(responseCh)
	}
}

// verifyReleased checks that a completed request no longer counts as outstanding.
func (c *leaderConn) verifyReleased(id uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting[id] != nil {
		return fmt.Errorf("forward: request %d is still registered after it has completed", id)
	}
	return nil
}

// read reads frames until the connection fails. It records commit notices, and passes each response to the request that
// waits for it.
func (c *leaderConn) read() {
	defer close(c.readerDone)
	reader := bufio.NewReaderSize(c.nc, readBufferBytes)
	for {
		f, err := readFrame(reader)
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
			c.notices.add(index, term)
			continue
		}
		c.mu.Lock()
		responseCh := c.waiting[f.id]
		delete(c.waiting, f.id)
		c.mu.Unlock()
		if responseCh != nil { // nil if the request has given up
			responseCh <- f
		}
	}
}
