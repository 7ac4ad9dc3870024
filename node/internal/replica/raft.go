package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
	"holdfast/transport/peer"

	"github.com/hashicorp/raft"
)

// bootstrap writes the initial configuration if there is no existing state. raft stores term 1 before the entry, so
// bootstrap also completes an attempt that was interrupted between the two writes.
func (r *Replica) bootstrap() error {
	if len(r.cfg.Voters) == 0 {
		return nil
	}
	initial := configurationOf(r.cfg.Voters)
	stores := r.stores
	exists, err := raft.HasExistingState(stores.log, stores.stable, stores.snapshots)
	if err != nil {
		return fmt.Errorf("bootstrap: check for existing state: %w", err)
	}
	if !exists {
		config := r.raftConfig(nil)
		err = raft.BootstrapCluster(config, stores.log, stores.stable, stores.snapshots, r.transport.Raft(), initial)
	} else if stores.bootstrapInterrupted() {
		err = stores.log.StoreLog(&raft.Log{
			Index: 1,
			Term:  1,
			Type:  raft.LogConfiguration,
			Data:  raft.EncodeConfiguration(initial),
		})
	}
	if err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// configurationOf returns the raft configuration that consists of voters.
func configurationOf(voters []members.Peer) (c raft.Configuration) {
	for _, p := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: members.ServerID(p.ID), Address: raft.ServerAddress(p.Addr)})
	}
	return c
}

// raftConfig returns the configuration for a new raft instance. If notify is not nil, raft reports on it when this
// member gains or loses leadership.
func (r *Replica) raftConfig(notify chan bool) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = members.ServerID(r.cfg.ID)
	// These timeouts apply only until the first call of raftInstance.updateTimeouts.
	c.HeartbeatTimeout = r.cfg.ElectionTimeout
	c.ElectionTimeout = r.cfg.ElectionTimeout
	c.LeaderLeaseTimeout = r.cfg.ElectionTimeout
	// An idle follower receives an AppendEntries request every one to two commit timeouts. These act as heartbeats,
	// because package raftrpc suppresses raft's own (sent every 10 to 20% of HeartbeatTimeout).
	c.CommitTimeout = r.cfg.HeartbeatInterval * 2 / 3
	// raft reads this many entries of up to 1 MiB for each request, even if only the first is sent, so they must fit in
	// the log's cache. The transport reads the following ones itself.
	c.MaxAppendEntries = max(16>>r.cfg.bufferShift(), 1)
	// Disable raft's own snapshot trigger in favor of the snapshotter.
	c.SnapshotThreshold = math.MaxUint64
	c.SnapshotInterval = 24 * time.Hour
	c.NoSnapshotRestoreOnStart = true // stores.reconcile has loaded it
	c.NoLegacyTelemetry = true
	c.ShutdownOnRemove = false
	c.Logger = r.raftLogger
	if notify != nil {
		c.NotifyCh = notify
	}
	return c
}

// startRaft starts a raft instance on the stores, and the goroutines that track its leader and its
// own leadership.
func (r *Replica) startRaft() error {
	// raft reports each change of leadership on notify, and blocks if the buffer is full.
	notify := make(chan bool, 8)
	var started atomic.Pointer[raft.Raft] // nil while NewRaft runs, which also writes the term
	stable := stableStore{
		Stable:   r.stores.stable,
		owner:    r,
		timing:   r.timing,
		observer: r.cfg.Observer,
		torn:     r.stores.stable.Interrupted(),
		raft:     &started,
	}
	if err := stable.initTerm(); err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	if err := stable.readBack(); err != nil {
		return err
	}

	machine := r.newFSM()
	if loaded := r.stores.takeLoaded(); loaded != nil {
		if err := machine.replace(loaded); err != nil {
			return err
		}
	}
	if err := machine.replayCommitted(); err != nil {
		return fmt.Errorf("replay the log: %w", err)
	}

	log := r.newLogStore(&started)
	snapshots := snapshotStore{
		SnapshotStore: r.stores.snapshots,
		cfg:           &r.cfg,
		stores:        r.stores,
		offersState:   func() bool { return started.Load() == nil || r.offersState() },
	}
	created, err := raft.NewRaft(r.raftConfig(notify), machine, log, stable, snapshots, r.transport.Raft())
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	rf, err := newRaftInstance(created, &r.cfg, r.timing)
	if err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), created.Shutdown().Error())
	}

	// Make the instance available to the other components, and start the goroutines that follow it.
	leaderChanges := r.observeRaft(rf)
	started.Store(rf.Raft)
	observeRole(rf.Raft, r.cfg.Observer)
	r.raft.Store(rf)
	r.gate.noteProgress()
	rf.updateTimeouts()
	r.raftTasks.Go(func() { r.sessions.run(rf, notify) })
	r.raftTasks.Go(func() { r.leader.track(rf, leaderChanges) })
	if err := r.electSoleVoter(rf); err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), rf.shutDown())
	}
	return nil
}

