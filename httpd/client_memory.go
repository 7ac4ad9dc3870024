package httpd

import (
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"
	"holdfast/internal/invariant"
	"holdfast/node"
)

// clientMemory limits the memory that slow clients can hold. A large request counts from its first byte until it is
// admitted, and a large response counts until the client has read it. Making such a client wait would free nothing. Near
// the limit, the new calls of the client that uses the most memory therefore wait or are rejected. Above it, the connections on
// which that client holds the memory are closed, longest idle first.
//
// The data may use whatever idle connections and streams leave of the limit. They have their own limits, and are never
// closed here.
type clientMemory struct {
	limit    atomic.Int64
	reserved atomic.Int64 // the memory of connections and streams
	minRoom  int64        // what remains for data in any case

	mu     sync.Mutex
	total  atomic.Int64 // written with mu held
	byConn map[*serverConn]*memoryUse
	uses   fair.Shares[*memoryUse] // weighted by each connection's contribution to total
	shared map[*byte]*sharedMemory
	closed uint64 // connections that were closed because total was over the limit
}

// memoryUse is the memory held by one connection. It is either private or shared, such as an event that is sent to many
// watches.
type memoryUse struct {
	conn   *serverConn
	client fair.Client
	share  *fair.Share[*memoryUse]
	bytes  uint64
	shared *sharedMemory
	// protectedUntil is the time before which the connection is closed only as a last resort.
	protectedUntil time.Time
}

// sharedMemory is counted once for all its users.
type sharedMemory struct {
	last         *byte // address of the last byte, used as the identity
	bytes, users uint64
}

func newClientMemory(limit uint64) *clientMemory {
	m := &clientMemory{byConn: map[*serverConn]*memoryUse{}, shared: map[*byte]*sharedMemory{}}
	m.limit.Store(int64(limit))
	return m
}

// verify recomputes the total and the reference counts from the connections. The caller must hold m.mu.
func (m *clientMemory) verify() error {
	if len(m.byConn) > invariant.MaxItems {
		return nil
	}
	var total uint64
	users := map[*sharedMemory]uint64{}
	for c, use := range m.byConn {
		switch {
		case c.untracked:
			return fmt.Errorf("client memory: a closed connection holds %d bytes", use.bytes)
		case use.shared == nil:
			total += use.bytes
		default:
			users[use.shared]++
		}
	}
	for _, shared := range m.shared {
		if shared.users == 0 || shared.users != users[shared] {
			return fmt.Errorf("client memory: a shared buffer counts %d users and has %d", shared.users, users[shared])
		}
		total += shared.bytes
	}
	if int64(total) != m.total.Load() {
		return fmt.Errorf("client memory: counted %d bytes, want %d", m.total.Load(), total)
	}
	return nil
}

// room returns the part of the limit that is available for data.
func (m *clientMemory) room() int64 { return max(m.limit.Load()-m.reserved.Load(), m.minRoom) }

// delayPercent and rejectPercent are how full the room must be before the calls of the largest client wait, and before they
// are rejected.
const delayPercent, rejectPercent = 50, 75

// isOverShare reports whether the given percentage of the room is in use, the connection holds some of it, and its client
// holds the most. It takes no lock, for which a light client would queue behind a flood of calls.
func (m *clientMemory) isOverShare(c *serverConn, percent int64) bool {
	return c.holdsMost.Load() && m.isFull(percent)
}

func (m *clientMemory) isFull(percent int64) bool { return 100*m.total.Load() >= percent*m.room() }

// heldBy returns the bytes that are counted for a connection.
func (m *clientMemory) heldBy(c *serverConn) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if use := m.byConn[c]; use != nil {
		return int64(use.bytes)
	}
	return 0
}

