package kernel

import (
	"cmp"
	"fmt"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
)

// Retention specifies how much of the v3 history the cluster keeps. A revision is compacted once it is covered by
// neither field. The zero value keeps DefaultRetention, and older revisions too while the history is within its
// reserve and within 256 MiB.
//
// The history may use its reserve, which is an eighth of [Usage.Budget], and the part of the budget that the store leaves
// free, as far as that borrows no memory. Beyond that, it is compacted early, regardless of the retention.
type Retention struct {
	// Time is how long a revision remains readable after a later one was created.
	Time clustertime.Time
	// Revisions is the number of revisions before the current one that remain readable.
	Revisions int64
}

// DefaultRetention is twice the interval at which Kubernetes compacts, because it expects to be the only one that does.
const DefaultRetention = 10 * 60 * clustertime.Second

// String describes the retention, such as "3600 s" or "1000 revisions and at least 300 s".
func (r Retention) String() string {
	seconds := float64(cmp.Or(r.Time, DefaultRetention)) / float64(clustertime.Second)
	if r.Revisions == 0 {
		return fmt.Sprintf("%.10g s", seconds)
	}
	return fmt.Sprintf("%d revisions and at least %.10g s", r.Revisions, float64(r.Time)/float64(clustertime.Second))
}

func (r Retention) valid() bool {
	return r.Time >= 0 && r.Time <= clustertime.Max && r.Revisions >= 0
}

// v3HistoryReserve returns the size that the v3 history may have even if the store has used up its budget.
func v3HistoryReserve(budget int64) int64 {
	return max(cmp.Or(budget, DefaultQuotaBytes)/v3HistoryDivisor, minV3HistoryReserve)
}

// V3HistoryLimit returns the size in bytes beyond which the v3 history is compacted early.
func (u Usage) V3HistoryLimit() int64 {
	shared := u.baseBudget()
	if u.Memory != 0 {
		shared = min(shared, u.Memory-u.Staged) // the history yields to a restore that borrows memory
	}
	return v3HistoryReserve(u.Budget()) + max(shared-u.Size, 0)
}

// oldestRetained returns the oldest revision that the retention of any member covers at a cluster time.
func (s *State) oldestRetained(history *mvcc.History, now clustertime.Time) int64 {
	oldest := history.Revision
	keepsDefault := len(s.cluster.settings) == 0
	for i := range s.cluster.settings {
		m := &s.cluster.settings[i]
		if m.Retention == (Retention{}) {
			keepsDefault = true
			continue
		}
		oldest = min(oldest, history.RevisionAt(int64(now-m.Retention.Time)), history.Revision-m.Retention.Revisions)
	}
	if keepsDefault {
		extraBytes := v3HistoryReserve(min(s.Usage().Budget(), DefaultQuotaBytes))
		oldest = min(oldest, history.RevisionAt(int64(now-DefaultRetention)), history.OldestWithin(extraBytes))
	}
	return oldest
}

// CompactionDue reports whether an entry would compact the v3 history after this much more cluster time has passed, or
// would free more of what is compacted.
func (s *State) CompactionDue(after clustertime.Time) bool {
	history := s.v3.Keys.History()
	return history.Trimmable() || isCompactable(&history, s.oldestRetained(&history, s.clock.now+after))
}

// isCompactable reports whether a compaction to a revision would discard anything. Revision 1 is the empty store.
func isCompactable(history *mvcc.History, revision int64) bool {
	return revision > max(history.Compacted, 1)
}

// compactHistory runs at the end of each entry. It compacts what exceeds the retention or the limit of the v3 history,
// and reports whether the limit took precedence.
func (s *State) compactHistory() (early bool) {
	history := s.v3.Keys.History()
	oldestRetained := s.oldestRetained(&history, s.clock.now)
	oldestFitting := history.OldestWithin(s.Usage().V3HistoryLimit())
	revision := max(oldestRetained, oldestFitting)
	if !isCompactable(&history, revision) {
		return false
	}
	_ = s.v3.Keys.Compact(revision) // it cannot fail, because the revision is in the history
	s.activity.Compacted = true
	return oldestFitting > oldestRetained
}
