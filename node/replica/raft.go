package replica

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
)

// bootstrap writes the first configuration if the disk is empty. raft stores term 1 before the
// entry. If an earlier start was interrupted between the two, bootstrap completes it.
func (r *Replica) bootstrap() error {
	if len(r.cfg.Voters) == 0 {
		return nil
	}
	var first raft.Configuration
	for _, p := range r.cfg.Voters {
		first.Servers = append(first.Servers, raft.Server{ID: serverID(p.ID), Address: raft.ServerAddress(p.Addr)})
	}
	exists, err := raft.HasExistingState(r.log, r.stable, r.snapshots)
	if err != nil {
		return fmt.Errorf("bootstrap: check for existing state: %w", err)
	}
	if !exists {
		err = raft.BootstrapCluster(r.raftConfig(nil), r.log, r.stable, r.snapshots, r.transport.Raft(), first)
	} else if r.bootstrapInterrupted() {
		err = r.log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(first)})
	}
	if err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// bootstrapInterrupted reports whether the disk contains term 1 and nothing else: no entry, no
// snapshot, no vote.
func (r *Replica) bootstrapInterrupted() bool {
	end, err := r.log.LastIndex()
	term, termErr := r.stable.GetUint64([]byte("CurrentTerm"))
	_, voteErr := r.stable.GetUint64([]byte("LastVoteTerm"))
	return err == nil && termErr == nil && voteErr != nil && end == 0 && term == 1 && r.newestSnapshotIndex() == 0
}

func (r *Replica) raftConfig(notify chan bool) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = serverID(r.cfg.ID)
	c.HeartbeatTimeout = r.cfg.ElectionTimeout
	c.ElectionTimeout = r.cfg.ElectionTimeout
	c.LeaderLeaseTimeout = r.cfg.ElectionTimeout * 9 / 10
	// An idle follower gets an AppendEntries request after one to two of these. They serve as
	// heartbeats: package raftrpc suppresses raft's own, which go out every tenth to fifth of
	// the timeout above.
	c.CommitTimeout = r.cfg.HeartbeatInterval / 2
	// Entries are batches of up to a MiB: sixteen of them fill a message.
	c.MaxAppendEntries = 16
	// takeSnapshots decides when to take snapshots, by bytes.
	c.SnapshotThreshold = math.MaxUint64
	c.SnapshotInterval = 24 * time.Hour
	c.NoLegacyTelemetry = true
	c.ShutdownOnRemove = false
	c.Logger = r.raftLog
	if notify != nil {
		c.NotifyCh = notify
	}
	return c
}

// raftInstance is a running raft. restartRaftIfStuck replaces it by another one on the same log,
// stable store and snapshots.
type raftInstance struct {
	*raft.Raft
	stopping chan struct{} // closed before raft is shut down
	stopped  chan struct{} // closed when it has stopped
}

// shutDown stops raft. await then returns ErrRaftShutdown for futures that raft never completes.
func (rf *raftInstance) shutDown() error {
	close(rf.stopping)
	err := rf.Shutdown().Error()
	close(rf.stopped)
	return err
}

// isStopped reports whether shutDown was called. On Close this is the case if a restart of raft was
// interrupted.
func (rf *raftInstance) isStopped() bool {
	select {
	case <-rf.stopping:
		return true
	default:
		return false
	}
}

// await waits for a future. If raft stops between committing an entry and applying it, it forgets
// the entry's future. Then await returns ErrRaftShutdown, and the outcome is unknown.
func (rf *raftInstance) await(f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }() // blocks for ever only if raft has forgotten the future
	select {
	case err := <-done:
		return err
	case <-rf.stopped:
	}
	select {
	case err := <-done:
		return err
	default:
		return raft.ErrRaftShutdown
	}
}

