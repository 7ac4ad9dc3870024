package replica

import (
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/health"
)

// earlyCompactionWarningTime is how long a member warns after an early compaction.
const earlyCompactionWarningTime = 5 * time.Minute

// earlyCompactions tracks the entries that compacted the v3 history before the end of its retention.
type earlyCompactions struct {
	count atomic.Uint64
	last  atomic.Pointer[time.Time]
}

// record counts an early compaction of the state, and logs the first of a series.
func (c *earlyCompactions) record(log *logs.Logger, state *kernel.State) {
	if !c.recent() {
		log.Warnf("%s", health.EarlyCompactionWarning(state.View()))
	}
	c.count.Add(1)
	c.last.Store(new(time.Now()))
}

// recent reports whether there has been an early compaction within earlyCompactionWarningTime.
func (c *earlyCompactions) recent() bool {
	last := c.last.Load()
	return last != nil && time.Since(*last) <= earlyCompactionWarningTime
}
