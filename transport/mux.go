package transport

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/internal/fair"
	"holdfast/internal/invariant"
)

// Mux routes inbound connections to per-protocol listeners based on their preambles. It is safe for concurrent use.
type Mux struct {
	ports []net.Listener // at least one
	done  chan struct{}  // closed when the mux stops accepting connections
	wg    sync.WaitGroup

	mu        sync.Mutex
	closed    bool
	identity  ClusterIdentity
	onReject  func(peer net.Addr, cause error)
	listeners [protoEnd]*muxListener
	pending   fair.Shares[*pendingConn]
	stats     MuxStats
}

// MuxStats counts the connections that a [Mux] has accepted, by outcome.
type MuxStats struct {
	Accepted          uint64 // connections accepted from the listener
	ClosedBadPreamble uint64 // invalid or incomplete preamble
	ClosedTimeout     uint64 // no preamble within PreambleTimeout
	ClosedEvicted     uint64 // evicted because MaxPending was exceeded
	ClosedNoListener  uint64 // no listener for the protocol
	ClosedQueueFull   uint64 // the protocol's accept queue was full
	ClosedForeign     uint64 // the peer belongs to another cluster
	Pending           int    // connections awaiting a preamble, at most MaxPending
}

// NewMux starts a mux that takes ownership of the given listeners. It sends the identity self to peers.
func NewMux(l net.Listener, self ClusterIdentity, more ...net.Listener) *Mux {
	m := &Mux{
		ports:    append([]net.Listener{l}, more...),
		done:     make(chan struct{}),
		identity: self,
		onReject: func(net.Addr, error) {},
	}
	for _, l := range m.ports {
		m.wg.Go(func() { m.acceptLoop(l) })
	}
	return m
}

// Listener returns the listener for a protocol, creating it if there is none or the previous one was closed.
// Connections for a protocol without a listener are closed and counted in ClosedNoListener. Listener panics if the
// protocol is unknown.
func (m *Mux) Listener(proto Proto) net.Listener {
	if proto == 0 || proto >= protoEnd {
		panic(fmt.Sprintf("transport: cannot create a listener for unknown %v", proto))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if ml := m.listeners[proto]; ml != nil && !ml.isClosed() {
		return ml
	}
	ml := &muxListener{addr: m.Addr(), queue: make(chan net.Conn, AcceptQueue), done: make(chan struct{})}
	if m.closed {
		ml.Close() // so that Accept fails instead of blocking
	}
	m.listeners[proto] = ml
	return ml
}

// Identity returns the identity that is sent to peers.
func (m *Mux) Identity() ClusterIdentity {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.identity
}

// SetIdentity sets the identity that is sent to peers and checked against their identities.
func (m *Mux) SetIdentity(self ClusterIdentity) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.identity = self
}

// OnReject sets a callback for connections rejected because of the peer's cluster or protocol version. Close waits for
// running callbacks.
func (m *Mux) OnReject(f func(peer net.Addr, cause error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onReject = f
}

// Peer returns the identity sent by the peer of c, or the zero identity if c was not accepted by a Mux.
func (m *Mux) Peer(c net.Conn) ClusterIdentity {
	if pc, ok := c.(peerConn); ok {
		return pc.peer
	}
	return ClusterIdentity{}
}

// peerConn is an accepted connection with its protocol and its peer's identity.
type peerConn struct {
	net.Conn
	proto Proto
	peer  ClusterIdentity
}

// Addr returns the address of the first underlying listener.
func (m *Mux) Addr() net.Addr { return m.ports[0].Addr() }

// Stats returns the current statistics.
func (m *Mux) Stats() MuxStats {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.stats
	s.Pending = m.pending.Total()
	return s
}

// Close closes all listeners and all connections that have not been accepted. Accepted connections stay open. It waits
// for the mux's goroutines to exit.
func (m *Mux) Close() error {
	var errs error
	for _, l := range m.ports {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = errors.Join(errs, fmt.Errorf("transport: close the peer listener: %w", err))
		}
	}
	m.closeAll()
	m.wg.Wait()
	invariant.Check(m.verifyClosed)
	return errs
}

// verifyClosed checks that no pending connection has leaked.
func (m *Mux) verifyClosed() error {
	if pending := m.Stats().Pending; pending != 0 {
		return fmt.Errorf("transport: %d connections are still pending after Close", pending)
	}
	return nil
}

// closeAll closes everything but the underlying listeners. It may be called more than once.
func (m *Mux) closeAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	m.closed = true
	close(m.done)
	for _, ml := range m.listeners {
		if ml != nil {
			ml.Close()
		}
	}
	for c := range m.pending.All() {
		c.Close()
	}
}

// acceptLoop accepts connections from l until l or the mux is closed. Closing l also closes the mux.
func (m *Mux) acceptLoop(l net.Listener) {
	backoff := acceptBackoffMin
	for {
		c, err := l.Accept()
		if err == nil {
			backoff = acceptBackoffMin
			m.awaitPreamble(c)
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			m.closeAll()
			return
		}
		// Retry after other errors, such as running out of file descriptors.
		timer := time.NewTimer(backoff)
		select {
		case <-timer.C:
			backoff = min(2*backoff, acceptBackoffMax)
		case <-m.done:
			timer.Stop()
			return
		}
	}
}

// pendingConn is an accepted connection that is awaiting its preamble.
type pendingConn struct {
	net.Conn
	share *fair.Share[*pendingConn]
}

