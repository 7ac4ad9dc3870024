package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/backup/schedule"
	"holdfast/node/backup/tables"
	"holdfast/node/health"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/members"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/transport/raftrpc"
)

// Types that describe a member and its cluster.
type (
	Status       = replica.Status  // a member's view of itself and its leader
	View         = replica.View    // an immutable state of the store
	Peer         = members.Peer    // a member in the Raft configuration
	Contact      = replica.Contact // the leader's last exchange with a member
	ClusterEvent = members.Event   // an election, a membership change, a restore or an outage
)

// DiskReserve keeps disk space free for a member's log.
type DiskReserve = replica.DiskReserve

// Member is a node's replica of the store. Its methods are safe for concurrent use.
//
// Operations that need the leader wait for at most [Node.RequestTimeout], and then return a [Temporary] error or
// ErrUnknown. If the state machine rejects an operation, the error is a *kernel.Error.
type Member struct {
	node          *Node
	clusterMember *cluster.Member
	replica       *replica.Replica
	throttle      *throttle
	backups       *tables.Creator
	restores      *tables.Restorer
	schedule      *schedule.Schedule // nil without scheduled snapshots
	downloads     snapshotSlots
	upload        uploadFile
	loadCache     loadCache
	// changingAccess is a semaphore that serializes ChangeAccess.
	changingAccess chan struct{}

	readsSuccess, readsFail atomic.Uint64
	v3Ranges, v3ReadTxns    atomic.Uint64
	rangeTime, downloadTime *metric.Recorder
	promotions              promotionCounts
	renewingLogins          sync.Map // the token hashes of the logins whose renewal is in progress
}

// newMember wraps the running cluster member of n in a Member, which stores uploaded archives in tempDir.
func newMember(n *Node, joined *cluster.Member, tempDir string) *Member {
	cfg := &n.cfg
	m := &Member{
		node:          n,
		clusterMember: joined,
		replica:       joined.Replica(),
		throttle:      newThrottle(joined.Replica()),
		backups: &tables.Creator{
			Locations: cfg.Backups,
			Space: func(dir string, earlier func() int64) tables.Space {
				return joined.Replica().Disk().BeginBackup(dir, earlier)
			},
			Version: cfg.Build,
			Log:     cfg.Log.Module("backup"),
		},
		restores: &tables.Restorer{
			Locations: cfg.Backups,
			Log:       cfg.Log.Module("backup"),
		},
		changingAccess: make(chan struct{}, 1),
		rangeTime:      metric.NewRecorder(metric.TimeBounds),
		downloadTime:   metric.NewRecorder(metric.TransferBounds),
	}

	m.upload.open(tempDir)
	if cfg.Schedule.Location != "" {
		m.schedule = schedule.New(cfg.Schedule, m.replica)
	}
	return m
}

// propose proposes a management command on behalf of a caller.
func (m *Member) propose(ctx context.Context, c Caller, command kernel.Command) error {
	result, err := m.replica.Propose(ctx, m.node.proposer(c), command)
	if err == nil && result.Err != nil {
		return result.Err
	}
	return err
}

// Linearizable returns a state that includes every write that completed before the call. It checks no permissions.
func (m *Member) Linearizable(ctx context.Context) (View, error) { return m.replica.Linearizable(ctx) }

// Sync tries for an election timeout to apply every write that completed before the call. It returns the applied
// index, or 0 if it did not reach a quorum. It is meant for reads that should be current, but must also work without a
// quorum.
func (m *Member) Sync(ctx context.Context) kernel.LogIndex {
	view, err := m.quorumRead(ctx)
	if err != nil {
		return 0
	}
	return view.AppliedIndex
}

// Applied returns the state that this member has applied. It checks no permissions. Until the member is ready, the
// state may be older than one that it served before a restart.
func (m *Member) Applied() *kernel.View { return m.replica.Applied() }

// Access returns the users and roles in the applied state. The result must not be modified.
func (m *Member) Access() *access.Access { return m.replica.Access() }

// Usage returns the size and the quota of the applied state.
func (m *Member) Usage() kernel.Usage { return m.replica.Usage() }

// SetQuota sets the quota, regardless of the members' flags and capacities; see [kernel.SetQuota].
func (m *Member) SetQuota(ctx context.Context, c Caller, bytes int64) error {
	return m.propose(ctx, c, &kernel.SetQuota{Bytes: bytes})
}

// Disk returns the reserve that limits other files on the file system of the data directory.
func (m *Member) Disk() *DiskReserve { return m.replica.Disk() }

// ID returns the member ID.
func (m *Member) ID() uint64 { return m.clusterMember.ID() }

// Identity returns the member's cluster ID and lineage.
func (m *Member) Identity() transport.ClusterIdentity { return m.replica.Identity() }

// Status returns the member's role, leader and log position.
func (m *Member) Status() Status { return m.replica.Status() }

// WaitReady waits until the member has caught up after startup. It returns false if ctx is done or the member stops first.
func (m *Member) WaitReady(ctx context.Context) bool { return m.replica.WaitReady(ctx) }

