package httpd

import (
	"context"
	"errors"
	"sync"

	"holdfast/internal/fair"
	"holdfast/node"
)

// ErrStreamEvicted ends a long-running call in favor of a client that has fewer of them.
var ErrStreamEvicted = errors.New("this node has reached its limit on streams, and this client has more than its share")

// openStreams limits the long-running calls, such as watch streams. They are usually idle, so their number never causes a
// connection to be closed. At the limit, a new call is rejected, unless it can replace one of a client that has more.
type openStreams struct {
	limit    int
	memory   *clientMemory
	pressure *pressure

	mu       sync.Mutex
	shares   fair.Shares[*stream]
	rejected uint64 // including the evicted calls
}

// stream is a long-running call.
type stream struct {
	conn   *CallConn
	cancel context.CancelCauseFunc
	share  *fair.Share[*stream] // guarded by openStreams.mu
}

// add reports whether a client may open a stream. The stream must be removed in either case.
func (o *openStreams) add(client fair.Client, s *stream) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.shares.Total() >= o.limit {
		o.rejected++
		o.pressure.record(tooManyStreams)
		victim, lead := o.shares.NewestOfLargest(client)
		// With a lead of one, an eviction would only swap the positions of the two clients.
		if lead <= 1 || client.User == fair.Guests {
			return false
		}
		o.end(victim, ErrStreamEvicted)
	}
	s.share = o.shares.Add(client, s, 1)
	s.conn.streams.Add(1)
	o.memory.reserved.Add(StreamBytes)
	return true
}

func (o *openStreams) remove(s *stream) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.end(s, nil)
}

// end cancels a stream and frees its place. Until its call has returned, the connection counts it as unfinished. The caller
// must hold o.mu.
func (o *openStreams) end(s *stream, cause error) {
	s.cancel(cause)
	if o.shares.Remove(s.share) {
		s.conn.streams.Add(-1)
		o.memory.reserved.Add(-StreamBytes)
	}
}

func (o *openStreams) load() node.Gauge {
	o.mu.Lock()
	defer o.mu.Unlock()
	return node.Gauge{Now: uint64(o.shares.Total()), Limit: uint64(o.limit), Rejected: o.rejected}
}
