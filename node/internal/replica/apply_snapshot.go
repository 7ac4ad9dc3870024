package replica

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"holdfast/internal/invariant"
	"holdfast/kernel"

	"github.com/hashicorp/raft"
)

// Snapshot copies the state in O(1). raft persists the copy while further entries are applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	s := f.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return nil, s.broken
	}
	if s.kernel.Restoring().ID != "" {
		f.cfg.notifyReached(ProbeSnapshotDuringRestore)
	}
	f.lastSnapshot = &fsmSnapshot{
		index:    s.kernel.AppliedIndex(),
		bytes:    s.kernel.EstimateSnapshotSize(),
		inMemory: s.memory.newCopy(),
		fsm:      f,
	}
	f.lastSnapshot.state.Store(s.kernel.Snapshot())
	return f.lastSnapshot, nil
}

// fsmSnapshot is a copy of the state that raft is about to persist. raft has at most one at a time.
type fsmSnapshot struct {
	state    atomic.Pointer[kernel.Snapshot] // nil once it is superseded or released
	index    kernel.LogIndex
	bytes    int64 // an estimate
	inMemory stateCopy
	fsm      *fsm
	hasTurn  bool
}

var errSnapshotSuperseded = errors.New("a newer snapshot has been received from the leader")

// isSuperseded reports whether raft failed a snapshot with errSnapshotSuperseded. raft does not wrap the error, so
// errors.Is cannot match it.
func isSuperseded(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), errSnapshotSuperseded.Error())
}

// Persist implements raft.FSMSnapshot. It first waits until the log has synced all entries that the snapshot covers.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.fsm.log.WaitSynced(uint64(s.index)); err != nil {
		return fmt.Errorf("persist snapshot: %w", err)
	}
	s.fsm.snapshotTurn <- struct{}{}
	s.hasTurn = true
	state := s.state.Load()
	if state == nil {
		return errSnapshotSuperseded
	}
	progress := s.fsm.disk.beginSnapshot(s.bytes, s.inMemory)
	if _, err := state.WriteTo(io.MultiWriter(sink, progress)); err != nil {
		return fmt.Errorf("persist snapshot: %w", err)
	}
	return nil // raft closes the sink
}

// Release is called after raft has closed the sink and compacted the log, or has failed.
func (s *fsmSnapshot) Release() {
	s.state.Store(nil)
	s.fsm.disk.endSnapshot()
	if s.hasTurn {
		<-s.fsm.snapshotTurn
	}
}

// Restore installs a snapshot from the leader. If that fails, the leader sends another one.
func (f *fsm) Restore(source io.ReadCloser) error {
	hasTurn := false
	// supersede waits for a snapshot that is being persisted, and releases one that has not started. Either keeps the old
	// data in memory.
	supersede := func() {
		if !hasTurn {
			f.snapshotTurn <- struct{}{}
			hasTurn = true
		}
		if f.lastSnapshot != nil {
			f.lastSnapshot.state.Store(nil)
		}
	}
	defer func() {
		if hasTurn {
			<-f.snapshotTurn
		}
	}()

	k, err := f.state.loadReplacement(source, func() {
		supersede()
		f.cfg.notifyReached(ProbeDroppedData)
		f.cfg.Log.Infof("snapshot: rejecting requests until the leader's snapshot is loaded, because it does not fit in memory together with the old data")
	})
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	supersede()
	if err := f.replace(k); err != nil {
		return err
	}
	f.counters.snapshotsInstalled.Add(1)
	return nil
}

// replace replaces the state with that of a snapshot. Existing v2 watchers would miss events, so they are terminated
// without an error, and their clients resume from the snapshot's event history.
func (f *fsm) replace(k *kernel.State) error {
	if err := f.adoptCluster(k); err != nil {
		f.owner.fatal(err)
		return fmt.Errorf("restore: %w", err)
	}
	s := f.state
	s.mu.Lock()
	s.kernel = k
	s.dropped.Store(false) // before the readers that wait for this state are woken
	if errors.Is(s.broken, errDropped) {
		s.broken = nil
	}
	s.memory.written.Add(k.DataBytes())
	s.restoredIndex.Store(uint64(k.AppliedIndex()))
	s.configuration.Store(nil) // loaded lazily from the snapshot
	// The snapshot does not record the term of its last entry. The clock session's term is a lower bound.
	s.publishApplied(k.ClockSession().Term)
	s.v2Hub.Reset(k, nil)
	deadlines := hasDeadlines(k)
	if o := f.cfg.Observer; o != nil {
		seen := newAppliedState(k, k.ClockSession().Term, nil)
		seen.Restored = true
		o.Applied(seen)
	}
	f.restores.onJobChanged(k.Job())
	s.mu.Unlock()
	s.hasTTLs.Store(deadlines)
	f.gate.wake()
	invariant.Check(s.verify)
	return nil
}
