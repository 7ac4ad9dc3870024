package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/invariant"
	"holdfast/transport"
)

// ErrOtherProcess means that a peer is not the process that responds at the address that it claims.
var ErrOtherProcess = errors.New("another process responds at the address")

// errUnused closes a link that is no longer needed.
var errUnused = fmt.Errorf("%w because it was not in use", ErrClosed)

// Config configures a [Manager]. The functions must be safe for concurrent use, and must not block unless noted.
type Config struct {
	// MemberID is this member's ID, and Addr returns its current host:port. Each has at most 512 bytes.
	MemberID string
	Addr     func() string
	// Mux is this member's peer port, and holds its cluster identity.
	Mux *transport.Mux
	// Dial opens a [transport.ProtoLink] connection. It may block until ctx is done.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Peers, if not nil, returns the addresses to which links are kept even while they are idle.
	Peers func() []string
	// Verified maps addresses to the processes that an earlier manager found there. SaveVerified, if not nil, is called
	// with the current table soon after it has changed, and may block. A member that restarts can then still use the links
	// from peers that it can no longer dial.
	Verified     map[string]uint64
	SaveVerified func(map[string]uint64)
	// LocalLatency, if not nil, returns how long this member's disk or CPU currently delays an operation. Each ping
	// reports it to the peer.
	LocalLatency func() time.Duration
	// OnDisconnect, if not nil, is called when the last working link to a process is closed.
	OnDisconnect func(memberID string)
	// OnError, if not nil, is called when a link or an inbound handshake fails, unless the peer simply closed it.
	OnError func(peer net.Addr, cause error)
	// OnPing, if not nil, is called for each ping that completes a round trip.
	OnPing func(memberID string, s Sample)
}

// Manager dials, accepts, probes and replaces the links of one member. Its methods are safe for concurrent use, except
// for Handle.
type Manager struct {
	cfg      Config
	process  uint64
	created  time.Time
	listener net.Listener
	handlers [kindEnd]func(*Request)

	started chan struct{}
	// ctx is done when Close begins, and closed when the links have had time to send their last frames.
	ctx, closed      context.Context
	cancel, closeNow context.CancelFunc
	wg               sync.WaitGroup

	inboundConns, buffered            atomic.Int64
	rejectedConns, corrupted, stalled atomic.Uint64

	mu         sync.Mutex
	links      []*Link // the links that accept calls or are stalled, oldest first
	addresses  map[string]*address
	halves     map[linkKey]*halfLink
	members    map[string]*memberCounters // by the member ID that a peer claims
	lastNumber uint64                     // the highest link number so far
	changed    chan struct{}              // closed and replaced when a link becomes available
}

// address is what a manager has found out about a host:port.
type address struct {
	process uint64 // the process that last responded there, or 0
	dial    *dial  // the latest dial, or nil
	err     error  // the error of the last completed dial
	// losses holds the times at which the latest links to the process were lost, oldest first.
	losses [flapLosses]time.Time
}

// recordLoss records the failure of a link, unless it is part of the previous failure.
func (a *address) recordLoss(now time.Time) {
	if now.Sub(a.losses[flapLosses-1]) >= lossInterval {
		copy(a.losses[:], a.losses[1:])
		a.losses[flapLosses-1] = now
	}
}

// dial is an attempt to open a link.
type dial struct {
	next time.Time // when the next dial may start; guarded by the manager's mu
	done chan struct{}
	err  error // set before done is closed
}

// NewManager returns a manager that opens no links until [Manager.Start] is called.
func NewManager(cfg Config) *Manager {
	if cfg.Peers == nil {
		cfg.Peers = func() []string { return nil }
	}
	if cfg.LocalLatency == nil {
		cfg.LocalLatency = func() time.Duration { return 0 }
	}
	if cfg.OnDisconnect == nil {
		cfg.OnDisconnect = func(string) {}
	}
	if cfg.OnError == nil {
		cfg.OnError = func(net.Addr, error) {}
	}
	if cfg.OnPing == nil {
		cfg.OnPing = func(string, Sample) {}
	}
	m := &Manager{
		cfg:       cfg,
		process:   1 + rand.Uint64N(math.MaxUint64),
		created:   time.Now(),
		listener:  cfg.Mux.Listener(transport.ProtoLink),
		started:   make(chan struct{}),
		addresses: map[string]*address{},
		halves:    map[linkKey]*halfLink{},
		members:   map[string]*memberCounters{},
		changed:   make(chan struct{}),
	}
	for addr, process := range cfg.Verified {
		m.addressOf(addr).process = process
	}
	m.closed, m.closeNow = context.WithCancel(context.Background())
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.Handle(kindEcho, func(r *Request) { r.Respond(nil) })
	return m
}

