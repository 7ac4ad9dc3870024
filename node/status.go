package node

import (
	"context"
	"errors"
	"time"

	"holdfast/node/health"
	"holdfast/node/internal/metric"
	"holdfast/node/members"
	"holdfast/node/replica"
)

// Aliases for the subpackage types that appear in this package's API.
type (
	Status          = replica.Status          // a member's view of itself and its leader
	View            = replica.View            // an immutable state of the store
	Peer            = members.Peer            // a member in the Raft configuration
	Contact         = members.Contact         // the leader's last exchange with a member
	ClusterEvent    = members.Event           // an election or a membership change
	Metrics         = replica.Metrics         // a member's counters
	FollowerMetrics = replica.FollowerMetrics // the leader's counters for one follower
	ProposalKind    = replica.ProposalKind    // an index into Metrics.Proposals
	Gauge           = metric.Gauge            // the size and the limit of a queue or table
	Histogram       = metric.Histogram        // counts by bucket
	TimeHistogram   = metric.TimeHistogram    // collects durations for a Histogram
)

// NewTimeHistogram returns an empty histogram with the buckets that all latency metrics share.
func NewTimeHistogram() TimeHistogram { return metric.NewTimeHistogram() }

// SlowThreshold is the minimum duration for an operation to be logged as slow.
const SlowThreshold = replica.SlowThreshold

// EtcdVersion is the etcd release that the APIs report. Clients use it to decide which v3 features are available.
const EtcdVersion = "3.7.4"

// ProbeTimeout limits the quorum read of a health or readiness check. It is the same as in etcd. A member allows two
// election timeouts if that is longer.
const ProbeTimeout = time.Second

// quorumReadTimeout limits a quorum read that must not wait for an election.
func (m *Member) quorumReadTimeout() time.Duration { return max(ProbeTimeout, 2*m.ElectionTimeout()) }

// Health returns the health of the cluster as this node sees it. It may be called in any state.
func (n *Node) Health() health.Report {
	if !n.started.Load() {
		return health.UnknownReport("this member is starting and is still loading its snapshot and log")
	}
	return n.manager.Health()
}

// Warnings returns the problems of this node that make the cluster degraded. It may be called in any state.
func (n *Node) Warnings() (list []string) {
	if warnings := n.cfg.Replica.Warnings; warnings != nil {
		list = warnings()
	}
	if m := n.Member(); m != nil && m.schedule != nil {
		list = append(list, m.schedule.Warnings()...)
	}
	return list
}

// CheckReady returns nil if this node is a voter that can serve a linearizable read, or a client agent of a cluster
// that serves requests. It may be called in any state. See ProbeTimeout for the limit on the read.
func (n *Node) CheckReady() error {
	health := n.Health()
	m := n.Member()
	switch {
	case !health.Serves():
		return errors.New(health.Message())
	case n.State() == ClientAgent:
		return nil
	case m == nil:
		return ErrNotReady
	}
	ctx, cancel := context.WithTimeout(context.Background(), m.quorumReadTimeout())
	defer cancel()
	if _, err := m.replica.Linearizable(ctx); err != nil { // reads can fail on this member even if the cluster is healthy
		return err
	}
	return m.replica.Health().CheckVoter(&health)
}

// CheckReadable is like CheckReady, but also accepts a member that was added as a learner.
func (n *Node) CheckReadable() error {
	err := n.CheckReady()
	if errors.Is(err, health.ErrLearner) && n.Member().IsLearner() {
		return nil
	}
	return err
}

// UnavailableReason explains why a node without a member cannot serve a request. It may be called in any state.
func (n *Node) UnavailableReason() string {
	if !n.started.Load() {
		return "this member is starting; try again"
	}
	return n.manager.UnavailableReason()
}

// Stats holds operation counters since the node started.
type Stats struct {
	// ReadsSuccess and ReadsFail count calls of [Member.Get], except those that were denied.
	ReadsSuccess, ReadsFail uint64
	// Snapshots counts the open snapshots. Passwords counts the callers waiting for a password check.
	Snapshots, Passwords Gauge
	// LastBackup and LastSnapshot are the times of the cluster's last table backup and scheduled snapshot, or zero.
	LastBackup, LastSnapshot time.Time
	// SnapshotInterval is the time between scheduled snapshots, or 0 if this node has no schedule.
	SnapshotInterval time.Duration
}

// Stats returns the current counters. It may be called in any state.
func (n *Node) Stats() Stats {
	s := Stats{Passwords: n.passwords.Waiting(), Snapshots: Gauge{Limit: MaxSnapshots}}
	if m := n.Member(); m != nil {
		s.ReadsSuccess = m.readsSuccess.Load()
		s.ReadsFail = m.readsFail.Load()
		s.Snapshots = m.downloads.load()
		s.LastBackup = m.replica.LastSuccess(replica.TableBackup)
		s.LastSnapshot = m.replica.LastSuccess(replica.ScheduledSnapshot)
		if m.schedule != nil {
			s.SnapshotInterval = n.cfg.Schedule.Interval
		}
	}
	return s
}
