package httpd

import (
	"sync"

	"holdfast/internal/fair"
	"holdfast/node"
)

// urgentStreamsDivisor is the inverse of the part of the limit on streams that is reserved for urgent calls.
const urgentStreamsDivisor = 16

// openStreams limits the long-running calls, such as watch streams. It only rejects new ones, and never ends a call or
// closes a connection: the clients behind a proxy cannot be verified, so one of them could have another one evicted.
type openStreams struct {
	memory   *clientMemory
	pressure *pressure

	mu    sync.Mutex
	limit int
	// urgent is for the keepalives that common has rejected, so that watches cannot make leases expire.
	common, urgent *fair.Pool
	open, guests   int // the streams of all clients, and of fair.Guests
	rejected       uint64
}

func newOpenStreams(limit int, memory *clientMemory, p *pressure) *openStreams {
	o := &openStreams{memory: memory, pressure: p, common: fair.NewPool(0), urgent: fair.NewPool(0)}
	o.resize(limit)
	return o
}

// resize changes the limit for new streams.
func (o *openStreams) resize(limit int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	urgent := limit / urgentStreamsDivisor
	o.limit = limit
	o.common.Resize(limit - urgent)
	o.urgent.Resize(urgent)
}

// add counts a new stream, and returns the pool to pass to remove. It returns nil if the stream must be rejected.
func (o *openStreams) add(client fair.Client, isUrgent bool) (pool *fair.Pool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	isGuest := client.User == fair.Guests
	leavesRoomForUsers := !isGuest || o.guests < o.limit/4
	switch {
	case leavesRoomForUsers && o.common.TryAcquire(client, 1):
		pool = o.common
	case isUrgent && !isGuest && o.urgent.TryAcquire(client, 1):
		pool = o.urgent
	default:
		o.rejected++
		o.pressure.record(tooManyStreams)
		return nil
	}
	o.count(client, +1)
	return pool
}

func (o *openStreams) remove(client fair.Client, pool *fair.Pool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	pool.Release(client, 1)
	o.count(client, -1)
}

// count changes the number of a client's streams. The caller must hold o.mu.
func (o *openStreams) count(client fair.Client, change int) {
	o.open += change
	if client.User == fair.Guests {
		o.guests += change
	}
	o.memory.reserved.Add(int64(change) * StreamBytes)
}

func (o *openStreams) load() node.Gauge {
	o.mu.Lock()
	defer o.mu.Unlock()
	return node.Gauge{Now: uint64(o.open), Limit: uint64(o.limit), Rejected: o.rejected}
}
