package replica

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/members"
	"holdfast/node/watch"
	"holdfast/transport"
	"holdfast/transport/raftrpc"
	"holdfast/wal"
)

// Outcome classifies the end of a client's proposal.
type Outcome int

// The outcomes. Only after OutcomeApplied and OutcomeUnknown may something have been done.
const (
	// OutcomeApplied: it was applied. A refusal by the state machine counts as an answer.
	OutcomeApplied Outcome = iota
	// OutcomeUnknown: ErrUnknown.
	OutcomeUnknown
	// OutcomeBusy: ErrBusy.
	OutcomeBusy
	// OutcomeNoLeader: ErrNoLeader, after all tries.
	OutcomeNoLeader
	// OutcomeNotReady: ErrNotReady or ErrStopped.
	OutcomeNotReady
	// OutcomeUnreadable: ErrUnreadable, or another error.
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
	// Now is the current size, Limit the largest.
	Now, Limit uint64
	// Refused counts what was rejected because it was full.
	Refused uint64
}

// Metrics are a member's counters and measurements. Counters and histograms start when the member
// is opened. Neither a restart of raft nor a restore resets them.
type Metrics struct {
	Status
	// LastLogIndex is raft's last index, in the log or in a snapshot. SnapshotIndex is the last index in the newest
	// intact snapshot.
	LastLogIndex, SnapshotIndex uint64
	// LastContact is the time since this member heard from its leader. It is zero on the leader, and negative if it
	// has never heard from one.
	LastContact time.Duration
	// LeaderChanges counts the new leaders, and new terms of the same leader, that this member has seen.
	LeaderChanges uint64
	// SnapshotsTaken counts the snapshots of this member's own state, SnapshotsInstalled those that
	// a leader has sent. RaftRestarts counts how often raft was restarted after an install.
	SnapshotsTaken, SnapshotsInstalled, RaftRestarts uint64

	// Proposals counts the proposals of this member's clients by outcome.
	Proposals [Outcomes]uint64
	// QueuedCommands and QueuedBytes wait for an entry, on a leader. Commands that were refused because of either
	// limit are counted in QueuedCommands.
	QueuedCommands, QueuedBytes Gauge
	// RejectedUnlogged counts the conditional commands that this member refused,
	// as a leader, without an entry.
	RejectedUnlogged uint64
	// InflightEntries were given to raft and are not yet applied.
	InflightEntries Gauge
	// BatchCommands and BatchBytes are the sizes of the entries that this member proposed as a
	// leader. CommitTime is the time from sealing an entry until it was applied here, in
	// nanoseconds.
	BatchCommands, BatchBytes, CommitTime Histogram
	// ApplyTime is the duration of each call of the state machine, SyncTime that of each sync of the log, in
	// nanoseconds.
	ApplyTime, SyncTime Histogram

	// ReadRounds counts the successful read rounds, ReadRoundsFailed the others. WaitingReads wait
	// for the next round.
	ReadRounds, ReadRoundsFailed uint64
	WaitingReads                 Gauge
	// ApplyWaiters wait until this member has applied a log index. Each belongs to one client request. There is no
	// other limit.
	ApplyWaiters uint64

	// Forwards were sent to the leader and are not yet answered. ForwardUnsent are the bytes that
	// are queued for the leader. ForwardsSent counts all forwarded requests.
	Forwards, ForwardUnsent Gauge
	ForwardsSent            uint64
	// ForwardConns are the connections from other members. ResponseUnsent are the queued bytes of
	// answers on the connection that has most.
	ForwardConns, ResponseUnsent Gauge

	// Watchers are the waiting watchers. WatchersLagged counts how often one had to read the event
	// history, because WatchQueueLimit events were queued for it, or because too many bytes of
	// events were produced since its oldest queued one. OldestQueuedDistance is the number of bytes
	// that were produced for all watchers since the oldest queued event. Newer queued
	// events together are no larger than that.
	Watchers             Gauge
	WatchersLagged       uint64
	WatchQueueLimit      uint64
	OldestQueuedDistance Gauge
	// EventQueue are the events that wait for the hub. None is refused: when the queue is full, the apply loop waits.
	EventQueue Gauge

	Store kernel.Sizes
	Log   wal.Stats
	// LogSinceSnapshot is the length of the log after the newest snapshot, in bytes. At Limit the
	// next one is taken.
	LogSinceSnapshot Gauge
	Transport        raftrpc.Stats
	Peers            transport.MuxStats
	// Followers describes the replication to each other member. Only a leader has any.
	Followers []FollowerMetrics
}

// counters are the numbers of Metrics that are not kept elsewhere.
type counters struct {
	proposals                                                       [Outcomes]atomic.Uint64
	queueRejected, readsRejected, forwardsRejected                  atomic.Uint64
	forwards, forwardBytesRejected, rejectedUnlogged                atomic.Uint64
	peerConnsRejected, responseOverflows                            atomic.Uint64
	readRounds, readRoundsFailed                                    atomic.Uint64
	leaderChanges, snapshotsTaken, snapshotsInstalled, raftRestarts atomic.Uint64
	batchCommands, batchBytes, commitTime, applyTime, syncTime      histogram
}