// observeRaft keeps the timeouts and the logger informed of changes in a raft instance. It returns a
// channel that receives the changes of leader.
func (r *Replica) observeRaft(rf *raftInstance) <-chan raft.Observation {
	// raft calls the filter on its own goroutines, so it misses no change. The channel drops observations when full.
	filter := func(observation *raft.Observation) bool {
		switch data := observation.Data.(type) {
		case raft.LeaderObservation:
			if data.LeaderID != "" {
				rf.endTransferCampaign()
			}
			rf.updateTimeouts()
			return true
		case raft.RaftState:
			rf.updateTimeouts()
			if data != raft.Leader {
				// raft notifies the session manager only after it has stored the new term. On a slow disk, the
				// followers would stop waiting for the rejections that let them send their commands to the new leader.
				r.batcher.setLeadership(nil)
			}
		case raft.ResumedHeartbeatObservation:
			r.raftLogger.peerRecovered(observation.Raft, data.PeerID)
		}
		return false
	}
	leaderChanges := make(chan raft.Observation, 16)
	rf.RegisterObserver(raft.NewObserver(leaderChanges, false /* blocking */, filter))
	return leaderChanges
}

// electSoleVoter makes a sole voter campaign immediately, since there can be no other leader.
func (r *Replica) electSoleVoter(rf *raftInstance) error {
	voters := members.Voters(members.Latest(rf))
	if len(voters) != 1 || voters[0].ID != members.ServerID(r.cfg.ID) {
		return nil
	}
	return r.transport.StartElection(func() bool { return rf.State() == raft.Follower })
}

// campaignAfterRestart shortens the first election timeout of a restarted member, like etcd's
// --initial-election-tick-advance. A leader contacts a member as soon as it starts, so silence usually means that all
// members were down. If a leader exists, the pre-vote fails without disturbing it.
func (r *Replica) campaignAfterRestart() {
	if !r.campaigns.Exchange(r.ctx) {
		return // a member that is still starting may report entries that this member has lost
	}
	if r.stores.endAtOpen.Index <= 1 {
		return // a new member, whose log has at most the initial configuration
	}
	minDelay := r.Assessment().Timeouts.Follower / 10
	if wait.Sleep(r.ctx, minDelay+rand.N(2*minDelay)) && r.Status().LeaderID == 0 {
		r.currentRaft().expireFollowerTimer()
	}
}

func (r *Replica) newFSM() *fsm {
	return &fsm{
		cfg:              &r.cfg,
		owner:            r,
		raft:             &r.raft,
		log:              r.stores.log,
		state:            r.state,
		gate:             r.gate,
		counters:         r.counters,
		journal:          &r.leader.journal,
		peers:            r.peers,
		restores:         r.restores,
		sessions:         r.sessions,
		disk:             r.disk,
		earlyCompactions: &r.earlyCompactions,
		snapshotTurn:     make(chan struct{}, 1),
	}
}

func (r *Replica) newLogStore(rf *atomic.Pointer[raft.Raft]) logStore {
	return logStore{
		Log:      r.stores.log,
		owner:    r,
		timing:   r.timing,
		observer: r.cfg.Observer,
		raft:     rf,
		used:     new([]raft.Server),
	}
}

// The following methods implement logOwner.

func (r *Replica) offersState() bool {
	// On a leader, raft's main goroutine reads only entries that are not applied yet, and must find them.
	if !r.raft.isLeader() || r.appliedIndex() <= 1 {
		return false
	}
	if r.stores.stateReaders.Load() > 0 || !r.state.memory.fitsSecondCopy() {
		return false // each transfer keeps old versions in memory
	}
	// raft does not reveal the recipient, so the offer holds while any peer has acknowledged no entries in this term.
	isNew := func(s raft.Server) bool {
		return s.ID != members.ServerID(r.cfg.ID) && r.transport.Progress(s.ID).Match <= 1
	}
	return slices.ContainsFunc(r.raft.servers(), isNew) && r.snapshotter.isLogLong()
}

func (r *Replica) appliedSnapshotEnd() (index, term uint64) { return r.stores.appliedSnapshotEnd() }
func (r *Replica) appliedSnapshot() (snapshotEnd, error)    { return r.stores.appliedSnapshot() }
func (r *Replica) appliedIndex() uint64                     { return r.state.appliedIndex.Load() }
func (r *Replica) commitIndex() uint64                      { return r.raft.commitIndex() }
func (r *Replica) lastWrittenSnapshot() uint64              { return r.stores.snapshots.LastWritten() }
func (r *Replica) noteConflict(err error)                   { r.gate.noteConflict(err) }
func (r *Replica) noteLogEmptied()                          { wait.Signal(r.logEmptied) }

