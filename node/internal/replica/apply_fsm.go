package replica

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/health"
	"holdfast/node/internal/guard"
	"holdfast/node/internal/members"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// fsm adapts the kernel to raft's state machine interface. It also receives configuration entries, so that the applied
// index reaches the commit index on an idle cluster.
type fsm struct {
	cfg      *Config
	owner    fatalHandler
	raft     *raftHandle
	log      *wal.Log
	state    *state
	gate     *servingGate
	counters *counters
	journal  *members.Journal
	peers    *guard.Peers
	restores *restoreSupervisor
	sessions *sessionManager
	disk     *DiskReserve

	earlyCompactions *earlyCompactions

	// snapshotTurn has an element while a snapshot is being persisted or installed. raft v1.8.0 treats whichever finishes
	// last as its newest snapshot, and would then append to the log at a position that the state has passed.
	snapshotTurn chan struct{}
	installs     int // changed on raft's goroutine for the state machine, during its turn
}

var _ raft.BatchingFSM = (*fsm)(nil)

// appliedEntry is the result of an entry. raft returns it in the leader's future.
type appliedEntry struct {
	results []kernel.Result
	index   kernel.LogIndex
	term    uint64
	changed bool // whether the entry produced events
}

// ApplyBatch applies committed entries and publishes their events in order. An entry that cannot be decoded stops the
// member. No later entry is applied, because a snapshot could make the gap permanent.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	invariant.Check(func() error { return f.verifyCommitted(logs[len(logs)-1]) })
	out := make([]any, len(logs))
	if err := f.log.WaitSynced(lastToSync(logs)); err != nil {
		// The log has reported the failure, and returns the error for all later entries too.
		f.state.mu.Lock()
		defer f.state.mu.Unlock()
		f.state.broken = err
		return out
	}

	if err := f.applyAll(logs, out); err != nil {
		f.owner.fatal(err)
		<-f.state.stop // keep raft from applying any later entry
	}
	return out
}

// lastToSync returns the index up to which the log must be synced before entries are applied, or 0 if they are all routine.
// A follower can learn of a commit before it has synced the entries; see "Applying before the sync" in the package comment.
func lastToSync(logs []*raft.Log) uint64 {
	for _, l := range slices.Backward(logs) {
		if l.Type != raft.LogCommand || !kernel.IsRoutineEntry(l.Data) {
			return l.Index
		}
	}
	return 0
}

// applyAll applies entries and stores their results in out. After an error, no later entry may be applied.
func (f *fsm) applyAll(logs []*raft.Log, out []any) error {
	for next := 0; next < len(logs); {
		consumed, err := f.apply(logs[next:], out[next:])
		if err != nil {
			return err
		}
		next += consumed
	}
	return nil
}

// verifyCommitted checks that a leader has synced an entry before committing it.
func (f *fsm) verifyCommitted(l *raft.Log) error {
	if err := f.log.VerifySynced(l.Index); err != nil && f.raft.isLeader() && f.raft.term() == l.Term {
		return fmt.Errorf("the leader has committed an entry too early: %w", err)
	}
	return nil
}