// set updates the memory accounted to a connection and reports whether the connection is still open. If it is not, its
// pending request must not be executed. For shareable memory, shared points to the last byte; otherwise it is nil. Before
// protectedUntil, other connections of the same client are closed first.
func (m *clientMemory) set(c *serverConn, bytes int, shared *byte, protectedUntil time.Time) (open bool) {
	client := c.client
	client.User = c.user()
	var closing []*memoryUse
	m.mu.Lock()
	use := m.byConn[c]
	if use != nil && bytes > 0 && use.client == client && use.shared == nil && shared == nil {
		// The backlog of a busy connection changes often, so this case allocates nothing.
		m.total.Add(int64(bytes) - int64(use.bytes))
		m.uses.Update(use.share, bytes)
		use.bytes = uint64(bytes)
		use.protectedUntil = protectedUntil
	} else {
		m.drop(use)
		if bytes > 0 && !c.untracked {
			m.add(&memoryUse{conn: c, client: client, bytes: uint64(bytes), protectedUntil: protectedUntil}, shared)
		}
	}

	for m.total.Load() > m.room() {
		largest, _ := m.uses.Largest(client)
		victim := nextToClose(largest)
		victim.conn.untracked = true
		closing = append(closing, victim)
		m.drop(victim)
		m.closed++
	}
	holdsMost := false
	if bytes > 0 && m.isFull(delayPercent) {
		_, lead := m.uses.Largest(client)
		holdsMost = lead <= 0
	}
	c.holdsMost.Store(holdsMost)
	open = !c.untracked
	invariant.Check(m.verify)
	m.mu.Unlock()

	// Closing a connection acquires m.mu again.
	for _, victim := range closing {
		_ = victim.conn.Close()
		c.server.pressure.record(closedConnections)
		c.server.log.WarnRecurring("low memory for clients",
			fmt.Sprintf("closed a connection of %v that held %d KiB", victim.client, victim.bytes>>10))
	}
	return open
}

// release records that a connection holds no memory anymore.
func (m *clientMemory) release(c *serverConn) {
	m.set(c, 0, nil, time.Time{})
}

// forget removes a closed connection. Later calls to set ignore it.
func (m *clientMemory) forget(c *serverConn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c.untracked = true
	m.drop(m.byConn[c])
	invariant.Check(m.verify)
}

// add starts to count a connection's memory. If shared is not nil, it identifies memory that other connections may use
// too, which counts only for the first of them. The caller must hold m.mu.
func (m *clientMemory) add(use *memoryUse, shared *byte) {
	m.byConn[use.conn] = use
	addedBytes := use.bytes
	if shared != nil {
		use.shared = m.shared[shared]
		if use.shared == nil {
			use.shared = &sharedMemory{last: shared, bytes: use.bytes}
			m.shared[shared] = use.shared
		} else {
			addedBytes = 0
		}
		use.shared.users++
	}
	m.total.Add(int64(addedBytes))
	use.share = m.uses.Add(use.client, use, int(addedBytes))
}

// drop stops counting a connection's memory, unless use is nil. Shared memory counts until its last user is dropped. The
// caller must hold m.mu.
func (m *clientMemory) drop(use *memoryUse) {
	if use == nil {
		return
	}
	m.uses.Remove(use.share)
	delete(m.byConn, use.conn)
	if use.shared == nil {
		m.total.Add(-int64(use.bytes))
		return
	}
	use.shared.users--
	if use.shared.users == 0 {
		delete(m.shared, use.shared.last)
		m.total.Add(-int64(use.shared.bytes))
	}
}

// nextToClose selects the connection to close among uses, which must list each client's connections longest idle first.
//
// A protected connection is only a fallback. So is one of many watches that share an event, which frees no memory.
func nextToClose(uses iter.Seq[*memoryUse]) *memoryUse {
	now := time.Now()
	var fallback *memoryUse
	for use := range uses {
		if !use.protectedUntil.After(now) && !use.isWidelyShared() {
			return use
		}
		if fallback == nil {
			fallback = use
		}
	}
	return fallback
}

// isWidelyShared reports whether so many connections share the memory that this connection's part is negligible.
func (u *memoryUse) isWidelyShared() bool {
	return u.shared != nil && u.shared.bytes/u.shared.users < minTrackedBytes
}

func (m *clientMemory) load() node.Gauge {
	m.mu.Lock()
	defer m.mu.Unlock()
	return node.Gauge{Now: uint64(m.total.Load()), Limit: uint64(m.room()), Rejected: m.closed}
}