// Handle sets the handler for a kind of request. It must be called before [Manager.Start]. The handler runs on the
// goroutine that reads the lane, so it must not block; see [Request.Go].
func (m *Manager) Handle(kind Kind, handler func(*Request)) { m.handlers[kind] = handler }

// Addr returns this member's current host:port.
func (m *Manager) Addr() string { return m.cfg.Addr() }

// Process returns the random number, never 0, that distinguishes this process from others with the same member ID.
func (m *Manager) Process() uint64 { return m.process }

// Start begins to accept and to dial links.
func (m *Manager) Start() {
	close(m.started)
	m.wg.Go(m.accept)
	m.wg.Go(func() { m.repeat(tick, m.maintain) })
	m.wg.Go(func() { // these steps use files, which must not delay the pings
		m.repeat(recheckInterval, func() {
			m.recheck()
			m.saveVerified()
		})
	})
}

// saveVerified calls Config.SaveVerified if the table has changed.
func (m *Manager) saveVerified() {
	verified := map[string]uint64{}
	m.mu.Lock()
	for addr, a := range m.addresses {
		if a.process != 0 {
			verified[addr] = a.process
		}
	}
	m.mu.Unlock()
	if m.cfg.SaveVerified != nil && !maps.Equal(verified, m.cfg.Verified) {
		m.cfg.Verified = verified
		m.cfg.SaveVerified(verified)
	}
}

// repeat calls f now and at every interval, until the manager is closed.
func (m *Manager) repeat(interval time.Duration, f func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		f()
		select {
		case <-ticker.C:
		case <-m.ctx.Done():
			return
		}
	}
}

// Close sends the frames that are queued, closes all links, and waits for the manager's goroutines.
func (m *Manager) Close() {
	m.mu.Lock()
	m.cancel()
	links := slices.Clone(m.links)
	m.mu.Unlock()
	_ = m.listener.Close() // never fails

	for _, l := range links {
		l.stop(ErrClosed)
		for _, ln := range l.lanes {
			ln.finish()
		}
	}
	for _, l := range links {
		<-l.ended
	}
	m.closeNow()
	m.wg.Wait()
	invariant.Check(m.verifyClosed)
}

// verifyClosed checks that no link or connection has leaked.
func (m *Manager) verifyClosed() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.links) > 0 || len(m.halves) > 0 || m.inboundConns.Load() != 0 {
		return fmt.Errorf("link: %d links, %d unpaired lanes and %d inbound connections remain after Close",
			len(m.links), len(m.halves), m.inboundConns.Load())
	}
	return nil
}

// clock returns the positive number of nanoseconds that pings use as the time.
func (m *Manager) clock() int64 { return int64(time.Since(m.created)) + 1 }

// Established returns a working link to the process at addr, or nil if there is none.
func (m *Manager) Established(addr string) *Link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.linkAt(addr)
}

// linkAt implements Established. The caller holds mu.
func (m *Manager) linkAt(addr string) *Link {
	if a := m.addresses[addr]; a != nil {
		return m.linkTo(a.process)
	}
	return nil
}

// linkTo returns the newest working link to a process, or nil. The caller holds mu.
func (m *Manager) linkTo(process uint64) (newest *Link) {
	for _, l := range m.links {
		if l.peer.Process == process && l.isUp() && (newest == nil || l.isNewer(newest)) {
			newest = l
		}
	}
	return newest
}

// All returns one working link to each connected process.
func (m *Manager) All() (links []*Link) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.links {
		if m.linkTo(l.peer.Process) == l {
			links = append(links, l)
		}
	}
	return links
}

// Changed returns a channel that is closed when the next link becomes available.
func (m *Manager) Changed() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changed
}

// notify closes the channel of Changed. The caller holds mu.
func (m *Manager) notify() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// Get returns a working link to the process at addr. If there is none, it dials, and waits until there is one, the dial
// fails or ctx is done.
func (m *Manager) Get(ctx context.Context, addr string) (*Link, error) {
	var l *Link
	found, err := m.await(ctx, addr, func() bool {
		l = m.linkAt(addr)
		return l != nil
	})
	if !found {
		return nil, cmp.Or(err, ErrClosed)
	}
	return l, nil
}

