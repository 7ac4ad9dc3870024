package replica

import (
	"container/heap"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
	"holdfast/node/health"
	"holdfast/node/internal/members"
	"holdfast/node/internal/watch"
)

// state guards the kernel. Once raft has started, only its apply goroutine applies entries. Other goroutines either use an
// immutable view without locking, or hold mu to read the kernel.
type state struct {
	mu         sync.Mutex
	kernel     *kernel.State
	cachedView atomic.Pointer[kernel.View]   // view of the current state; created lazily
	access     atomic.Pointer[access.Access] // the kernel's users and roles, readable without creating a view
	logins     atomic.Pointer[access.Logins] // the kernel's logins, readable without creating a view
	now        atomic.Int64                  // the kernel's cluster time
	hashes     hashRing
	broken     error // set by an entry that cannot be applied; nothing is applied after it
	// dropped is set while the kernel lacks its data; see dropData.
	dropped atomic.Bool
	memory  dataMemory
	// trimmed holds the parts of the v3 history that the kernel has released since the last call of publishApplied.
	trimmed []*mvcc.History

	// appliedIndex is the kernel's log index. lastCommandTerm is the term of the last applied entry
	// with commands. Both may be read without the lock.
	appliedIndex, lastCommandTerm atomic.Uint64
	waiters                       applyWaiters
	results                       *resultTable
	v2Hub                         *watch.V2Hub
	v3Hub                         *watch.V3Hub
	stop                          <-chan struct{} // closed when the replica stops
	removed                       chan struct{}   // closed once this member has been removed; see checkMembership

	unsavedCost   atomic.Uint64                         // the cost of the entries applied since this member last took a snapshot
	hasTTLs       atomic.Bool                           // whether any key has a TTL, or a lease exists
	configuration atomic.Pointer[members.Configuration] // last applied configuration; nil after a restore
	restoredIndex atomic.Uint64                         // the applied index after the last restore

	start     time.Time
	changedAt atomic.Int64 // when an entry was last applied, in nanoseconds since start
	// accessConflictAt is when a command of any member last failed because users or roles had changed, or nil.
	accessConflictAt atomic.Pointer[time.Time]
	// requiredLevel is kernel.RequiredLevel. A test replaces it, because no command needs a level yet.
	requiredLevel func(kernel.Command) int
}

func newState(stop <-chan struct{}, limits watch.Limits) *state {
	s := &state{
		kernel:        kernel.New(),
		stop:          stop,
		removed:       make(chan struct{}),
		start:         time.Now(),
		results:       newResultTable(),
		v3Hub:         watch.NewV3Hub(limits),
		requiredLevel: kernel.RequiredLevel,
	}
	s.v2Hub = watch.NewV2Hub(s.kernel, limits)
	s.access.Store(s.kernel.Access())
	s.logins.Store(s.kernel.Logins())
	return s
}

// verify compares the published values with the kernel. Only the apply goroutine may call it, without holding mu.
func (s *state) verify() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.kernel
	view := s.cachedView.Load()
	var stale string
	switch {
	case s.appliedIndex.Load() != uint64(k.AppliedIndex()):
		stale = "applied index"
	case s.broken == nil && s.lastCommandTerm.Load() < k.ClockSession().Term:
		stale = "term"
	case view != nil && view.AppliedIndex != k.AppliedIndex():
		stale = "view"
	case s.access.Load() != k.Access():
		stale = "users and roles"
	case s.logins.Load() != k.Logins():
		stale = "logins"
	case s.now.Load() != int64(k.Now()):
		stale = "cluster time"
	case s.hasTTLs.Load() != hasDeadlines(k):
		stale = "TTL flag"
	case len(s.trimmed) > 0 || s.v3Hub.Revision() < k.V3().Keys.Revision(): // the hub can be ahead after a raft restart
		stale = "v3 history"
	default:
		return nil
	}
	return fmt.Errorf("state: stale %s at index %d", stale, k.AppliedIndex())
}

// view returns the current state. The view is created lazily, so that a write-only workload never triggers
// copy-on-write.
func (s *state) view() *kernel.View {
	if v := s.cachedView.Load(); v != nil {
		return v
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.cachedView.Load()
	if v == nil {
		v = s.kernel.View()
		s.cachedView.Store(v)
	}
	return v
}

// featureLevel returns the applied feature level of the cluster. The caller must not hold mu.
func (s *state) featureLevel() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kernel.ClusterFeatureLevel()
}

// viewWithClock returns the current state with its clock advanced by the time since the last entry. The adjustment is
// capped at one tick, the maximum gap between entries while any key has a TTL. It affects only the TTLs in responses;
// expiry is driven by the log.
func (s *state) viewWithClock(tick time.Duration) *kernel.View {
	view := s.view()
	elapsed := min(s.idleTime(), tick)
	if elapsed <= 0 {
		return view
	}
	advanced := *view
	advanced.Clock.Now += clustertime.Time(elapsed)
	return &advanced
}

