package replica

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/members"
	"holdfast/node/watch"
	"holdfast/node/watchv3"
	"holdfast/transport"
	"holdfast/transport/raftrpc"
	"holdfast/wal"
)

// Outcome classifies the result of a client's proposal.
type Outcome int

// Proposal outcomes. Only OutcomeApplied and OutcomeUnknown can have changed the state.
const (
	// OutcomeApplied means that the state machine returned a result, which may be a rejection.
	OutcomeApplied Outcome = iota
	// OutcomeUnknown corresponds to ErrUnknown.
	OutcomeUnknown
	// OutcomeBusy corresponds to ErrBusy.
	OutcomeBusy
	// OutcomeNoLeader corresponds to ErrNoLeader after all retries.
	OutcomeNoLeader
	// OutcomeNotReady corresponds to ErrNotReady and ErrStopped.
	OutcomeNotReady
	// OutcomeUnreadable corresponds to ErrUnreadable and all other errors.
	OutcomeUnreadable
	// Outcomes is the number of outcomes.
	Outcomes = iota
)

// String returns the outcome's label in /metrics.
func (o Outcome) String() string {
	return [Outcomes]string{"answered", "unknown", "busy", "no_leader", "not_ready", "unreadable"}[o]
}

// outcomeOf classifies the error of a proposal. ErrUnknown is checked first, since it may wrap one of the others.
func outcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return OutcomeApplied
	case errors.Is(err, ErrUnknown):
		return OutcomeUnknown
	case errors.Is(err, ErrNoLeader):
		return OutcomeNoLeader
	case errors.Is(err, ErrBusy):
		return OutcomeBusy
	case errors.Is(err, ErrNotReady), errors.Is(err, ErrStopped):
		return OutcomeNotReady
	}
	return OutcomeUnreadable
}

// Gauge is the fill level of a queue or a table.
type Gauge struct {
	// Now is the current size, and Limit is the maximum.
	Now, Limit uint64
	// Rejected counts the items rejected because the limit was reached.
	Rejected uint64
}

// Metrics holds a member's counters and gauges. Counters and histograms are cumulative since Open, and are not reset by
// a raft restart or a restore.
type Metrics struct {
	Status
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

	// Proposals counts the proposals of this member's clients by outcome.
	Proposals [Outcomes]uint64
	// QueuedCommands and QueuedBytes measure the leader's proposal queue. Rejections due to either limit are counted in
	// QueuedCommands.
	QueuedCommands, QueuedBytes Gauge
	// RejectedUnlogged counts the conditional commands that this member, as the leader, rejected without logging them.
	RejectedUnlogged uint64
	// InflightEntries counts the entries submitted to raft but not yet applied.
	InflightEntries Gauge
	// BatchCommands and BatchBytes are the sizes of the entries that this member proposed as a
	// leader. CommitTime is the time from sealing an entry until it was applied here, in
	// nanoseconds.
	BatchCommands, BatchBytes, CommitTime Histogram
	// ApplyTime and SyncTime are the durations of state machine calls and log syncs, in nanoseconds.
	ApplyTime, SyncTime Histogram

	// ReadRounds and ReadRoundsFailed count successful and failed read rounds. WaitingReads counts the reads queued for
	// the next round.
	ReadRounds, ReadRoundsFailed uint64
	WaitingReads                 Gauge
	// ApplyWaiters counts the client requests waiting for a log index to be applied. It has no limit of its own.
	ApplyWaiters uint64

	// Forwards counts the forwarded requests awaiting a response, and ForwardUnsent the bytes queued for the leader.
	// ForwardsSent is the total number of forwarded requests.
	Forwards, ForwardUnsent Gauge
	ForwardsSent            uint64
	// ForwardConns counts the connections from other members. ResponseUnsent is the largest per-connection response
	// backlog, in bytes.
	ForwardConns, ResponseUnsent Gauge

	// Watchers counts the waiting watchers. WatchersLagged counts how often a watcher fell back to the event history,
	// because its queue reached WatchQueueLimit or its oldest queued event became too old. OldestQueuedDistance is the
	// number of event bytes produced since the oldest queued event, which is an upper bound on the size of all queued
	// events.
	Watchers       Gauge
	WatchersLagged uint64
	// V3Watches counts the watches of the v3 key space.
	V3Watches            Gauge
	WatchQueueLimit      uint64
	OldestQueuedDistance Gauge
	// EventQueue counts the events waiting for dispatch. Events are never dropped: a full queue blocks the apply loop.
	EventQueue Gauge

	Store kernel.Sizes
	Log   wal.Stats
	// LogSinceSnapshot is the size of the log after the newest snapshot, in bytes. Reaching Limit triggers a snapshot.
	LogSinceSnapshot Gauge
	Transport        raftrpc.Stats
	Peers            transport.MuxStats
	// Followers describes replication to each other member. It is set only on the leader.
	Followers []FollowerMetrics
}