// await dials addr unless condition holds, and waits for the condition or the end of the dial. It reports whether the
// condition holds, and otherwise any error of the dial. condition is called with mu held.
func (m *Manager) await(ctx context.Context, addr string, condition func() bool) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if condition() {
		return true, nil
	}
	d := m.startDial(addr)
	for {
		changed := m.changed
		m.mu.Unlock()
		var err error
		waiting := false
		select {
		case <-changed:
			waiting = true
		case <-d.done:
			err = d.err
		case <-ctx.Done():
			err = fmt.Errorf("connect to %s: %w", addr, context.Cause(ctx))
		}
		m.mu.Lock()

		if condition() {
			return true, nil
		}
		if !waiting {
			return false, err
		}
	}
}

// Problem returns why there is no working link to addr. It returns nil if there is one, or if the first dial is pending.
func (m *Manager) Problem(addr string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.addresses[addr]
	if a == nil || m.linkTo(a.process) != nil {
		return nil
	}
	if a.err == nil && slices.ContainsFunc(m.links, func(l *Link) bool { return m.isAt(l, addr) && l.IsStalled() }) {
		return ErrStalled
	}
	return a.err
}

// IsFlapping reports whether the links to the process at addr have failed three times in the last ten seconds, at
// least a second apart. There may be a working link at the moment.
func (m *Manager) IsFlapping(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.addresses[addr]
	return a != nil && time.Since(a.losses[0]) < flapWindow
}

// IsAt reports whether the peer is known to be the process at addr.
func (l *Link) IsAt(addr string) bool {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	return l.m.isAt(l, addr)
}

// isAt implements IsAt. The caller holds mu.
func (m *Manager) isAt(l *Link, addr string) bool {
	a := m.addresses[addr]
	return a != nil && a.process == l.peer.Process
}

// Verify returns nil if the peer is the process at addr. Unless that is known, it dials addr. The error is
// [ErrOtherProcess], or says why the dial failed.
func (l *Link) Verify(ctx context.Context, addr string) error {
	verified, err := l.m.await(ctx, addr, func() bool { return l.m.isAt(l, addr) })
	if !verified {
		return cmp.Or(err, ErrOtherProcess)
	}
	return nil
}

// Trust records without a dial that the peer is the process at addr, unless there is a working link to another process
// there. It is meant for an elected leader, which a majority of the voters has verified.
func (l *Link) Trust(addr string) {
	m := l.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if !l.isUp() || m.linkAt(addr) != nil {
		return
	}
	if m.isAt(l, l.trusted) { // otherwise a peer could fill the table
		delete(m.addresses, l.trusted)
	}
	l.trusted = addr
	m.setProcess(addr, l.peer.Process) // any links to the predecessor are stalled, and maintain closes them
	m.notify()
}

// addressOf returns the record of an address, and creates it if necessary. The caller holds mu.
func (m *Manager) addressOf(addr string) *address {
	if m.addresses[addr] == nil {
		m.addresses[addr] = &address{}
	}
	return m.addresses[addr]
}

// startDial returns the latest dial to addr, after starting a new one unless it is recent. The caller holds mu.
func (m *Manager) startDial(addr string) *dial {
	a := m.addressOf(addr)
	if a.dial != nil && time.Now().Before(a.dial.next) {
		return a.dial
	}
	d := &dial{next: time.Now().Add(redialInterval), done: make(chan struct{})}
	if m.ctx.Err() != nil {
		d.err = ErrClosed
		close(d.done)
		return d
	}
	a.dial = d
	m.lastNumber++
	number := m.lastNumber
	m.wg.Go(func() {
		l, err := m.open(addr, number)
		m.mu.Lock()
		a.err = err
		d.err = err
		d.next = time.Now().Add(retryInterval)
		m.mu.Unlock()
		close(d.done)
		if l != nil {
			l.run()
		}
	})
	return d
}

// open dials a link and adds it.
func (m *Manager) open(addr string, number uint64) (*Link, error) {
	select {
	case <-m.started:
	case <-m.ctx.Done():
		return nil, ErrClosed
	}
	lanes, err := m.dialLanes(addr, number)
	if err != nil {
		return nil, err
	}
	l := m.add(lanes, addr)
	if l == nil {
		closeAll(lanes)
		return nil, ErrClosed
	}
	return l, nil
}

