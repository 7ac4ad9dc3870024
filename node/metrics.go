package node

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/kernel/mvcc"
	"holdfast/node/backup/schedule"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/replica"
)

// Types that appear in metrics.
type (
	Metrics         = replica.Metrics         // a member's counters
	FollowerMetrics = replica.FollowerMetrics // the leader's counters for one follower
	PeerMetrics     = replica.PeerMetrics     // a member's counters for one other member
	TransferMetrics = replica.TransferMetrics // the snapshot transfers to or from one member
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
	// V3Reads counts the operations of the v3 requests that changed nothing. RangeTime holds the durations of the calls of
	// [V3.Page], and DownloadTime how long each result of [Member.Snapshot] was open, in nanoseconds.
	V3Reads                 mvcc.Counts
	RangeTime, DownloadTime Histogram
	// Promotions counts the successful calls of [Member.PromoteMember], and FailedPromotions the others, by reason.
	Promotions       uint64
	FailedPromotions map[string]uint64
	// Snapshots counts the open snapshots. Passwords counts the callers waiting for a password check.
	Snapshots, Passwords Gauge
	// WriteCost is the cost of the expensive writes that are in progress; see [holdfast/kernel.Cost].
	WriteCost Gauge
	// LastBackup and LastSnapshot are the times of the cluster's last table backup and scheduled snapshot, or zero.
	LastBackup, LastSnapshot time.Time
	// SnapshotInterval is the time between scheduled snapshots, or 0 if this node has no schedule.
	SnapshotInterval time.Duration
	// LogInterval is the time between uploads of the log, or 0 if they are off.
	LogInterval time.Duration
	// LogLag is the lag of those uploads, and Recoverable is the time of the newest recoverable entry. Both are zero on a
	// follower, and Recoverable stays zero until a new leader has caught up; see [holdfast/node/backup/schedule.LogStatus].
	LogLag      time.Duration
	Recoverable time.Time
	// BackupStopped is the result of [holdfast/node/backup/schedule.Schedule.Stopped].
	BackupStopped bool
	// UnexpectedlyOpen is set if authentication is disabled, although this member has Config.InitialRootPassword or Config.UsersFile.
	UnexpectedlyOpen bool
}

// Stats returns the current counters. It may be called in any state.
func (n *Node) Stats() Stats {
	s := Stats{Passwords: n.passwords.Waiting(), Snapshots: Gauge{Limit: MaxSnapshots}, WriteCost: Gauge{Limit: maxPendingCost}}
	if m := n.Member(); m != nil {
		s.ReadsSuccess = m.readsSuccess.Load()
		s.ReadsFail = m.readsFail.Load()
		s.V3Reads = mvcc.Counts{Ranges: m.v3Ranges.Load(), Txns: m.v3ReadTxns.Load()}
		s.RangeTime = m.rangeTime.Read()
		s.DownloadTime = m.downloadTime.Read()
		s.Promotions, s.FailedPromotions = m.promotions.load()
		s.Snapshots = m.downloads.load()
		s.WriteCost = m.throttle.load()
		s.UnexpectedlyOpen = m.isUnexpectedlyOpen()
		s.LastBackup, _ = schedule.TableBackup.LastSuccess(m.replica)
		s.LastSnapshot, _ = schedule.ScheduledSnapshot.LastSuccess(m.replica)
		if m.schedule != nil {
			s.SnapshotInterval = n.cfg.Schedule.Interval
			s.LogInterval = n.cfg.Schedule.LogInterval
			s.BackupStopped = m.schedule.Stopped()
			status, _ := m.schedule.LogStatus()
			s.LogLag = status.Lag
			if status.CaughtUp && len(status.Ranges) > 0 {
				s.Recoverable = status.Ranges[len(status.Ranges)-1].Last.Time
			}
		}
	}
	return s
}

// countV3Read counts a read-only operation that has succeeded.
func (m *Member) countV3Read(op mvcc.Op, result *mvcc.Result) {
	var counts mvcc.Counts
	counts.Count(op, result)
	m.v3Ranges.Add(counts.Ranges)
	if counts.Txns > 0 {
		m.v3ReadTxns.Add(counts.Txns)
	}
}

// promotionFailures lists the reasons by which failed promotions are counted.
var promotionFailures = [...]error{ErrNotLearner, ErrNotStarted, ErrLagging, ErrNoMember, ErrRemoved}

// promotionCounts counts the outcomes of [Member.PromoteMember].
type promotionCounts struct {
	succeeded, otherFailures atomic.Uint64
	failed                   [len(promotionFailures)]atomic.Uint64
}

func (p *promotionCounts) count(err error) {
	reason := slices.IndexFunc(promotionFailures[:], func(known error) bool { return errors.Is(err, known) })
	switch {
	case err == nil:
		p.succeeded.Add(1)
	case reason >= 0:
		p.failed[reason].Add(1)
	default:
		p.otherFailures.Add(1)
	}
}

func (p *promotionCounts) load() (succeeded uint64, failed map[string]uint64) {
	failed = map[string]uint64{"other": p.otherFailures.Load()}
	for i, reason := range promotionFailures {
		failed[reason.Error()] = p.failed[i].Load()
	}
	return p.succeeded.Load(), failed
}