// Stopped returns a channel that is closed when the member begins to shut down.
func (m *Member) Stopped() <-chan struct{} { return m.replica.Done() }

// AwaitProgress returns once each of the member's main loops has responded. It blocks while one of them hangs.
func (m *Member) AwaitProgress() { m.replica.AwaitProgress() }

// FreshHealth is like [Node.Health], but the leader contacts every member first.
func (m *Member) FreshHealth() health.Report { return m.node.manager.FreshHealth() }

// CheckQuorumRead returns nil if the member can serve a linearizable read within a second, as in etcd, or within an
// election timeout if that is longer.
func (m *Member) CheckQuorumRead() error { return m.checkQuorumRead(context.Background()) }

func (m *Member) checkQuorumRead(ctx context.Context) error {
	_, err := m.quorumRead(ctx)
	if !errors.Is(err, ErrNotReady) {
		return err
	}
	readyCtx, cancel := context.WithTimeout(ctx, m.replica.Assessment().Timeouts.HealthCheck)
	defer cancel()
	if m.WaitReady(readyCtx) {
		_, err = m.quorumRead(ctx)
	}
	return err
}

// IsConfirmedLeader reports whether the member is the leader, and a majority confirms that. It waits as long as
// [Member.CheckQuorumRead], and returns false if ctx is done first.
func (m *Member) IsConfirmedLeader(ctx context.Context) bool {
	leads := func() bool {
		id, _ := m.Leader()
		return id == m.ID()
	}
	// A deposed leader can complete the read through its successor, so check its role again afterward.
	return leads() && m.checkQuorumRead(ctx) == nil && leads()
}

// CheckLocalRead returns nil if the member can serve a serializable read.
func (m *Member) CheckLocalRead() error {
	_, err := m.replica.Local()
	return err
}

// Metrics returns the counters of the member's log, queues and peers.
func (m *Member) Metrics() Metrics { return m.replica.Metrics() }

// Events returns the latest elections, membership changes and restores that this member has observed since it started,
// oldest first. It includes outages if [Member.RecordOutages] is running.
func (m *Member) Events() []ClusterEvent { return m.replica.Health().Events() }

// RecordOutages records outages for [Member.Events]. It returns when the member stops, and must be called at most once.
func (m *Member) RecordOutages() { m.replica.Health().RecordOutages() }

// StoreStats returns the counts of key operations applied since startup, and the number of open watches.
func (m *Member) StoreStats() (_ kernel.Stats, watchers int) {
	return m.replica.StoreStats(), m.replica.Watchers()
}

// TransportStats returns Raft traffic statistics, in total and per follower.
func (m *Member) TransportStats() (raftrpc.Stats, []raftrpc.PeerStats) {
	return m.replica.TransportStats(), m.replica.PeerStats()
}

// RaftStats returns the statistics of hashicorp/raft, keyed as in Consul.
func (m *Member) RaftStats() map[string]string { return m.replica.RaftStats() }

// StateHash hashes the stored data, and returns the history hash of that state. Its cost grows with the size of the
// store. It may return ErrNotReady while the member installs a snapshot.
func (m *Member) StateHash() (string, health.HistoryHash, error) { return m.replica.StateHash() }

// HistoryHash returns the history hash at a recent command entry, or the latest hash if index is 0. It returns false if
// no hash is retained for index.
func (m *Member) HistoryHash(index kernel.LogIndex) (health.HistoryHash, bool) {
	return m.replica.HistoryHashAt(index)
}

// SetSnapshotEntries changes the number of log entries between two Raft snapshots.
func (m *Member) SetSnapshotEntries(entries uint64) { m.replica.SetSnapshotEntries(entries) }

// SetDeadServerAfter changes how long a member may be unreachable before this member, as the leader, removes it.
func (m *Member) SetDeadServerAfter(limit time.Duration) { m.clusterMember.SetDeadServerAfter(limit) }

// Ready reports whether the member serves clients: it has caught up since startup and is not leaving.
func (m *Member) Ready() bool { return m.replica.Ready() }

// Leader returns the ID of the leader, or 0 if it is unknown, and the current Raft term.
func (m *Member) Leader() (id, term uint64) { return m.replica.Leader() }

// Leaderless reports whether the member has had no leader for an election timeout. That is how long a follower in etcd keeps
// a leader that has exited. Here the election starts immediately, while the old leader's clients are reconnecting, so an
// unknown leader alone is no reason to reject them.
func (m *Member) Leaderless() bool { return m.replica.Assessment().Leaderless }

// InOutage reports whether the member has had no leader for three election timeouts.
func (m *Member) InOutage() bool { return m.replica.Assessment().Outage }

// WithEarlyRejection marks the requests of a client that tries another member after an error. On a member that has been
// unable to serve for three election timeouts, they fail after about a second instead of [Node.RequestTimeout].
func WithEarlyRejection(ctx context.Context) context.Context { return replica.WithEarlyRejection(ctx) }

// ElectionTimeout returns the current election timeout, which grows while members are slow.
func (m *Member) ElectionTimeout() time.Duration { return m.replica.Roster().ElectionTimeout() }
