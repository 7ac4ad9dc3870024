package plan

import (
	"strings"
	"time"

	"holdfast/sim/limits"
	"holdfast/wal"
)

// resolveConflicts adjusts the combinations of choices in which a correct cluster could not make progress, or which
// would be too expensive to simulate.
func (p *Plan) resolveConflicts() {
	if p.Slowdown.Step() > 0 {
		p.fitSlowdown()
	}
	if p.LongestValues {
		p.fitLongestValues()
	}
	if p.WorkTakesTime {
		// A member that takes seconds to install a snapshot never catches up unless enough log is retained.
		p.Knobs.TrailingBytes = max(p.Knobs.TrailingBytes, 64<<10)
	}
	if len(p.Upgrades) > 0 {
		// All members must agree on some limits, and the earlier version may not have them.
		p.Limits = nil
	}
}

// minCostlySnapshotEntries is the minimum number of entries between snapshots that are large or slow.
const minCostlySnapshotEntries = 20

// fitSlowdown avoids tiny segments, messages and queues, and frequent snapshots, which would multiply the slow steps of
// each write. It also avoids timeouts that are shorter than a write.
func (p *Plan) fitSlowdown() {
	p.TimeoutNanos = int64(8 * time.Second)
	p.OpsPerSecond = min(p.OpsPerSecond, 30)
	p.LongestValues = false
	p.Knobs.SegmentBytes = wal.DefaultSegmentBytes
	p.Knobs.TrailingBytes = replicaDefaults.TrailingBytes
	p.Knobs.SnapshotEntries = max(p.Knobs.SnapshotEntries, minCostlySnapshotEntries)
	p.dropLimit(chunkBytes)
	p.dropLimits(func(l limits.Limit) bool {
		return !strings.HasPrefix(l.Package, "kernel") && l.Package != "node/internal/watch"
	})
}

// fitLongestValues lets values of a megabyte fit in the store and transfer quickly.
func (p *Plan) fitLongestValues() {
	p.WorkTakesTime = false
	p.ClientWindow = 0
	p.OpsPerSecond = min(p.OpsPerSecond, 60)
	p.TimeoutNanos = max(p.TimeoutNanos, int64(1500*time.Millisecond))
	p.Knobs.QuotaBytes = 0
	p.MinCapacityBytes = 0
	p.Knobs.SnapshotEntries = max(p.Knobs.SnapshotEntries, minCostlySnapshotEntries)
	// Every snapshot includes the history, and the clients that save snapshots share the memory of one process.
	p.Knobs.HistoryEvents = min(p.Knobs.HistoryEvents, 100)
	p.dropLimits(func(l limits.Limit) bool { return !l.Large })
}