// add makes a link available, which the caller must then serve. dialed is the address that this process dialed, or ""
// for an inbound link. add returns nil if the manager is closed.
func (m *Manager) add(lanes [2]handshake, dialed string) *Link {
	l := &Link{
		m:      m,
		peer:   lanes[controlLane].peer,
		dialed: dialed != "",
		ended:  make(chan struct{}),
		calls:  map[uint32]*Call{},
	}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.identity.Store(&l.peer.Identity)
	l.observeRoundTrip(min(lanes[controlLane].took, lanes[bulkLane].took))
	for i, h := range lanes {
		l.lanes[i] = newLane(l, h.conn)
	}

	m.mu.Lock()
	if m.ctx.Err() != nil {
		m.mu.Unlock()
		return nil
	}
	l.counters = m.countersOf(l.peer.Member)
	// These pings precede all requests, and carry a lineage that was assigned during the handshake.
	for _, ln := range l.lanes {
		l.sendPing(ln)
	}
	m.links = append(m.links, l)
	m.lastNumber = max(m.lastNumber, min(l.peer.Link, maxLinkNumber/2)) // leaves room for later links
	var obsolete []*Link
	if l.dialed {
		obsolete = m.setProcess(dialed, l.peer.Process)
	} else if a := m.addresses[l.peer.Addr]; a != nil && a.process != l.peer.Process {
		// The peer has probably restarted, so earlier dials say nothing about it.
		a.dial = nil
		m.startDial(l.peer.Addr)
	}
	m.notify()
	m.mu.Unlock()

	for _, old := range obsolete {
		old.close(fmt.Errorf("%w because the peer has restarted", ErrClosed))
	}
	return l
}

// setProcess records the process that responded at addr, and returns the links to its predecessor. If that lost power,
// they would look alive for a while, and their calls would wait. The caller holds mu.
func (m *Manager) setProcess(addr string, process uint64) (obsolete []*Link) {
	a := m.addressOf(addr)
	if a.process == process {
		return nil
	}
	for _, l := range m.links {
		if l.peer.Process == a.process {
			obsolete = append(obsolete, l)
		}
	}
	a.process = process
	clear(a.losses[:])
	return obsolete
}

// limitMemory enforces MaxBufferedBytes, and returns the link that it has closed, if any.
func (m *Manager) limitMemory() *Link {
	if m.buffered.Load() <= MaxBufferedBytes {
		return nil
	}
	// Links that are closed already will release their memory soon.
	var largest *Link
	var total int64
	for _, l := range m.snapshot() {
		total += l.buffered.Load()
		if largest == nil || l.buffered.Load() > largest.buffered.Load() {
			largest = l
		}
	}
	if total <= MaxBufferedBytes {
		return nil
	}
	largest.close(errMemory)
	return largest
}

// resumed is called when a stalled lane receives data.
func (m *Manager) resumed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notify()
}

// stopped is called once for each link, when it stops accepting calls.
func (m *Manager) stopped(l *Link, cause error) {
	m.mu.Lock()
	m.links = slices.DeleteFunc(m.links, func(other *Link) bool { return other == l })
	wasLast := m.linkTo(l.peer.Process) == nil
	for _, a := range m.addresses {
		if a.process == l.peer.Process && (wasLast || l.IsStalled()) { // any other link was redundant
			a.recordLoss(time.Now())
		}
	}
	m.mu.Unlock()
	if m.ctx.Err() != nil {
		return
	}

	m.count(cause)
	if !errors.Is(cause, ErrClosed) && !errors.Is(cause, io.EOF) {
		l.counters.failures.Add(1)
		m.cfg.OnError(l.RemoteAddr(), cause)
	}
	if wasLast {
		l.counters.disconnects.Add(1)
		m.cfg.OnDisconnect(l.peer.Member)
	}
}

// IdentityChanged must be called after the identity of Config.Mux has changed. It closes the links to members of other
// clusters, and sends the identity to the others ahead of any later request.
func (m *Manager) IdentityChanged() {
	for _, l := range m.snapshot() {
		for _, ln := range l.lanes {
			l.sendPing(ln)
		}
		if err := m.checkIdentity(l.Identity()); err != nil {
			l.close(err)
		}
	}
}

