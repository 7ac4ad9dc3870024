package plan

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/sim/fault"
	"holdfast/sim/limits"
)

// Names of the limits that the checkers depend on.
const (
	// MinHistoryBytes is the minimum byte budget of the v2 event history.
	MinHistoryBytes = "kernel.MinHistoryBytes"
	// V3BacklogBytes limits the compacted events that running watches can still read.
	V3BacklogBytes = "node/internal/watch.maxV3BacklogBytes"
)

// Names of other limits that plans refer to.
const (
	chunkBytes         = "kernel.ChunkBytes"
	v3HistoryDivisor   = "kernel.v3HistoryDivisor"
	v3MinReserve       = "kernel.minV3HistoryReserve"
	v3DefaultRetention = "kernel.DefaultRetention"
	v3BlockEvents      = "kernel/mvcc.maxBlockEvents"
	v3BlockBytes       = "kernel/mvcc.maxBlockBytes"
	v2BacklogBytes     = "node/internal/watch.maxBacklogBytes"
	logCacheBytes      = "wal.DefaultCacheBytes"
	basePause          = "node/backup/schedule.basePause"
	maxRetryPause      = "node/backup/schedule.maxRetryPause"
)

// drawLimits chooses the store's limits to reduce.
func (p *Plan) drawLimits(s seed) {
	percent := oneOf(s.stream("limits"), 0, 8, 25, 50)
	for _, l := range limits.All() {
		// Only the longest values can reach the large limits.
		if l.Large && p.LongestValues || !l.Large && s.enables(l.Name(), percent) {
			p.reduceLimit(s, l.Name())
		}
	}
	// A simulated store is too small to fill a default chunk.
	if p.provides(fault.Restores) && s.enables("restores in several entries", 70) {
		p.setLimit(chunkBytes, uniform[int64](s.stream(chunkBytes), 256, 2<<10))
	}
}

// drawSmallBacklogs makes slow watchers fall out of the history and overflow the backlogs. That takes several small limits
// together, which independent choices rarely produce. Runs with the default limits keep them, because they are measured.
func (p *Plan) drawSmallBacklogs(s seed) {
	if !p.HasSmallLimits() || !s.enables("small backlogs", 60) {
		return
	}
	p.reduceLimit(s, V3BacklogBytes)
	p.reduceLimit(s, v3BlockEvents) // a compaction releases only whole blocks
	if slices.ContainsFunc(p.Workloads, func(w Work) bool { return w.Name == "watch" }) {
		p.reduceLimit(s, v2BacklogBytes)
		p.Knobs.HistoryEvents = min(p.Knobs.HistoryEvents, uniform(s.stream("small backlogs"), 8, 16))
		p.drawClientWindow(s)
	}
}

// drawCrowdedEntries makes concurrent commands share a log entry, and exceed its limits on work.
func (p *Plan) drawCrowdedEntries(s seed) {
	if p.HasSmallLimits() && s.enables("crowded entries", 30) {
		for _, name := range []string{"node/internal/replica.maxInflight", "kernel.maxEntryScan", "kernel/mvcc.spareKeys"} {
			p.setLimit(name, 1)
		}
	}
}

// reduceLimit overrides the named limit. Half of the seeds choose its minimum, because tight limits expose the most bugs.
func (p *Plan) reduceLimit(s seed, name string) {
	l := limits.All()[limits.ByName(name)]
	r := s.stream(name)
	p.setLimit(name, oneOf(r, l.Low, logUniform(r, l.Low, l.High)))
}

// Limit returns the plan's override for the named limit, or 0 if there is none.
func (p *Plan) Limit(name string) int64 {
	if i := slices.IndexFunc(p.Limits, func(v limits.Value) bool { return v.Limit == name }); i >= 0 {
		return p.Limits[i].Value
	}
	return 0
}

// HasSmallLimits reports whether the plan reduces any limit that can affect clients. The pauses of the backup cannot.
func (p *Plan) HasSmallLimits() bool {
	return slices.ContainsFunc(p.Limits, func(v limits.Value) bool { return v.Limit != basePause && v.Limit != maxRetryPause })
}

// KernelLimits returns the plan's overrides for the limits of the state machine.
func (p *Plan) KernelLimits() []limits.Value {
	return slices.DeleteFunc(slices.Clone(p.Limits), func(v limits.Value) bool { return !strings.HasPrefix(v.Limit, "kernel") })
}

// setLimit overrides the named limit, replacing any previous override.
func (p *Plan) setLimit(name string, value int64) {
	p.dropLimit(name)
	p.Limits = append(p.Limits, limits.Value{Limit: name, Value: value})
}

// dropLimit restores a limit to its production value.
func (p *Plan) dropLimit(name string) {
	p.Limits = slices.DeleteFunc(p.Limits, func(v limits.Value) bool { return v.Limit == name })
	if len(p.Limits) == 0 {
		p.Limits = nil // as after a decision log is read
	}
}

// dropLimits restores the limits that satisfy a condition.
func (p *Plan) dropLimits(condition func(limits.Limit) bool) {
	for _, l := range limits.All() {
		if condition(l) {
			p.dropLimit(l.Name())
		}
	}
}

// AutoCompaction reports whether the members may compact the v3 history on their own. Unless a retention is set, they
// keep the reserve, and clients compact long before the history reaches the default reserve.
func (p *Plan) AutoCompaction() bool {
	smallReserve := p.Limit(v3MinReserve) > 0 && (p.Limit(v3HistoryDivisor) > 0 || p.Knobs.QuotaBytes > 0)
	return smallReserve || p.Knobs.RetentionTime > 0 || p.Knobs.RetentionRevisions > 0
}

// checkLimits returns an error if a limit is unknown, out of range or duplicated.
func (p *Plan) checkLimits() error {
	for i, v := range p.Limits {
		at := limits.ByName(v.Limit)
		if at < 0 {
			return fmt.Errorf("plan: limits: unknown limit %q", v.Limit)
		}
		if l := limits.All()[at]; v.Value < l.Low || v.Value > l.High {
			return fmt.Errorf("plan: limits: %s: %d is out of range; expected %d to %d",
				v.Limit, v.Value, l.Low, l.High)
		}
		for _, other := range p.Limits[:i] {
			if other.Limit == v.Limit {
				return fmt.Errorf("plan: limits: %s is listed twice; remove the duplicate", v.Limit)
			}
		}
	}
	return nil
}
