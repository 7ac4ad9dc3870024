package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/members"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/watch"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/raftrpc"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// ProposalKind classifies the result of a client's proposal.
type ProposalKind int

// Kinds of proposals. Only ProposalApplied and ProposalUnknown can have changed the state.
const (
	// ProposalApplied means that the state machine returned a result, which may be a rejection. It also counts the
	// membership changes that fail the leader's check.
	ProposalApplied ProposalKind = iota
	// ProposalUnknown corresponds to ErrUnknown.
	ProposalUnknown
	// ProposalBusy corresponds to ErrBusy.
	ProposalBusy
	// ProposalNoLeader corresponds to ErrNoLeader after all retries.
	ProposalNoLeader
	// ProposalNotReady corresponds to ErrNotReady and ErrStopped.
	ProposalNotReady
	// ProposalUnreadable corresponds to ErrUnreadable and all other errors.
	ProposalUnreadable
	// ProposalKinds is the number of kinds.
	ProposalKinds = iota
)

// String returns the kind's label in /metrics.
func (k ProposalKind) String() string {
	return [ProposalKinds]string{"applied", "unknown", "busy", "no_leader", "not_ready", "unreadable"}[k]
}

// proposalKindOf classifies the error of a proposal. ErrUnknown is checked first, since it may wrap one of the others.
func proposalKindOf(err error) ProposalKind {
	_, failedCheck := errors.AsType[*kernel.Error](err)
	switch {
	case err == nil, failedCheck:
		return ProposalApplied
	case errors.Is(err, ErrUnknown):
		return ProposalUnknown
	case errors.Is(err, ErrNoLeader):
		return ProposalNoLeader
	case errors.Is(err, ErrBusy):
		return ProposalBusy
	case errors.Is(err, ErrNotReady), errors.Is(err, ErrStopped):
		return ProposalNotReady
	}
	return ProposalUnreadable
}

// Metrics holds a member's counters and gauges. Counters and histograms are cumulative since Open, and are not reset by
// a raft restart or a restore.
type Metrics struct {
	Status
	// NotReady is the reason why clients should prefer another member, or nil; see [timing.Assessment].
	NotReady error
	// LastLogIndex is raft's last index, in the log or in a snapshot. SnapshotIndex is the last index in the newest
	// intact snapshot.
	LastLogIndex, SnapshotIndex uint64
	// LastContact is the time since the last contact with the leader. It is zero on the leader, and negative if there
	// has been no contact.
	LastContact time.Duration
	// LeaderChanges counts the new leaders, and new terms of the same leader, that this member has seen.
	LeaderChanges uint64
	// SnapshotsTaken counts local snapshots, and SnapshotsInstalled counts snapshots received from a leader.
	// RaftRestarts counts raft restarts after an install.
	SnapshotsTaken, SnapshotsInstalled, RaftRestarts uint64
	// SnapshotsFailed counts the failed attempts to take a local snapshot.
	SnapshotsFailed uint64
	// SnapshotTime holds the durations of the local snapshots, and SnapshotSyncTime those of the syncs of all snapshot
	// files, in nanoseconds.
	SnapshotTime, SnapshotSyncTime metric.Histogram
	// Installing reports whether a snapshot from the leader is being installed.
	Installing bool
	// LateHeartbeats counts the heartbeats of this member that took more than two heartbeat intervals.
	LateHeartbeats uint64

	// Proposals counts the proposals of this member's clients by outcome.
	Proposals [ProposalKinds]uint64
	// PendingProposals is the number of this member's proposals that are waiting for their results.
	PendingProposals uint64
	// QueuedCommands and QueuedBytes measure the leader's proposal queue. Rejections due to either limit are counted in
	// QueuedCommands.
	QueuedCommands, QueuedBytes metric.Gauge
	// InflightEntries counts the entries submitted to raft but not yet applied.
	InflightEntries metric.Gauge
	// BatchCommands and BatchBytes are the sizes of the entries that this member proposed as a
	// leader. CommitTime is the time from sealing an entry until it was applied here, in
	// nanoseconds.
	BatchCommands, BatchBytes, CommitTime metric.Histogram
	// ApplyTime, WriteTime and SyncTime are the durations of state machine calls, log writes and log syncs, in nanoseconds.
	ApplyTime, WriteTime, SyncTime metric.Histogram
	// SlowApplies counts the state machine calls that took at least SlowThreshold.
	SlowApplies uint64
	// Operations counts the applied operations, and LeaseTTLs holds the TTLs of the leases that they granted, in seconds.
	Operations AppliedCounts
	LeaseTTLs  metric.Histogram

	// ReadRounds and ReadRoundsFailed count the leadership checks for linearizable reads. WaitingReads counts the reads
	// queued for the next round.
	ReadRounds, ReadRoundsFailed uint64
	WaitingReads                 metric.Gauge
	// ReadsTimedOut counts the linearizable reads that reached their deadline while waiting for the leader's response or for
	// entries, and ReadsFailed those that failed for another reason, such as the lack of a leader.
	ReadsTimedOut, ReadsFailed uint64
	// ApplyWaiters counts the client requests waiting for a log index to be applied. It has no limit of its own.
	ApplyWaiters uint64

	// Forwards counts the forwarded requests awaiting a response, and ForwardUnsent the bytes queued for the leader.
	// ForwardsSent is the total number of forwarded requests.
	Forwards, ForwardUnsent metric.Gauge
	ForwardsSent            uint64

	// Watchers counts the waiting v2 watchers, and V3Watches the watches of the v3 key space.
	Watchers   uint64
	V3Watches  metric.Gauge
	V3Delivery watch.V3Delivery
	// WatchRequests counts the requests for v2 watches.
	WatchRequests uint64
	// WatchBacklog is the size in bytes of the events that have left the event history, and are kept for slow v2
	// watchers. WatchBacklogEventLimit limits them for each such watcher. WatchersLagged counts how often a
	// watcher fell that far behind.
	WatchBacklog           metric.Gauge
	WatchBacklogEventLimit uint64
	WatchersLagged         uint64
	// V3WatchBacklog is the size in bytes of the compacted events that are kept for slow v3 watches. Rejected counts the
	// watches whose events were dropped.
	V3WatchBacklog metric.Gauge
	// EventQueue counts the v2 events that have not been matched against the watchers yet. Events are never dropped: at
	// the limit, the apply loop matches them itself.
	EventQueue metric.Gauge

	// EarlyCompactions counts the entries that compacted the v3 history before the end of its retention.
	EarlyCompactions uint64

	// ClusterVersion is as in [Replica.Members], and AccessRevision is the revision of the applied users and roles.
	ClusterVersion string
	AccessRevision uint64

	Store kernel.Sizes
	Log   wal.Stats
	// LogSinceSnapshot is the size of the log after the newest snapshot, in bytes. Reaching Limit triggers a snapshot.
	LogSinceSnapshot metric.Gauge
	Transport        raftrpc.Stats
	Links            link.Stats
	Mux              transport.MuxStats
	// Peers describes the communication with each other member.
	Peers []PeerMetrics
	// Followers describes replication to each other member. It is set only on the leader.
	Followers []FollowerMetrics
}