// startRaft starts a raft instance on the stores, and the goroutines that track its leader and its
// own leadership.
func (r *Replica) startRaft() error {
	// raft's main loop blocks until somebody reads a change of leadership. runLeadership does
	// nothing else.
	notify := make(chan bool, 8)
	var started atomic.Pointer[raft.Raft] // NewRaft sets the term, too, before it returns
	stable := stableStore{r.stable, r.fatal, r.cfg.Observer, r.stable.Interrupted(), started.Load}
	if err := stable.readBack(); err != nil {
		return err
	}
	// NewRaft restores the newest snapshot, if there is one.
	own := new(atomic.Bool)
	own.Store(r.newestSnapshotIndex() > 0)
	created, err := raft.NewRaft(r.raftConfig(notify), fsm{r, own}, r.logStore(started.Load), stable, r.snapshots, r.transport.Raft())
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	rf := &raftInstance{Raft: created, stopping: make(chan struct{}), stopped: make(chan struct{})}
	seen := make(chan raft.Observation, 16)
	rf.RegisterObserver(raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		switch seen := o.Data.(type) {
		case raft.LeaderObservation:
			return true
		case raft.RaftState, raft.PeerObservation:
			r.transport.Recheck() // on raft's own goroutine no change is missed
		case raft.ResumedHeartbeatObservation:
			r.answersAgain(o.Raft, seen.PeerID)
		}
		return false
	}))
	started.Store(rf.Raft)
	r.observeRole(rf.Raft)
	r.raft.Store(rf)
	r.leaderInfo.wg.Add(2)
	go r.runLeadership(rf, notify)
	go r.trackLeader(rf, seen)
	if r.cfg.Mux.Identity().Lineage != (kernel.Lineage{}) { // peers that have one refuse a member without
		r.transport.AnnounceStart(r.knownPeers(rf))
	}
	if err := r.electSoleVoter(rf.Raft); err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), rf.shutDown())
	}
	return nil
}

// knownPeers returns the servers of the configuration. A new member has none yet, and knows only addresses.
func (r *Replica) knownPeers(rf *raftInstance) []raft.Server {
	servers := rf.GetConfiguration().Configuration().Servers
	if len(servers) == 0 {
		for _, addr := range r.cfg.Peers {
			servers = append(servers, raft.Server{Address: raft.ServerAddress(addr)})
		}
	}
	return servers
}

// commitIndex returns raft's commit index.
func (r *Replica) commitIndex() uint64 {
	if rf := r.currentRaft(); rf != nil {
		return rf.CommitIndex()
	}
	return 0 // raft is being started
}

// contradiction is why the log refuses what a leader sends, and since when.
type contradiction struct {
	error
	since time.Time
}

// logConflict notes that the log refuses to delete committed entries for a leader or, with nil,
// that it accepts a leader's entries again. Until then this member does not serve clients: its
// leader belongs to another cluster, or has lost entries. The member does not stop, or any foreign
// member could stop it.
func (r *Replica) logConflict(err error) {
	if err == nil {
		if r.conflict.Load() != nil {
			r.conflict.Store(nil)
		}
		return
	}
	err = fmt.Errorf("%w; nothing was deleted; stop the leader, which may be running from an old copy of its data directory; see docs/troubleshooting.md", err)
	since := time.Now()
	if before := r.conflict.Load(); before != nil {
		since = before.since
	}
	r.conflict.Store(&contradiction{err, since})
	r.serving.Store(false)
	r.cfg.Log.Fault("not ready", err)
}

// replicates reports whether this member is the leader of term, and the peer at addr belongs to its
// cluster. Then raft replicates the log to the peer.
func (r *Replica) replicates(term uint64, peer raft.ServerID, addr raft.ServerAddress) bool {
	rf := r.currentRaft()
	if rf == nil || rf.State() != raft.Leader || rf.CurrentTerm() != term {
		return false
	}
	return slices.ContainsFunc(rf.GetConfiguration().Configuration().Servers, func(s raft.Server) bool {
		return s.ID == peer && s.Address == addr
	})
}

// electSoleVoter makes a sole voter stand for election at once, since there can be no other leader.
// raft checks its heartbeat timer when the timeout is reduced.
func (r *Replica) electSoleVoter(rf *raft.Raft) error {
	voters := votersOf(rf.GetConfiguration().Configuration())
	if len(voters) != 1 || voters[0].ID != serverID(r.cfg.ID) {
		return nil
	}
	rc := rf.ReloadableConfig()
	rc.HeartbeatTimeout = r.cfg.ElectionTimeout * 19 / 20
	return rf.ReloadConfig(rc)
}