func newCounters() *counters {
	m := new(counters)
	m.batchCommands.bounds, m.batchBytes.bounds = commandBounds, byteBounds
	m.commitTime.bounds, m.applyTime.bounds, m.syncTime.bounds = timeBounds, timeBounds, timeBounds
	return m
}

// Metrics returns the current values. It locks one part after the other, so they are not of exactly one moment.
func (r *Replica) Metrics() Metrics {
	m := r.counters
	out := Metrics{
		Status:        r.Status(),
		SnapshotIndex: r.newestSnapshotIndex(),
		LeaderChanges: m.leaderChanges.Load(), SnapshotsTaken: m.snapshotsTaken.Load(),
		SnapshotsInstalled: m.snapshotsInstalled.Load(), RaftRestarts: m.raftRestarts.Load(),
		BatchCommands: m.batchCommands.read(), BatchBytes: m.batchBytes.read(), CommitTime: m.commitTime.read(),
		ApplyTime: m.applyTime.read(), SyncTime: m.syncTime.read(),
		ReadRounds: m.readRounds.Load(), ReadRoundsFailed: m.readRoundsFailed.Load(),
		ForwardsSent: m.forwards.Load(), RejectedUnlogged: m.rejectedUnlogged.Load(),
		Log: r.log.Stats(), Transport: r.TransportStats(), Peers: r.cfg.Mux.Stats(),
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

// queueMetrics fills in the sizes of the queues.
func (r *Replica) queueMetrics(out *Metrics) {
	m, b := r.counters, r.batcher
	b.mu.Lock()
	out.QueuedCommands = Gauge{uint64(b.waiting()), maxQueuedCommands, m.queueRejected.Load()}
	out.QueuedBytes = Gauge{Now: uint64(b.bytes), Limit: maxQueuedBytes}
	out.InflightEntries = Gauge{Now: uint64(len(b.inflight)), Limit: maxInflight}
	b.mu.Unlock()
	out.WaitingReads = Gauge{r.readIndexer.waitingReads(), maxWaitingReads, m.readsRejected.Load()}
	out.ApplyWaiters = r.state.waiters.len()
	waiting, unsent := r.forwarder.load()
	out.Forwards = Gauge{waiting, maxLeaderRequests, m.forwardsRejected.Load()}
	out.ForwardUnsent = Gauge{unsent, maxUnsentBytes, m.forwardBytesRejected.Load()}
	conns, responses := r.peerServer.load()
	out.ForwardConns = Gauge{conns, maxPeerConns, m.peerConnsRejected.Load()}
	out.ResponseUnsent = Gauge{responses, maxUnsentBytes, m.responseOverflows.Load()}
	w := r.hub.Stats()
	out.Watchers = Gauge{w.Watchers, watch.MaxWatchers, w.Rejected}
	out.WatchersLagged, out.WatchQueueLimit = w.Lagged, watch.MaxQueuedEvents
	out.OldestQueuedDistance = Gauge{Now: w.QueuedBytes, Limit: w.QueuedBytesLimit}
	out.EventQueue = Gauge{Now: w.Pending, Limit: w.PendingLimit}
}

// lastContact returns the time since raft heard from a leader: 0 on the leader, -1 if it never has.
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

// SlowThreshold is the duration from which a request, an fsync or a round trip to a follower is logged, as in etcd.
const SlowThreshold = 100 * time.Millisecond

func (r *Replica) observeSync(took time.Duration) {
	r.counters.syncTime.observeDuration(took)
	if took >= SlowThreshold {
		r.cfg.Log.InfoRecurring("slow fsync", fmt.Sprintf("writing the log took %v; the disk may be overloaded", took.Round(time.Millisecond)))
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
	r.cfg.Log.InfoRecurring("slow replication to "+m.Label(), fmt.Sprintf("a round trip took %v; check that member's disk, CPU and network", took.Round(time.Millisecond)))
}

// FollowerMetrics describes the replication from a leader to one other member.
type FollowerMetrics struct {
	ID   uint64
	Name string // empty until the member has started
	// Appends counts the AppendEntries requests that it has responded to, without heartbeats. AppendSeconds is their total
	// round-trip time.
	Appends       uint64
	AppendSeconds float64
	// LagEntries is the number of the leader's entries that it has not acknowledged.
	LagEntries uint64
}

func (r *Replica) followerMetrics(lastIndex uint64) (list []FollowerMetrics) {
	stats := r.transport.PeerStats()
	for _, m := range r.health.Members() {
		if m.ID == r.cfg.ID {
			continue
		}
		id := members.ServerID(m.ID)
		f := FollowerMetrics{ID: m.ID, Name: m.Name, LagEntries: lastIndex - min(lastIndex, r.transport.Progress(id).Match)}
		for _, s := range stats {
			if s.ID == id {
				f.Appends, f.AppendSeconds = s.Success, s.Latency.Average*float64(s.Success)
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