// counters holds the metrics that no other component tracks.
type counters struct {
	proposals     [ProposalKinds]atomic.Uint64
	queueRejected atomic.Uint64

	readRounds       atomic.Uint64
	readRoundsFailed atomic.Uint64
	readsRejected    atomic.Uint64
	readsTimedOut    atomic.Uint64
	readsFailed      atomic.Uint64
	watchRequests    atomic.Uint64

	leaderChanges      atomic.Uint64
	raftRestarts       atomic.Uint64
	snapshotsTaken     atomic.Uint64
	snapshotsFailed    atomic.Uint64
	snapshotsInstalled atomic.Uint64
	lateHeartbeats     atomic.Uint64
	slowApplies        atomic.Uint64

	// applied covers the entries up to countedIndex. Both are guarded by the state's lock.
	applied      AppliedCounts
	countedIndex uint64

	batchCommands    *metric.Recorder
	batchBytes       *metric.Recorder
	commitTime       *metric.Recorder
	applyTime        *metric.Recorder
	syncTime         *metric.Recorder
	writeTime        *metric.Recorder
	snapshotTime     *metric.Recorder
	snapshotSyncTime *metric.Recorder
	leaseTTLs        *metric.Recorder
	peers            peerTable
}

func newCounters() *counters {
	return &counters{
		batchCommands:    metric.NewRecorder(metric.CommandBounds),
		batchBytes:       metric.NewRecorder(metric.ByteBounds),
		commitTime:       metric.NewRecorder(metric.TimeBounds),
		applyTime:        metric.NewRecorder(metric.TimeBounds),
		syncTime:         metric.NewRecorder(metric.TimeBounds),
		writeTime:        metric.NewRecorder(metric.TimeBounds),
		snapshotTime:     metric.NewRecorder(metric.TransferBounds),
		snapshotSyncTime: metric.NewRecorder(metric.TimeBounds),
		leaseTTLs:        metric.NewRecorder(metric.TTLBounds),
	}
}