// apply applies entries and returns how many it consumed. It stops after an archive restore, which terminates all
// watches, and after a change of users or roles, which terminates the watches that lost their permission.
func (f *fsm) apply(logs []*raft.Log, out []any) (int, error) {
	s := f.state
	began := time.Since(s.start)
	var events []*tree.Event
	var broken error
	var term uint64
	var swapped *kernel.Swapped // a restore of the whole store

	s.mu.Lock()
	jobBefore := s.kernel.Job()
	accessBefore := s.kernel.Access()
	lineageBefore := s.kernel.Lineage()
	for i, l := range logs {
		if l.Type == raft.LogConfiguration {
			f.applyConfiguration(l)
		}
		if l.Type != raft.LogCommand {
			s.kernel.Skip(kernel.LogIndex(l.Index))
			continue
		}

		levelBefore := s.kernel.ClusterFeatureLevel()
		done, err := s.kernel.Apply(kernel.LogIndex(l.Index), l.Data)
		if err != nil {
			broken = fmt.Errorf("apply: cannot decode entry %d (term %d): %w", l.Index, l.Term, err)
			s.broken = broken
			break
		}
		// Even after an error, the entry is part of the state, so its events must be published with it.
		if broken = f.adoptCluster(s.kernel); broken != nil {
			s.broken = broken
		}
		if levelBefore < s.kernel.ClusterFeatureLevel() && s.kernel.ClusterVersion() != "" {
			f.cfg.notifyReached(ProbeFeatureLevel)
			f.cfg.Log.Infof("upgrade: the cluster has reached feature level %d, so its members can no longer be rolled back",
				s.kernel.ClusterFeatureLevel())
		}
		term = l.Term
		out[i] = f.recordApplied(l, done)

		if events == nil {
			events = done.Events // avoids a copy if there is only one entry
		} else {
			events = append(events, done.Events...)
		}
		if done.Swapped != nil && done.Swapped.Table == "" {
			swapped = done.Swapped
		}
		if broken != nil {
			break
		}
		if swapped != nil || s.kernel.Access() != accessBefore {
			logs = logs[:i+1]
			break
		}
	}

	ended := s.publishApplied(term)
	switch {
	case swapped != nil:
		s.v2Hub.Reset(s.kernel, eventsBeforeRestore(events, swapped))
	case s.kernel.Lineage() != lineageBefore: // a restored cluster has skipped indices, and has served no watch yet
		s.v2Hub.Reset(s.kernel, nil)
	default:
		s.v2Hub.Publish(s.kernel, events)
	}
	f.counters.observeApply(ended - began)
	deadlines := hasDeadlines(s.kernel)
	if newJob := s.kernel.Job(); newJob != jobBefore {
		f.restores.onJobChanged(newJob)
	}
	s.mu.Unlock()

	s.hasTTLs.Store(deadlines)
	f.gate.noteProgress()
	invariant.Check(s.verify)
	if swapped != nil {
		f.sessions.reopen() // an archive restore ends the clock session
	}
	return len(logs), broken
}

// recordApplied does the bookkeeping for a command entry that the kernel has just applied with the outcome done, and
// returns the entry's result for raft. The caller must hold the state's lock.
func (f *fsm) recordApplied(l *raft.Log, done kernel.EntryResult) *appliedEntry {
	s := f.state
	s.hashes.put(health.HistoryHash{Index: kernel.LogIndex(l.Index), Hash: s.kernel.HistoryHash()})
	entry := &appliedEntry{
		results: done.Results,
		index:   kernel.LogIndex(l.Index),
		term:    l.Term,
		changed: len(done.Events)+len(done.Changes) > 0,
	}
	if slices.ContainsFunc(done.Results, isAccessConflict) {
		s.accessConflictAt.Store(new(time.Now()))
	}
	s.results.record(l.Extensions, entry)
	s.unsavedCost.Add(uint64(done.Cost))
	s.memory.noteEntry(len(l.Data), &done)
	f.counters.countApplied(l.Index, &done, f.raft.isLeader())
	if done.Trimmed != nil {
		s.trimmed = append(s.trimmed, done.Trimmed)
	}
	if done.CompactedEarly && f.gate.serving.Load() { // not while the log is replayed
		f.earlyCompactions.record(f.cfg.Log, s.kernel)
	}
	if done.Swapped != nil {
		event := f.journal.ObserveRestore(l.Index, done.Swapped, f.gate.serving.Load())
		if event.Kind == members.Restored && f.gate.serving.Load() {
			f.cfg.Log.Infof("restore: %v", event)
		}
	}
	if observer := f.cfg.Observer; observer != nil {
		seen := newAppliedState(s.kernel, l.Term, done.Events)
		seen.Swapped = done.Swapped
		seen.Entry = slices.Clone(l.Data) // a replay reuses its buffer
		seen.Results = done.Results
		observer.Applied(seen)
	}
	return entry
}

