package node

import (
	"time"

	"holdfast/node/internal/metric"
	"holdfast/node/internal/replica"
)

// Types that appear in metrics.
type (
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

// Stats holds operation counters since the node started.
type Stats struct {
	// ReadsSuccess and ReadsFail count calls of [Member.Get], except those that were denied.
	ReadsSuccess, ReadsFail uint64
	// Snapshots counts the open snapshots. Passwords counts the callers waiting for a password check.
	Snapshots, Passwords Gauge
	// WriteCost is the cost of the expensive writes that are in progress; see [holdfast/kernel.Cost].
	WriteCost Gauge
	// LastBackup and LastSnapshot are the times of the cluster's last table backup and scheduled snapshot, or zero.
	LastBackup, LastSnapshot time.Time
	// SnapshotInterval is the time between scheduled snapshots, or 0 if this node has no schedule.
	SnapshotInterval time.Duration
}

// Stats returns the current counters. It may be called in any state.
func (n *Node) Stats() Stats {
	s := Stats{Passwords: n.passwords.Waiting(), Snapshots: Gauge{Limit: MaxSnapshots}, WriteCost: Gauge{Limit: maxPendingCost}}
	if m := n.Member(); m != nil {
		s.ReadsSuccess = m.readsSuccess.Load()
		s.ReadsFail = m.readsFail.Load()
		s.Snapshots = m.downloads.load()
		s.WriteCost = m.throttle.load()
		s.LastBackup = m.replica.LastSuccess(replica.TableBackup)
		s.LastSnapshot = m.replica.LastSuccess(replica.ScheduledSnapshot)
		if m.schedule != nil {
			s.SnapshotInterval = n.cfg.Schedule.Interval
		}
	}
	return s
}
