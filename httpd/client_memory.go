package httpd

import (
	"iter"
	"sync"
	"time"

	"holdfast/node"
	"holdfast/transport/fair"
)

// clientMemory limits the memory that slow clients occupy: a large request from its first bytes until
// it is answered, a large response until the client has read it. Over the limit it closes
// connections of the client that occupies the most, the longest idle first. So no client can keep
// others from being served.
//
// A connection whose request is being carried out stays open: closing it would free nothing, and the
// client could not know whether its change was made. If the largest client has only such requests,
// the others may exceed the limit by a quarter. Beyond that any connection that was about to send more
// is closed.
type clientMemory struct {
	limit uint64

	mu     sync.Mutex
	total  uint64
	byConn map[*serverConn]*memoryUse
	uses   fair.Shares[*memoryUse] // weighted by what each added to total
	shared map[*byte]*sharedMemory
	closed uint64 // connections that were closed because total was over the limit
}

// memoryUse is what one connection occupies: bytes of its own, or memory that it shares with others,
// such as an event that is sent to many watches.
type memoryUse struct {
	conn   *serverConn
	share  *fair.Share[*memoryUse]
	bytes  uint64
	shared *sharedMemory
	keep   time.Time // the connection is not closed before
}

// sharedMemory is counted once for all its users.
type sharedMemory struct {
	last         *byte // its last byte, which identifies it
	bytes, users uint64
}

func newClientMemory(limit uint64) *clientMemory {
	return &clientMemory{limit: limit, byConn: map[*serverConn]*memoryUse{}, shared: map[*byte]*sharedMemory{}}
}

// set replaces what is counted for a connection. If the memory can be shared with other connections,
// shared is its last byte, otherwise nil. The connection is not closed before keep. The result reports
// whether it is open: once set has closed it, nothing that it sent may be carried out.
func (m *clientMemory) set(c *serverConn, bytes int, shared *byte, keep time.Time) (open bool) {
	var closing []*serverConn
	m.mu.Lock()
	if e := m.byConn[c]; e != nil {
		m.drop(e)
	}
	if bytes > 0 && !c.untracked {
		m.add(&memoryUse{conn: c, bytes: uint64(bytes), keep: keep}, shared)
	}
	for m.total > m.limit {
		largest, _ := m.uses.Largest(c.client)
		e := longestIdle(largest)
		if e == nil && m.total > m.limit+m.limit/4 {
			e = longestIdle(m.uses.All())
		}
		if e == nil {
			break
		}
		idle := e.conn
		idle.untracked = true
		closing = append(closing, idle)
		m.drop(e)
		m.closed++
	}
	open = !c.untracked
	m.mu.Unlock()
	for _, c := range closing {
		_ = c.Close()
	}
	return open
}

// forget drops a closed connection. Later calls of set do not count it any more.
func (m *clientMemory) forget(c *serverConn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c.untracked = true
	if e := m.byConn[c]; e != nil {
		m.drop(e)
	}
}

func (m *clientMemory) add(use *memoryUse, shared *byte) {
	m.byConn[use.conn] = use
	before := m.total
	defer func() { use.share = m.uses.Add(use.conn.client, use, int(m.total-before)) }()
	if shared == nil {
		m.total += use.bytes
		return
	}
	if use.shared = m.shared[shared]; use.shared == nil {
		use.shared = &sharedMemory{last: shared, bytes: use.bytes}
		m.shared[shared] = use.shared
		m.total += use.bytes
	}
	use.shared.users++
}

func (m *clientMemory) drop(use *memoryUse) {
	m.uses.Remove(use.share)
	delete(m.byConn, use.conn)
	if use.shared == nil {
		m.total -= use.bytes
	} else if use.shared.users--; use.shared.users == 0 {
		delete(m.shared, use.shared.last)
		m.total -= use.shared.bytes
	}
}

// longestIdle finds the connection to close next. Closing one of many watches that share an event
// frees nothing, so connections with a small part of shared memory are skipped if there are others.
// The result is nil if all have to be kept.
func longestIdle(uses iter.Seq[*memoryUse]) (first *memoryUse) {
	now := time.Now()
	for use := range uses {
		switch {
		case use.keep.After(now):
		case use.shared == nil || use.shared.bytes/use.shared.users >= minTrackedBytes:
			return use
		case first == nil:
			first = use
		}
	}
	return first
}

func (m *clientMemory) load() node.Gauge {
	m.mu.Lock()
	defer m.mu.Unlock()
	return node.Gauge{Now: m.total, Limit: m.limit, Refused: m.closed}
}