// applyConfiguration records a committed configuration entry. The caller must hold the state's lock.
func (f *fsm) applyConfiguration(l *raft.Log) {
	servers := raft.DecodeConfiguration(l.Data).Servers
	f.state.configuration.Store(&members.Configuration{Index: l.Index, Servers: servers})
	if o := f.cfg.Observer; o != nil {
		o.Configured(ConfigurationState{Stage: ConfigurationApplied, Index: l.Index, Term: l.Term, Servers: servers})
	}
}

// adoptCluster persists the lineage and the member list after each command entry and snapshot, before anything later is
// applied. An error stops the member.
func (f *fsm) adoptCluster(k *kernel.State) error {
	f.journal.ObserveTable(k.Members(), f.gate.serving.Load())
	if f.cfg.ClearStandalone != nil && !k.Standalone() {
		if err := f.cfg.ClearStandalone(); err != nil {
			return err
		}
	}
	return f.peers.AdoptCluster(k)
}

// eventsBeforeRestore returns the events that precede an archive restore. Events of later commands in the same entry
// must not reach watches that started before the restore.
func eventsBeforeRestore(events []*tree.Event, swapped *kernel.Swapped) []*tree.Event {
	i := slices.IndexFunc(events, func(e *tree.Event) bool { return e.Index > swapped.Index })
	if i < 0 {
		return events
	}
	return events[:i]
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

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
	return &fsmSnapshot{
		Snapshot: s.kernel.Snapshot(),
		bytes:    s.kernel.EstimateSnapshotSize(),
		inMemory: s.memory.newCopy(),
		fsm:      f,
		installs: f.installs,
	}, nil
}

type fsmSnapshot struct {
	*kernel.Snapshot
	bytes    int64 // an estimate
	inMemory stateCopy
	fsm      *fsm
	installs int // fsm.installs when the state was copied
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
	if err := s.fsm.log.WaitSynced(uint64(s.AppliedIndex())); err != nil {
		return fmt.Errorf("persist snapshot: %w", err)
	}
	s.fsm.snapshotTurn <- struct{}{}
	s.hasTurn = true
	if s.installs != s.fsm.installs {
		return errSnapshotSuperseded
	}
	progress := s.fsm.disk.beginSnapshot(s.bytes, s.inMemory)
	if _, err := s.WriteTo(io.MultiWriter(sink, progress)); err != nil {
		return fmt.Errorf("persist snapshot: %w", err)
	}
	return nil // raft closes the sink
}

// Release is called after raft has closed the sink and compacted the log, or has failed.
func (s *fsmSnapshot) Release() {
	s.fsm.disk.endSnapshot()
	if s.hasTurn {
		<-s.fsm.snapshotTurn
	}
}

// Restore installs a snapshot from the leader.
func (f *fsm) Restore(source io.ReadCloser) error {
	hasTurn := false
	takeTurn := func() {
		if !hasTurn {
			f.snapshotTurn <- struct{}{}
			hasTurn = true
		}
	}
	defer func() {
		if hasTurn {
			<-f.snapshotTurn
		}
	}()

	k, err := f.state.loadReplacement(source, func() {
		takeTurn() // a snapshot that is being saved keeps the old data in memory
		f.cfg.notifyReached(ProbeDroppedData)
		f.cfg.Log.Infof("snapshot: rejecting reads until the leader's snapshot is loaded, because it does not fit in memory together with the old data")
	})
	if err != nil {
		err = fmt.Errorf("restore: %w", err)
		if f.state.dropped.Load() {
			f.owner.fatal(fmt.Errorf("load the leader's snapshot in place of the old data: %w", err)) // a restart loads it from the disk
			<-f.state.stop
		}
		return err
	}
	takeTurn()
	f.installs++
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
	s.dropped.Store(false)
	f.gate.wake()
	invariant.Check(s.verify)
	return nil
}

func hasDeadlines(k *kernel.State) bool {
	_, ok := k.NextDeadline()
	return ok
}