// Metrics returns the current metrics. The result is not an atomic snapshot, because each component is locked
// separately.
func (r *Replica) Metrics() Metrics {
	counters := r.counters
	out := Metrics{
		Status:             r.Status(),
		NotReady:           r.Assess().NotReady,
		SnapshotIndex:      r.stores.newestSnapshotIndex(),
		LeaderChanges:      counters.leaderChanges.Load(),
		SnapshotsTaken:     counters.snapshotsTaken.Load(),
		SnapshotsFailed:    counters.snapshotsFailed.Load(),
		EarlyCompactions:   r.earlyCompactions.count.Load(),
		SnapshotsInstalled: counters.snapshotsInstalled.Load(),
		RaftRestarts:       counters.raftRestarts.Load(),
		BatchCommands:      counters.batchCommands.Read(),
		BatchBytes:         counters.batchBytes.Read(),
		CommitTime:         counters.commitTime.Read(),
		ApplyTime:          counters.applyTime.Read(),
		SyncTime:           counters.syncTime.Read(),
		WriteTime:          counters.writeTime.Read(),
		SnapshotTime:       counters.snapshotTime.Read(),
		SnapshotSyncTime:   counters.snapshotSyncTime.Read(),
		LeaseTTLs:          counters.leaseTTLs.Read(),
		SlowApplies:        counters.slowApplies.Load(),
		LateHeartbeats:     counters.lateHeartbeats.Load(),
		Installing:         r.transport.Installing(),
		AccessRevision:     r.Access().Revision,
		ReadsTimedOut:      counters.readsTimedOut.Load(),
		ReadsFailed:        counters.readsFailed.Load(),
		ReadRounds:         counters.readRounds.Load(),
		ReadRoundsFailed:   counters.readRoundsFailed.Load(),
		Log:                r.stores.log.Stats(),
		Transport:          r.TransportStats(),
		Links:              r.cfg.links.Stats(),
		Mux:                r.cfg.Mux.Stats(),
	}
	for i := range out.Proposals {
		out.Proposals[i] = counters.proposals[i].Load()
	}

	rf := r.currentRaft()
	out.LastLogIndex = rf.LastIndex()
	out.LastContact = lastContact(rf.Raft)
	snapshotDueAt := r.snapshotter.threshold().bytes
	out.LogSinceSnapshot = metric.Gauge{Now: r.stores.log.BytesSince(out.SnapshotIndex), Limit: snapshotDueAt}

	r.state.mu.Lock()
	out.Store = r.state.kernel.Sizes()
	out.Operations = counters.applied
	r.state.mu.Unlock()
	table, version := r.Members()
	out.ClusterVersion = version
	out.Peers = r.peerMetrics(table)
	r.queueMetrics(&out)
	r.watchMetrics(&out)
	if out.LeaderID == r.cfg.ID {
		out.Followers = r.followerMetrics(out.LastLogIndex)
	}
	return out
}

// queueMetrics fills in the metrics of the queues in which proposals, reads and forwarded requests wait.
func (r *Replica) queueMetrics(out *Metrics) {
	b := r.batcher
	b.mu.Lock()
	out.QueuedCommands = metric.Gauge{
		Now:      uint64(len(b.queue)),
		Limit:    maxQueuedCommands,
		Rejected: r.counters.queueRejected.Load(),
	}
	out.QueuedBytes = metric.Gauge{Now: uint64(b.bytes), Limit: maxQueuedBytes >> r.cfg.bufferShift()}
	out.InflightEntries = metric.Gauge{Now: uint64(len(b.inflight)), Limit: maxInflight}
	b.mu.Unlock()

	out.WaitingReads = metric.Gauge{
		Now:      r.readIndexer.waitingReads(),
		Limit:    maxWaitingReads,
		Rejected: r.counters.readsRejected.Load(),
	}
	out.PendingProposals = r.state.results.len()
	out.ApplyWaiters = r.state.waiters.len()

	client := r.forwardClient.Stats()
	out.Forwards = client.Waiting
	out.ForwardUnsent = client.Unsent
	out.ForwardsSent = client.Sent
}

// watchMetrics fills in the metrics of the v2 and v3 watches.
func (r *Replica) watchMetrics(out *Metrics) {
	v2Stats := r.state.v2Hub.Stats()
	out.Watchers = v2Stats.Watchers
	out.V3Watches = r.state.v3Hub.Load()
	out.V3Delivery = r.state.v3Hub.Delivery()
	out.WatchRequests = r.counters.watchRequests.Load()
	out.WatchersLagged = v2Stats.Lagged
	out.V3WatchBacklog = r.state.v3Hub.Backlog()
	out.WatchBacklogEventLimit = watch.MaxBacklogEvents
	out.WatchBacklog = metric.Gauge{Now: v2Stats.BacklogBytes, Limit: v2Stats.BacklogBytesLimit}
	out.EventQueue = metric.Gauge{Now: v2Stats.Unmatched, Limit: v2Stats.UnmatchedLimit}
}