// counters holds the metrics that no other component tracks.
type counters struct {
	roundTrips                                                      roundTrips
	proposals                                                       [Outcomes]atomic.Uint64
	queueRejected, readsRejected, forwardsRejected                  atomic.Uint64
	forwards, forwardBytesRejected, rejectedUnlogged                atomic.Uint64
	peerConnsRejected, responseOverflows                            atomic.Uint64
	readRounds, readRoundsFailed, snapshotsFailed                   atomic.Uint64
	leaderChanges, snapshotsTaken, snapshotsInstalled, raftRestarts atomic.Uint64
	batchCommands, batchBytes, commitTime, applyTime, syncTime      histogram
}

func newCounters() *counters {
	m := new(counters)
	m.batchCommands.bounds = commandBounds
	m.batchBytes.bounds = byteBounds
	m.commitTime.bounds = timeBounds
	m.applyTime.bounds = timeBounds
	m.syncTime.bounds = timeBounds
	return m
}

// Metrics returns the current metrics. The result is not an atomic snapshot, because each component is locked
// separately.
func (r *Replica) Metrics() Metrics {
	m := r.counters
	out := Metrics{
		Status:             r.Status(),
		SnapshotIndex:      r.newestSnapshotIndex(),
		LeaderChanges:      m.leaderChanges.Load(),
		SnapshotsTaken:     m.snapshotsTaken.Load(),
		SnapshotsFailed:    m.snapshotsFailed.Load(),
		SnapshotsInstalled: m.snapshotsInstalled.Load(),
		RaftRestarts:       m.raftRestarts.Load(),
		BatchCommands:      m.batchCommands.read(),
		BatchBytes:         m.batchBytes.read(),
		CommitTime:         m.commitTime.read(),
		ApplyTime:          m.applyTime.read(),
		SyncTime:           m.syncTime.read(),
		ReadRounds:         m.readRounds.Load(),
		ReadRoundsFailed:   m.readRoundsFailed.Load(),
		ForwardsSent:       m.forwards.Load(),
		RejectedUnlogged:   m.rejectedUnlogged.Load(),
		Log:                r.log.Stats(),
		Transport:          r.TransportStats(),
		Peers:              r.cfg.Mux.Stats(),
	}
	for i := range out.Proposals {
		out.Proposals[i] = m.proposals[i].Load()
	}
	rf := r.currentRaft()
	out.LastLogIndex = rf.LastIndex()
	out.LastContact = lastContact(rf.Raft)
	due, _ := r.snapshotter.snapshotDue()
	out.LogSinceSnapshot = Gauge{Now: r.log.BytesSince(out.SnapshotIndex), Limit: due}
	r.state.mu.Lock()
	out.Store = r.state.kernel.Sizes()
	r.state.mu.Unlock()
	r.queueMetrics(&out)
	if out.LeaderID == r.cfg.ID {
		out.Followers = r.followerMetrics(out.LastLogIndex)
	}
	return out
}

// Events returns the latest elections and membership changes since Open, oldest first.
func (r *Replica) Events() []members.Event { return r.leader.journal.Events() }

