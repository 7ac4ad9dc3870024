package replica

import (
	"errors"
	"fmt"
	"slices"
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
	lastSnapshot *fsmSnapshot // used only on raft's goroutine for the state machine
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
	if f.state.dropped.Load() {
		return errors.New("apply: the old data was released for a snapshot that could not be loaded, and a leader has sent entries instead")
	}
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

func hasDeadlines(k *kernel.State) bool {
	_, ok := k.NextDeadline()
	return ok
}
