package httpd

import (
	"fmt"
	"iter"
	"sync"
	"time"

	"holdfast/internal/fair"
	"holdfast/internal/invariant"
	"holdfast/node"
)

// clientMemory limits the memory that slow clients can hold. A large request counts from its first byte until it is
// admitted, and a large response counts until the client has read it. Making such a client wait would free nothing. When
// the limit is exceeded, connections of the client that uses the most memory are therefore closed, longest idle first.
type clientMemory struct {
	limit uint64

	mu     sync.Mutex
	total  uint64
	byConn map[*serverConn]*memoryUse
	uses   fair.Shares[*memoryUse] // weighted by each connection's contribution to total
	shared map[*byte]*sharedMemory
	closed uint64 // connections that were closed because total was over the limit
}

// memoryUse is the memory held by one connection. It is either private or shared, such as an event that is sent to many
// watches.
type memoryUse struct {
	conn   *serverConn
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
	return &clientMemory{limit: limit, byConn: map[*serverConn]*memoryUse{}, shared: map[*byte]*sharedMemory{}}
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
	if total != m.total {
		return fmt.Errorf("client memory: counted %d bytes, want %d", m.total, total)
	}
	return nil
}

// set updates the memory accounted to a connection and reports whether the connection is still open. If it is not, its
// pending request must not be executed. For shareable memory, shared points to the last byte; otherwise it is nil. Before
// protectedUntil, other connections of the same client are closed first.
func (m *clientMemory) set(c *serverConn, bytes int, shared *byte, protectedUntil time.Time) (open bool) {
	var closing []*serverConn
	m.mu.Lock()
	if previous := m.byConn[c]; previous != nil {
		m.drop(previous)
	}
	if bytes > 0 && !c.untracked {
		m.add(&memoryUse{conn: c, bytes: uint64(bytes), protectedUntil: protectedUntil}, shared)
	}

	for m.total > m.limit {
		largest, _ := m.uses.Largest(c.owner())
		victim := nextToClose(largest)
		victim.conn.untracked = true
		closing = append(closing, victim.conn)
		m.drop(victim)
		m.closed++
	}
	open = !c.untracked
	invariant.Check(m.verify)
	m.mu.Unlock()

	// Closing a connection acquires m.mu again.
	for _, conn := range closing {
		_ = conn.Close()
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
	if use := m.byConn[c]; use != nil {
		m.drop(use)
	}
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
	m.total += addedBytes
	client := use.conn.client
	client.User = use.conn.user()
	use.share = m.uses.Add(client, use, int(addedBytes))
}

// drop stops counting a connection's memory. Shared memory counts until its last user is dropped. The caller must hold
// m.mu.
func (m *clientMemory) drop(use *memoryUse) {
	m.uses.Remove(use.share)
	delete(m.byConn, use.conn)
	if use.shared == nil {
		m.total -= use.bytes
		return
	}
	use.shared.users--
	if use.shared.users == 0 {
		delete(m.shared, use.shared.last)
		m.total -= use.shared.bytes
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
	return node.Gauge{Now: m.total, Limit: m.limit, Rejected: m.closed}
}