// lastContact returns the time since the last contact with a leader: 0 on the leader, or -1 if there was none.
func lastContact(rf *raft.Raft) time.Duration {
	last := rf.LastContact()
	switch {
	case rf.State() == raft.Leader:
		return 0
	case last.IsZero():
		return -1
	}
	return max(time.Since(last), 0)
}

// SlowThreshold is the minimum duration for a request, fsync or replication round trip to be logged as slow, as in
// etcd.
const SlowThreshold = 100 * time.Millisecond

func (c *counters) observeApply(took time.Duration) {
	c.applyTime.ObserveDuration(took)
	if took >= SlowThreshold {
		c.slowApplies.Add(1)
	}
}

// countRead counts a linearizable read if it has failed, unless its client has canceled it.
func (c *counters) countRead(err error) {
	switch {
	case err == nil, errors.Is(err, context.Canceled):
	case errors.Is(err, ErrTimeout):
		c.readsTimedOut.Add(1)
	default:
		c.readsFailed.Add(1)
	}
}

func (r *Replica) observeSync(took time.Duration) {
	r.counters.syncTime.ObserveDuration(took)
	if took >= SlowThreshold {
		r.cfg.Log.InfoRecurring("slow fsync",
			fmt.Sprintf("writing the log took %v; the disk may be overloaded", took.Round(time.Millisecond)))
	}
}

// measureLogWrite runs a write of log entries, and reports it to the timing monitor and to the observer.
func (r *Replica) measureLogWrite(write func() error) error {
	err := r.timing.MeasureWrite(write)
	if err == nil && r.cfg.Observer != nil {
		r.cfg.Observer.Synced(r.stores.log.Stats().LastIndex)
	}
	return err
}

// observeAppend records an AppendEntries round trip to a follower, and logs it if it replicated slowly.
func (r *Replica) observeAppend(peer raft.ServerID, addr raft.ServerAddress, class raftrpc.Class, took time.Duration, err error) {
	if err != nil {
		r.counters.peers.of(peer).failedAppends.Add(1)
	}
	if class == raftrpc.ClassHeartbeat && took > 2*r.cfg.HeartbeatInterval {
		r.counters.lateHeartbeats.Add(1)
	}
	if err != nil || class == raftrpc.ClassHeartbeat || took < SlowThreshold {
		return
	}
	follower := health.Member{ID: members.MemberID(peer), Addr: string(addr)}
	table, _, _ := r.Cluster()
	for i := range table {
		if table[i].ID == follower.ID {
			follower.Name = table[i].Name
		}
	}
	r.cfg.Log.InfoRecurring("slow replication to "+follower.Label(),
		fmt.Sprintf("a round trip took %v; check that member's disk, CPU and network", took.Round(time.Millisecond)))
}

// FollowerMetrics describes the replication from a leader to one other member.
type FollowerMetrics struct {
	ID   uint64
	Name string // empty until the member has started
	// Appends counts the completed AppendEntries requests, excluding heartbeats. AppendSeconds is their total
	// round-trip time.
	Appends       uint64
	AppendSeconds float64
	// LagEntries is the number of entries that the follower has not acknowledged.
	LagEntries uint64
}

// followerMetrics returns the replication metrics of every other member. lastIndex is the last index in this leader's
// log.
func (r *Replica) followerMetrics(lastIndex uint64) (list []FollowerMetrics) {
	stats := r.transport.PeerStats()
	for _, member := range r.health.Members() {
		if member.ID == r.cfg.ID {
			continue
		}
		id := members.ServerID(member.ID)
		acknowledged := min(lastIndex, r.transport.Progress(id).Match)
		follower := FollowerMetrics{ID: member.ID, Name: member.Name, LagEntries: lastIndex - acknowledged}
		for _, peerStats := range stats {
			if peerStats.ID == id {
				follower.Appends = peerStats.Success
				follower.AppendSeconds = peerStats.Latency.Average * float64(peerStats.Success)
			}
		}
		list = append(list, follower)
	}
	return list
}

// TransportStats returns the counters of the peer transport.
func (r *Replica) TransportStats() raftrpc.Stats { return r.transport.Stats() }

// PeerStats returns the counters of each follower that this member replicates to.
func (r *Replica) PeerStats() []raftrpc.PeerStats { return r.transport.PeerStats() }