// awaitPreamble starts reading the preamble of c. At MaxPending, it first closes another connection.
func (m *Mux) awaitPreamble(c net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stats.Accepted++
	if m.closed {
		c.Close()
		return
	}

	from := fair.ClientAt(c.RemoteAddr())
	if m.pending.Total() >= MaxPending {
		m.evictPending()
	}
	pending := &pendingConn{Conn: c}
	pending.share = m.pending.Add(from, pending, 1)
	m.wg.Add(1)
	go m.route(c, pending)
}

// evictPending closes the oldest connection of the host with the most pending connections. If no host has more than a
// member needs, it closes one of the host that has waited longest instead. The caller holds mu.
func (m *Mux) evictPending() {
	oldestFirst, most := m.pending.Largest(fair.Client{})
	if most <= pendingPerMember {
		oldestFirst = m.pending.All()
	}
	for oldest := range oldestFirst {
		m.pending.Remove(oldest.share)
		oldest.Close()
		m.stats.ClosedEvicted++
		return
	}
}

// route exchanges preambles on c, and then queues it for its protocol's listener or closes it.
func (m *Mux) route(c net.Conn, pending *pendingConn) {
	defer m.wg.Done()
	received, err := m.handshake(c)

	m.mu.Lock()
	evicted := !m.pending.Remove(pending.share)
	onReject := m.onReject
	var queued, rejected bool
	switch {
	case evicted || m.closed:
		// The mux closed the connection itself, so the result of the handshake is not counted.
	case err != nil:
		m.countHandshakeError(err)
		rejected = errors.Is(err, ErrForeign) || errors.Is(err, errPeerVersion)
	default:
		queued = m.enqueue(peerConn{Conn: c, proto: received.proto, peer: received.peer})
	}
	m.mu.Unlock()

	if !queued {
		c.Close()
	}
	if rejected {
		// The callback runs without the lock, because it may wait for a goroutine that calls Identity.
		onReject(c.RemoteAddr(), err)
	}
}

// countHandshakeError counts a connection whose handshake failed with err, by cause. The caller holds mu.
func (m *Mux) countHandshakeError(err error) {
	var netErr net.Error
	switch {
	case errors.Is(err, ErrForeign):
		m.stats.ClosedForeign++
	case errors.As(err, &netErr) && netErr.Timeout():
		m.stats.ClosedTimeout++
	default:
		m.stats.ClosedBadPreamble++
	}
}

// enqueue passes c to the listener of its protocol. If there is none or its queue is full, enqueue counts the cause and
// returns false. The caller holds mu.
func (m *Mux) enqueue(c peerConn) bool {
	if !m.hasListener(c.proto) {
		m.stats.ClosedNoListener++
		return false
	}
	if !m.listeners[c.proto].offer(c) {
		m.stats.ClosedQueueFull++
		return false
	}
	return true
}

// hasListener reports whether proto is a known protocol with an open listener. The caller holds mu.
func (m *Mux) hasListener(proto Proto) bool {
	if proto == 0 || proto >= protoEnd {
		return false
	}
	listener := m.listeners[proto]
	return listener != nil && !listener.isClosed()
}

// handshake reads the preamble of an accepted connection and sends the response.
func (m *Mux) handshake(c net.Conn) (preamble, error) {
	if err := c.SetDeadline(time.Now().Add(PreambleTimeout)); err != nil {
		return preamble{}, err
	}
	received, err := readPreamble(c)
	if errors.Is(err, errPeerVersion) {
		// Respond anyway, so that the peer can report both versions.
		sendFinalResponse(c, appendPreamble(nil, statusForeign, ClusterIdentity{}))
	}
	if err != nil {
		return received, err
	}

	openToAgents := received.proto == ProtoGossip || received.proto == ProtoNode
	if IsAgent(c) && !openToAgents {
		sendFinalResponse(c, appendPreamble(nil, statusMembersOnly, ClusterIdentity{}))
		return received, ErrAgentCertificate
	}

	// A peer from another cluster also receives this identity, so that it can report the mismatch.
	self := m.Identity()
	foreignErr := self.Check(received.peer, received.proto)
	status := Proto(statusAccepted)
	if foreignErr != nil {
		status = statusForeign
	}
	if _, err := c.Write(appendPreamble(nil, status, self)); err != nil {
		return received, errors.Join(foreignErr, err)
	}
	if foreignErr != nil {
		return received, foreignErr
	}
	return received, c.SetDeadline(time.Time{})
}

// muxListener is the listener of one protocol.
type muxListener struct {
	addr  net.Addr
	queue chan net.Conn

	mu     sync.Mutex // guards closed and prevents queuing after Close
	closed bool
	done   chan struct{}
}

// offer queues c for Accept. It returns false if the queue is full or the listener is closed.
func (ml *muxListener) offer(c net.Conn) bool {
	ml.mu.Lock()
	defer ml.mu.Unlock()
	if ml.closed {
		return false
	}
	select {
	case ml.queue <- c:
		return true
	default:
		return false
	}
}

func (ml *muxListener) isClosed() bool {
	ml.mu.Lock()
	defer ml.mu.Unlock()
	return ml.closed
}

func (ml *muxListener) Accept() (net.Conn, error) {
	select {
	case c := <-ml.queue:
		return c, nil
	case <-ml.done:
		return nil, fmt.Errorf("transport: accept on %v: %w", ml.addr, net.ErrClosed)
	}
}

// Close closes the listener and its queued connections. The mux and its port stay open.
func (ml *muxListener) Close() error {
	ml.mu.Lock()
	defer ml.mu.Unlock()
	if ml.closed {
		return nil
	}
	ml.closed = true
	close(ml.done)
	for {
		select {
		case c := <-ml.queue:
			c.Close()
		default:
			return nil
		}
	}
}

func (ml *muxListener) Addr() net.Addr { return ml.addr }