func (r *Replica) queueMetrics(out *Metrics) {
	m, b := r.counters, r.batcher
	b.mu.Lock()
	out.QueuedCommands = Gauge{Now: uint64(b.waiting()), Limit: maxQueuedCommands, Rejected: m.queueRejected.Load()}
	out.QueuedBytes = Gauge{Now: uint64(b.bytes), Limit: maxQueuedBytes}
	out.InflightEntries = Gauge{Now: uint64(len(b.inflight)), Limit: maxInflight}
	b.mu.Unlock()
	out.WaitingReads = Gauge{Now: r.readIndexer.waitingReads(), Limit: maxWaitingReads, Rejected: m.readsRejected.Load()}
	out.ApplyWaiters = r.state.waiters.len()
	waiting, unsent := r.forwarder.load()
	out.Forwards = Gauge{Now: waiting, Limit: maxLeaderRequests, Rejected: m.forwardsRejected.Load()}
	out.ForwardUnsent = Gauge{Now: unsent, Limit: maxUnsentBytes, Rejected: m.forwardBytesRejected.Load()}
	conns, responses := r.peerServer.load()
	out.ForwardConns = Gauge{Now: conns, Limit: maxPeerConns, Rejected: m.peerConnsRejected.Load()}
	out.ResponseUnsent = Gauge{Now: responses, Limit: maxUnsentBytes, Rejected: m.responseOverflows.Load()}
	w := r.hub.Stats()
	out.Watchers = Gauge{Now: w.Watchers, Limit: watch.MaxWatchers, Rejected: w.Rejected}
	v3Watches, rejected := r.v3Hub.Load()
	out.V3Watches = Gauge{Now: uint64(v3Watches), Limit: watchv3.MaxWatches, Rejected: rejected}
	out.WatchersLagged = w.Lagged
	out.WatchQueueLimit = watch.MaxQueuedEvents
	out.OldestQueuedDistance = Gauge{Now: w.QueuedBytes, Limit: w.QueuedBytesLimit}
	out.EventQueue = Gauge{Now: w.Pending, Limit: w.PendingLimit}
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

func (r *Replica) observeSync(took time.Duration) {
	r.counters.syncTime.observeDuration(took)
	if took >= SlowThreshold {
		r.cfg.Log.InfoRecurring("slow fsync",
			fmt.Sprintf("writing the log took %v; the disk may be overloaded", took.Round(time.Millisecond)))
	}
}

func (r *Replica) observeAppend(peer raft.ServerID, addr raft.ServerAddress, took time.Duration) {
	if took < SlowThreshold {
		return
	}
	m := health.Member{ID: members.MemberID(peer), Addr: string(addr)}
	table, _, _ := r.Cluster()
	for i := range table {
		if table[i].ID == m.ID {
			m.Name = table[i].Name
		}
	}
	r.cfg.Log.InfoRecurring("slow replication to "+m.Label(),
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
	// RoundTrip holds the durations of successful requests in nanoseconds, and Failures counts the failed requests.
	// Both include heartbeats.
	RoundTrip Histogram
	Failures  uint64
}

// roundTrips records the AppendEntries requests to each follower.
type roundTrips struct {
	mu     sync.Mutex
	byPeer map[raft.ServerID]*peerTrips
}

type peerTrips struct {
	times    histogram
	failures atomic.Uint64
}

func (t *roundTrips) of(peer raft.ServerID) *peerTrips {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byPeer[peer] == nil {
		if t.byPeer == nil || len(t.byPeer) >= kernel.MaxMembers { // reset, because most entries belong to removed members
			t.byPeer = map[raft.ServerID]*peerTrips{}
		}
		t.byPeer[peer] = &peerTrips{times: histogram{bounds: timeBounds}}
	}
	return t.byPeer[peer]
}

func (t *roundTrips) observe(peer raft.ServerID, took time.Duration, ok bool) {
	if trips := t.of(peer); ok {
		trips.times.observeDuration(took)
	} else {
		trips.failures.Add(1)
	}
}

func (r *Replica) followerMetrics(lastIndex uint64) (list []FollowerMetrics) {
	stats := r.transport.PeerStats()
	for _, m := range r.health.Members() {
		if m.ID == r.cfg.ID {
			continue
		}
		id := members.ServerID(m.ID)
		f := FollowerMetrics{ID: m.ID, Name: m.Name, LagEntries: lastIndex - min(lastIndex, r.transport.Progress(id).Match)}
		trips := r.counters.roundTrips.of(id)
		f.RoundTrip = trips.times.read()
		f.Failures = trips.failures.Load()
		for _, s := range stats {
			if s.ID == id {
				f.Appends = s.Success
				f.AppendSeconds = s.Latency.Average * float64(s.Success)
			}
		}
		list = append(list, f)
	}
	return list
}

// TransportStats returns the counters of the peer transport.
func (r *Replica) TransportStats() raftrpc.Stats { return r.transport.Stats() }

// PeerStats returns the counters of each follower that this member replicates to.
func (r *Replica) PeerStats() []raftrpc.PeerStats { return r.transport.PeerStats() }
