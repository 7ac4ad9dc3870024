package replica

import (
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
)

// earlyCompactionWarningTime is how long a member warns after an early compaction.
const earlyCompactionWarningTime = 5 * time.Minute

const (
	earlyCompactionProblem = "the v3 history is compacted before the end of its retention"
	earlyCompactionAdvice  = "it has filled the free part of the quota, so lists and resumed watches may fail; raise the quota (see 'holdfast quota get'), or lower --auto-compaction-retention"
)

// earlyCompactions tracks the entries that compacted the v3 history before the end of its retention.
type earlyCompactions struct {
	count atomic.Uint64
	last  atomic.Pointer[time.Time]
}

func (c *earlyCompactions) record(log *logs.Logger) {
	c.count.Add(1)
	c.last.Store(new(time.Now()))
	log.WarnRecurring(earlyCompactionProblem, earlyCompactionAdvice)
}

// warnings returns a warning if there has been an early compaction recently.
func (c *earlyCompactions) warnings() []string {
	if last := c.last.Load(); last == nil || time.Since(*last) > earlyCompactionWarningTime {
		return nil
	}
	return []string{earlyCompactionProblem + ": " + earlyCompactionAdvice}
}