func (r *Replica) beforeAppend(bytes int) {
	r.snapshotter.noteAppend(bytes)
	r.disk.awaitSnapshot(bytes)
}

func (r *Replica) noteStored(last uint64) {
	r.gate.noteConflict(nil) // the log accepts the leader's entries, so any conflict is over
	r.batcher.onStored()
	r.notices.OnStored(last)
}

// restartRaftAfterInstalls checks after each snapshot install whether raft must be restarted.
func (r *Replica) restartRaftAfterInstalls() {
	defer close(r.raftRestartsDone)
	for {
		select {
		case <-r.logEmptied:
			if err := r.restartRaftIfStuck(); err != nil {
				r.fatal(fmt.Errorf("restart raft after installing a snapshot: %w", err))
				return
			}
		case <-r.state.stop:
			return
		}
	}
}

// restartRaftIfStuck replaces a stuck raft instance (see isStuck) with a new instance on the same stores.
func (r *Replica) restartRaftIfStuck() error {
	rf := r.currentRaft()
	// Use VerifyLeader as a barrier: raft's main loop handles it only after the install.
	_ = rf.Await(rf.VerifyLeader())
	stuck, err := r.stores.isStuck(rf.Raft)
	if err != nil {
		return err
	}
	if !stuck {
		return nil
	}

	r.warnf("restarting raft: installing a snapshot removed log entries up to index %d, which raft still references",
		rf.LastIndex())
	// The new instance restores the snapshot again. Stop serving until it has caught up, to keep local reads monotonic.
	applied := members.LogPosition{Term: r.state.lastCommandTerm.Load(), Index: r.state.appliedIndex.Load()}
	r.gate.catchUpTo.Store(&applied)
	r.gate.serving.Store(false)
	r.transport.Retire()
	if err := rf.shutDown(); err != nil {
		return fmt.Errorf("stop previous raft instance: %w", err)
	}
	r.raftTasks.Wait()
	select {
	case <-r.state.stop:
		return nil
	default:
	}

	if err := r.stores.reconcile(); err != nil {
		return fmt.Errorf("reconcile log and snapshots: %w", err)
	}
	if err := r.startRaft(); err != nil {
		return err
	}
	r.counters.raftRestarts.Add(1)
	r.cfg.notifyReached(ProbeRaftRestart)
	return nil
}

// installCheckInterval is how often AwaitProgress checks whether a snapshot is being installed.
const installCheckInterval = time.Second

// AwaitProgress is a liveness check. It returns once the state lock can be acquired and raft's main loop
// handles a request. If either hangs, it blocks until the member stops.
//
// raft handles no requests during a snapshot install, which can take minutes, so an install counts as
// progress. Package raftrpc aborts a stalled install. Waiting for the disk also counts, because a restart
// would not help.
func (r *Replica) AwaitProgress() {
	r.StoreStats() // acquires the state lock
	done := make(chan struct{})
	go func() {
		defer close(done)
		rf := r.currentRaft()
		_ = rf.Await(rf.VerifyLeader()) // only completion matters
	}()
	tick := time.NewTicker(installCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
			if r.transport.Installing() || r.timing.Writing() {
				return
			}
		}
	}
}

// RaftStats returns raft's internal statistics, keyed as in Consul.
func (r *Replica) RaftStats() map[string]string {
	stats := r.currentRaft().Stats()
	newest := r.stores.newestSnapshotEnd() // raft also counts the replayed log as a snapshot
	stats["last_snapshot_index"] = strconv.FormatUint(newest.index, 10)
	stats["last_snapshot_term"] = strconv.FormatUint(newest.term, 10)
	return stats
}

// TransferLeadership transfers leadership to the given voter or, if id is 0, to the most up-to-date voter. It returns
// ErrNoLeader if this member is not the leader.
func (r *Replica) TransferLeadership(id uint64) error {
	rf := r.currentRaft()
	if rf.State() != raft.Leader {
		return ErrNoLeader
	}
	current := &members.Configuration{Servers: members.Latest(rf)}
	successor, ok := r.roster.Successor(current.Servers)
	if id != 0 {
		ok = current.IsVoter(id)
		if ok {
			successor = current.Servers[current.Find(id)]
		}
	}
	if !ok {
		return members.ErrNoSuccessor
	}
	if err := r.transferTo(successor); err != nil {
		return fmt.Errorf("transfer leadership to %s: %w", successor.ID, err)
	}
	return nil
}