// maintain is called at each tick. It probes the links, closes those that are obsolete, and dials the missing ones.
func (m *Manager) maintain() {
	peers := m.cfg.Peers()
	links := m.snapshot()
	for _, l := range links {
		l.probe()
	}
	for _, l := range links {
		if cause := m.obsolete(l, peers); cause != nil {
			l.close(cause)
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, addr := range peers {
		if m.linkAt(addr) == nil {
			m.startDial(addr)
		}
	}
	maps.DeleteFunc(m.addresses, func(addr string, a *address) bool {
		dialing := a.dial != nil && time.Now().Before(a.dial.next)
		return !dialing && !slices.Contains(peers, addr) && m.linkTo(a.process) == nil
	})
}

// recheck closes the links whose peers would no longer be admitted.
func (m *Manager) recheck() {
	for _, l := range m.snapshot() {
		if err := m.checkIdentity(l.Identity()); err != nil {
			l.close(err)
		}
	}
}

// snapshot returns a copy of m.links.
func (m *Manager) snapshot() []*Link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.links)
}

// obsolete returns why a link should be closed, or nil.
func (m *Manager) obsolete(l *Link, peers []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	preferred := m.linkTo(l.peer.Process)
	replaced := preferred != nil && preferred != l // a stalled link can resume at any time, even while mu is held
	needed := slices.ContainsFunc(peers, func(addr string) bool { return m.isAt(l, addr) })
	switch {
	case l.IsStalled() && (replaced || !needed):
		return ErrStalled
	case l.IsStalled() || !l.dialed: // the dialer decides whether a link is still useful
		return nil
	case replaced && l.unusedTicks >= redundantTicks, !needed && l.unusedTicks >= idleTicks:
		return errUnused
	}
	return nil
}

// Stats describes the links of a [Manager].
type Stats struct {
	// InboundConns counts the accepted connections, and RejectedConns those that exceeded [MaxInboundConns].
	InboundConns, RejectedConns uint64
	// BufferedBytes is the use of [MaxBufferedBytes].
	BufferedBytes uint64
	// Corrupted and Stalled count the links that were closed because of [ErrFrame] and [ErrStalled].
	Corrupted, Stalled uint64
}

// Stats returns the current statistics.
func (m *Manager) Stats() Stats {
	return Stats{
		InboundConns:  uint64(m.inboundConns.Load()),
		RejectedConns: m.rejectedConns.Load(),
		BufferedBytes: uint64(m.buffered.Load()),
		Corrupted:     m.corrupted.Load(),
		Stalled:       m.stalled.Load(),
	}
}

// MemberStats describes the past and present links to one member.
type MemberStats struct {
	// Connected reports whether there is a working link.
	Connected bool
	// SentBytes and ReceivedBytes count all frames after the handshakes.
	SentBytes, ReceivedBytes uint64
	// Failures counts the links that ended with an error, and Disconnects how often no working link was left.
	Failures, Disconnects uint64
}

// memberCounters is the live form of MemberStats.
type memberCounters struct{ sent, received, failures, disconnects atomic.Uint64 }

// countersOf returns the counters for a member ID, and creates them if necessary. The caller holds mu.
func (m *Manager) countersOf(id string) *memberCounters {
	if counters := m.members[id]; counters != nil {
		return counters
	}
	if len(m.members) >= MaxInboundConns { // a peer can claim any ID
		maps.DeleteFunc(m.members, func(_ string, counters *memberCounters) bool {
			return !slices.ContainsFunc(m.links, func(l *Link) bool { return l.counters == counters })
		})
	}
	m.members[id] = new(memberCounters)
	return m.members[id]
}

// MemberStats returns the current statistics of the links to a member.
func (m *Manager) MemberStats(id string) MemberStats {
	m.mu.Lock()
	defer m.mu.Unlock()
	counters := m.members[id]
	if counters == nil {
		return MemberStats{}
	}
	return MemberStats{
		Connected:     slices.ContainsFunc(m.links, func(l *Link) bool { return l.counters == counters && l.isUp() }),
		SentBytes:     counters.sent.Load(),
		ReceivedBytes: counters.received.Load(),
		Failures:      counters.failures.Load(),
		Disconnects:   counters.disconnects.Load(),
	}
}

// count counts a link or a handshake that failed.
func (m *Manager) count(cause error) {
	switch {
	case errors.Is(cause, ErrFrame):
		m.corrupted.Add(1)
	case errors.Is(cause, ErrStalled):
		m.stalled.Add(1)
	}
}
