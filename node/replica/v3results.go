package replica

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"holdfast/kernel"
)

// v3Results passes the results of forwarded v3 commands from the apply loop to their proposers. These results can be
// too large for the leader to send, and this member computes them anyway.
type v3Results struct {
	lastID atomic.Uint64

	mu      sync.Mutex
	awaited map[uint64]*kernel.V3Result // by request ID; nil until the command is applied
}

// newV3Results returns an empty v3Results. Request IDs start at a random number to avoid collisions with other members
// and earlier processes.
func newV3Results() *v3Results {
	r := &v3Results{awaited: map[uint64]*kernel.V3Result{}}
	r.lastID.Store(rand.Uint64())
	return r
}

// await registers a request ID, so that its result is retained until take is called. It does not block.
func (r *v3Results) await(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.awaited[id] = nil
}

// take stops waiting for a result and returns it, or nil if this member has not applied the command.
func (r *v3Results) take(id uint64) *kernel.V3Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	result := r.awaited[id]
	delete(r.awaited, id)
	return result
}

// applied records the awaited results of an entry. It must be called before the entry's index is published.
func (r *v3Results) applied(results []kernel.Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := 0; i < len(results) && len(r.awaited) > 0; i++ {
		if result := results[i].V3; result != nil {
			if _, ok := r.awaited[result.RequestID]; ok {
				r.awaited[result.RequestID] = result
			}
		}
	}
}