// transferTo transfers leadership to a voter. It first lets the writes in flight complete, for up to an election
// timeout, because their outcome is unknown once this member has stepped down. Later writes wait in the queue, from
// where they can be sent to the new leader.
func (r *Replica) transferTo(successor raft.Server) error {
	ctx, cancel := context.WithTimeout(r.ctx, r.timing.ElectionTimeout())
	defer cancel()
	resume := r.batcher.pause()
	defer resume()
	r.batcher.drain(ctx)
	return r.currentRaft().transferLeadership(successor)
}

// SetSnapshotEntries changes Config.SnapshotEntries at run time. Zero selects the default.
func (r *Replica) SetSnapshotEntries(entries uint64) { r.snapshotter.entries.Store(entries) }

// These methods let an operator inspect and move the leader through any member.
var (
	replicationMethod = peer.Method[struct{}, Replication]{Service: members.Service, Name: "replication"}
	transferMethod    = peer.Method[uint64, struct{}]{
		Service: members.Service,
		Name:    "transfer-leadership",
		Errors:  map[string]error{"no-leader": ErrNoLeader},
	}
)

// Replication is a member's view of the Raft configuration and of each server's progress.
type Replication struct {
	LeaderID        uint64 // 0 if unknown
	LeaderSince     time.Time
	Servers, Voters []members.Peer
	// Contacts is keyed by member ID. It is meaningful only if it comes from the leader.
	Contacts map[uint64]Contact
}

// Contact describes the leader's last contact with a member.
type Contact struct {
	Since       time.Duration // time since the last response, or since the election; 0 for the leader itself
	Term, Index uint64        // position of the last acknowledged entry
	Healthy     bool          // the member has responded in this term, and has neither failed nor is lagging
}

// Replication returns this member's view of replication.
func (r *Replica) Replication() Replication {
	status := r.Status()
	view := Replication{
		LeaderID:    status.LeaderID,
		LeaderSince: status.LeaderSince,
		Servers:     r.Servers(),
		Voters:      r.Voters(),
		Contacts:    map[uint64]Contact{r.cfg.ID: {Term: status.Term, Index: r.currentRaft().LastIndex(), Healthy: true}},
	}
	for id, state := range r.Assess().Peers {
		progress := r.roster.Progress(id)
		view.Contacts[id] = Contact{
			Since:   state.Silence,
			Term:    progress.Term,
			Index:   progress.Match,
			Healthy: progress.Term == status.Term && !state.Failed && !state.Lagging,
		}
	}
	return view
}

// LeaderReplication returns the leader's view of replication. Any error wraps ErrNoLeader.
func (r *Replica) LeaderReplication(ctx context.Context) (Replication, error) {
	addr, isLeader := r.leaderAddr()
	if isLeader {
		return r.Replication(), nil
	}
	if addr == "" {
		return Replication{}, ErrNoLeader
	}
	ctx, cancel := latency.WithTimeout(ctx, r.RequestTimeout())
	defer cancel()
	view, err := replicationMethod.Call(ctx, r.cfg.peers(), addr, struct{}{})
	if err != nil {
		return Replication{}, fmt.Errorf("%w (%w)", ErrNoLeader, err)
	}
	return view, nil
}

func (r *Replica) serveReplication(context.Context, peer.Caller, struct{}) (Replication, error) {
	if _, isLeader := r.leaderAddr(); !isLeader {
		return Replication{}, ErrNoLeader
	}
	return r.Replication(), nil
}

// RequestTransfer calls TransferLeadership on the leader. It returns ErrUnknown if the leader does not respond.
func (r *Replica) RequestTransfer(ctx context.Context, id uint64) error {
	addr, isLeader := r.leaderAddr()
	if isLeader {
		return r.TransferLeadership(id)
	}
	if addr == "" {
		return ErrNoLeader
	}
	ctx, cancel := latency.WithTimeout(ctx, r.RequestTimeout())
	defer cancel()
	_, err := transferMethod.Call(ctx, r.cfg.peers(), addr, id)
	failure, isPeerError := errors.AsType[*peer.Error](err)
	if isPeerError && !failure.Remote {
		// No response arrived, so the leader may or may not have started the transfer.
		return fmt.Errorf("%w (%w)", ErrUnknown, err)
	}
	return err
}

func (r *Replica) serveTransfer(_ context.Context, _ peer.Caller, id uint64) (struct{}, error) {
	return struct{}{}, r.TransferLeadership(id)
}

// leaderAddr returns the leader's peer address, or "" if it is unknown, and reports whether this member is the leader.
func (r *Replica) leaderAddr() (addr string, isLeader bool) {
	leader, _ := r.Leader()
	for _, s := range r.Servers() {
		if s.ID == leader {
			addr = s.Addr
		}
	}
	return addr, leader == r.cfg.ID
}