// publishApplied makes applied entries visible to readers, and wakes the waiters. term is the term of the last command
// entry, or 0 if there was none. lastCommandTerm is stored last, so that a reader that observes it also gets an
// up-to-date view. publishApplied returns the time since start. The caller must hold mu.
func (s *state) publishApplied(term uint64) (at time.Duration) {
	index := s.kernel.AppliedIndex()
	at = time.Since(s.start)
	s.changedAt.Store(int64(at))
	s.cachedView.Store(nil)
	s.access.Store(s.kernel.Access())
	s.logins.Store(s.kernel.Logins())
	s.now.Store(int64(s.kernel.Now()))
	s.v3Hub.Publish(s.kernel.V3().Keys.History(), s.trimmed...) // after access, which watches check first
	s.trimmed = nil
	s.memory.noteState(s.kernel)
	s.appliedIndex.Store(uint64(index))
	if term != 0 {
		s.lastCommandTerm.Store(term)
	}
	s.waiters.wake(index)
	return at
}

// waitApplied waits until the kernel has applied index.
func (s *state) waitApplied(ctx context.Context, index kernel.LogIndex) error {
	if s.appliedIndex.Load() >= uint64(index) {
		return nil
	}
	waiter := s.waiters.add(index)
	defer s.waiters.remove(waiter)
	// Recheck in case the index was applied before the waiter was added.
	if s.appliedIndex.Load() >= uint64(index) {
		return nil
	}
	select {
	case <-waiter.done:
		return nil
	case <-s.stop:
		return ErrStopped
	case <-s.removed:
		return errStoppedByRemoval
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *state) clockSession() kernel.ClockSession {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kernel.ClockSession()
}

// expiryDue reports whether any key is due to expire, or any history to be freed, at the current cluster time.
func (s *state) expiryDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, ok := s.kernel.NextDeadline()
	return ok && next <= s.kernel.Now() || s.kernel.CompactionDue(0)
}

// compactionDue reports whether another entry would compact the v3 history.
func (s *state) compactionDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kernel.CompactionDue(clustertime.Time(s.idleTime()))
}

// snapshotSize estimates the size of a snapshot of the current state, in bytes.
func (s *state) snapshotSize() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return uint64(s.kernel.EstimateSnapshotSize())
}

// idleTime returns the time since an entry was last applied.
func (s *state) idleTime() time.Duration {
	return time.Since(s.start) - time.Duration(s.changedAt.Load())
}

// keptHashes is the number of recent history hashes retained.
const keptHashes = 4096

// hashRing stores the history hashes of the last keptHashes log indices.
type hashRing struct {
	at   [keptHashes]health.HistoryHash
	last health.HistoryHash
}

func (r *hashRing) put(h health.HistoryHash) {
	r.at[h.Index%keptHashes] = h
	r.last = h
}

func (r *hashRing) get(index kernel.LogIndex) (health.HistoryHash, bool) {
	if index == 0 {
		return r.last, r.last.Index != 0
	}
	h := r.at[index%keptHashes]
	return h, h.Index == index
}

// awaitPublished waits for the entries that are being applied. Afterward the v2 hub has every entry that the caller may
// have seen, because the apply loop publishes them before it releases mu.
func (s *state) awaitPublished() {
	s.mu.Lock()
	defer s.mu.Unlock()
}

// applyWaiters tracks the callers waiting for a log index to be applied.
type applyWaiters struct {
	mu      sync.Mutex
	waiting waiterHeap
}

type applyWaiter struct {
	index kernel.LogIndex
	done  chan struct{}
	at    int // position in the heap, or -1 if removed
}

type waiterHeap []*applyWaiter

func (h waiterHeap) Len() int           { return len(h) }
func (h waiterHeap) Less(i, j int) bool { return h[i].index < h[j].index }
func (h waiterHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at = i
	h[j].at = j
}
func (h *waiterHeap) Push(x any) {
	w := x.(*applyWaiter)
	w.at = len(*h)
	*h = append(*h, w)
}
func (h *waiterHeap) Pop() any {
	old := *h
	w := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	w.at = -1
	return w
}

// wake releases all waiters up to and including index.
func (w *applyWaiters) wake(index kernel.LogIndex) {
	w.mu.Lock()
	for len(w.waiting) > 0 && w.waiting[0].index <= index {
		waiter := heap.Pop(&w.waiting).(*applyWaiter)
		close(waiter.done)
	}
	w.mu.Unlock()
}

func (w *applyWaiters) add(index kernel.LogIndex) *applyWaiter {
	waiter := &applyWaiter{index: index, done: make(chan struct{})}
	w.mu.Lock()
	heap.Push(&w.waiting, waiter)
	w.mu.Unlock()
	return waiter
}

func (w *applyWaiters) remove(waiter *applyWaiter) {
	w.mu.Lock()
	if waiter.at >= 0 {
		heap.Remove(&w.waiting, waiter.at)
	}
	w.mu.Unlock()
}

func (w *applyWaiters) len() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return uint64(len(w.waiting))
}
