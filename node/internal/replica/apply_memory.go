package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"holdfast/internal/sizing"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/wait"
)

// ErrLowMemory is the cause with which the context of [Replica.HoldState] is canceled.
var ErrLowMemory = errors.New("the member lacks the memory to keep this version of the store; " +
	"retry when there are fewer writes, or give it more memory")

// errDropped is state.broken from dropData until the snapshot has been loaded.
var errDropped = fmt.Errorf("%w: it is installing a snapshot", ErrNotReady)

// dataMemory keeps the state and its copies within the member's memory. A store up to the base size always has room for a
// whole second copy, so none of this affects it; see package sizing. Its methods are safe for concurrent use.
type dataMemory struct {
	limit    int64            // for the state and all copies together
	onResize func(size int64) // see Options.OnResize; may be nil

	bytes         atomic.Int64 // kernel.State.DataBytes of the applied state
	written       atomic.Int64 // an upper bound of the memory that entries and snapshots have ever added
	defragmenting atomic.Bool

	mu   sync.Mutex
	held []*heldState
}

func (m *dataMemory) configure(cfg *Config) {
	m.limit = int64(sizing.Data(cfg.BaseBytes))
	m.onResize = cfg.OnResize
}

// free returns the memory that the applied state leaves for copies. It may be negative.
func (m *dataMemory) free() int64 {
	if m.limit == 0 {
		return math.MaxInt64
	}
	return m.limit - m.bytes.Load()
}

// fitsSecondCopy reports whether a copy of the state fits, however much is written while it exists.
func (m *dataMemory) fitsSecondCopy() bool { return m.bytes.Load() <= m.free() }

// noteEntry records that an entry of the given length has been applied.
func (m *dataMemory) noteEntry(length int, done *kernel.EntryResult) {
	m.written.Add(int64(length + mvcc.OverheadBytes*(len(done.Events)+len(done.Changes))))
}

// noteState records the size of the applied state.
func (m *dataMemory) noteState(k *kernel.State) {
	m.bytes.Store(k.DataBytes())
	if m.onResize != nil {
		usage := k.Usage()
		m.onResize(max(usage.Size, usage.Staged))
	}
}

// stateCopy is a copy of the state, which shares the memory that later entries have not replaced.
type stateCopy struct {
	memory         *dataMemory
	bytes, written int64 // the values of memory when the copy was made
}

func (m *dataMemory) newCopy() stateCopy {
	return stateCopy{memory: m, bytes: m.bytes.Load(), written: m.written.Load()}
}

// extraBytes returns an upper bound of the memory that the copy needs in addition to the applied state.
func (c stateCopy) extraBytes() int64 {
	both := c.bytes + c.memory.written.Load() - c.written
	return max(min(both-c.memory.bytes.Load(), c.bytes), 0)
}

func (c stateCopy) fits() bool { return c.extraBytes() <= max(c.memory.free(), 0) }

// heldState is a copy whose user can be told to give it up.
type heldState struct {
	stateCopy
	cancel context.CancelCauseFunc
}

func (m *dataMemory) isHeld() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.held) > 0
}

// cancelHeld cancels the users of the copies that match, and reports whether there were any.
func (m *dataMemory) cancelHeld(matches func(stateCopy) bool) (canceled bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = slices.DeleteFunc(m.held, func(h *heldState) bool {
		if !matches(h.stateCopy) {
			return false
		}
		h.cancel(ErrLowMemory)
		canceled = true
		return true
	})
	return canceled
}

// HoldState registers that the caller will keep a copy of the current state for a long time, such as for a download. The
// context is canceled with [ErrLowMemory] or ErrNotReady if the caller must give up the copy. The caller must call release.
func (r *Replica) HoldState(ctx context.Context) (_ context.Context, release func()) {
	m := &r.state.memory
	ctx, cancel := context.WithCancelCause(ctx)
	held := &heldState{stateCopy: m.newCopy(), cancel: cancel}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = append(m.held, held)
	if r.state.dropped.Load() { // the caller may have obtained its copy just before that
		cancel(errDropped)
	}
	return ctx, func() {
		cancel(nil)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.held = slices.DeleteFunc(m.held, func(h *heldState) bool { return h == held })
	}
}

// ShedCopies is for a process that has exceeded its memory limit by excess bytes. It cancels the users of [Replica.HoldState]
// whose copies do not fit and may account for the excess, or delay [Replica.Defragment], and reports whether there were any.
//
// The estimate alone cancels nothing. It is far too high if the same few keys are overwritten.
func (r *Replica) ShedCopies(excess int64) bool {
	m := &r.state.memory
	shed := m.cancelHeld(func(c stateCopy) bool { return m.defragmenting.Load() || !c.fits() && c.extraBytes() >= excess })
	if shed {
		r.cfg.Log.WarnRecurring("low memory", "aborted a large response or a backup, which kept old versions of the keys in memory")
	}
	return shed
}

const (
	// relocationBytes is how much [Replica.Defragment] copies while it blocks the state machine.
	relocationBytes = 1 << 20
	// relocationRounds is the number of parts into which it divides the store. About one part remains as holes.
	relocationRounds = 8
)

// Defragment moves the keys to new memory, so that the sparse pages of the heap become free; see [kernel.State.Relocate]. It
// calls collect between rounds, which must run the garbage collector. Requests are served meanwhile. It pauses while there is
// a copy of the state, which would keep the old memory in use, and returns false if the member stops. Calls must not be
// concurrent.
func (r *Replica) Defragment(collect func()) (finished bool) {
	s := r.state
	s.memory.defragmenting.Store(true)
	defer s.memory.defragmenting.Store(false)
	stepsPerRound := r.Usage().Size/relocationRounds/relocationBytes + 1
	var progress kernel.Relocation
	for steps := int64(1); r.awaitNoCopy(); steps++ {
		s.mu.Lock()
		more := s.kernel.Relocate(&progress, relocationBytes)
		s.cachedView.Store(nil)
		s.mu.Unlock()
		s.memory.written.Add(relocationBytes)
		if !more || steps%stepsPerRound == 0 {
			collect()
		}
		if !more {
			return true
		}
		runtime.Gosched() // lets a waiting goroutine take the lock
	}
	return false
}

// awaitNoCopy waits until no long-lived copy of the state exists. It returns false if the member stops.
func (r *Replica) awaitNoCopy() bool {
	for r.state.memory.isHeld() || r.disk.saving.Load() != nil || r.stores.stateReaders.Load() > 0 {
		if !wait.Sleep(r.ctx, r.cfg.Tick) {
			return false
		}
	}
	return r.ctx.Err() == nil
}

// loadReplacement loads a snapshot that will replace the applied state. If both do not fit in memory, it calls beforeDrop and
// drops the data of the applied state. The member then cannot apply entries until a snapshot is loaded.
func (s *state) loadReplacement(source io.Reader, beforeDrop func()) (*kernel.State, error) {
	return loadSnapshotWithin(source, s.memory.free(), func() {
		if s.appliedIndex.Load() == 0 {
			return // there is nothing to drop
		}
		beforeDrop()
		s.dropData()
	})
}

// dropData releases the keys of the applied state, and stops their use until the state is replaced.
func (s *state) dropData() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropped.Store(true)
	if s.broken == nil {
		s.broken = errDropped
	}
	s.kernel.DropData()
	s.cachedView.Store(nil)
	s.v3Hub.Suspend()
	s.memory.cancelHeld(func(stateCopy) bool { return true })
}
