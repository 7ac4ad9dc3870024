package sim

import (
	"fmt"
	"math/bits"

	"holdfast/sim/limits"
)

// Two runs of three draw some limits of the store small. Of each, one in so many limits.
var drawnLimitShares = []int64{2, 4, 12}

// Counters for the draws of limits. The value of a limit has the position of its name in the hash of
// draws, so a new limit does not change the others.
const (
	drawLimitsAtAll = iota
	drawLimitShare
)

// drawLimits draws the limits that differ from the store's own in a run. With the longest values there
// must be room for them.
func drawLimits(d draws, longestValues bool) []limits.Value {
	if !longestValues && d.at(forLimits, drawLimitsAtAll, 0)%3 == 0 {
		return nil
	}
	share := drawnLimitShares[d.at(forLimits, drawLimitShare, 0)%uint64(len(drawnLimitShares))]
	if longestValues { // they are few
		share = 1
	}
	var out []limits.Value
	for _, l := range limits.All() {
		purpose := forLimits + purpose(l.Name())
		if l.Drawn() && l.Large == longestValues && d.between(purpose, 0, 0, 0, share) == 0 {
			out = append(out, limits.Value{Limit: l.Name(), Value: d.scaled(purpose, l.Low, l.High)})
		}
	}
	return out
}

// scaled returns a number from lo to hi: lo in half of all cases, because the least room shows most.
// Of the others small ones are as likely as large ones: it draws the number of bits first.
func (d draws) scaled(p purpose, lo, hi int64) int64 {
	if d.at(p, 0, 3)%2 == 0 {
		return lo
	}
	most := int64(bits.Len64(uint64(hi))) + 1
	size := d.between(p, 0, 1, int64(bits.Len64(uint64(lo))), most)
	from, to := max(lo, int64(1)<<(size-1)), min(hi, int64(1)<<size-1)
	return d.between(p, 0, 2, from, to+1)
}

// checkLimits returns an error for limits that no run can have.
func (p *Plan) checkLimits() error {
	for i, v := range p.Limits {
		at := limits.ByName(v.Limit)
		if at < 0 {
			return fmt.Errorf("%w: plan: limits: unknown limit %q", ErrDecisions, v.Limit)
		}
		if l := limits.All()[at]; v.Value < l.Low || v.Value > l.High || !l.Drawn() {
			return fmt.Errorf("%w: plan: limits: %s: %d is out of range; expected %d to %d", ErrDecisions, v.Limit, v.Value, l.Low, l.High)
		}
		for _, other := range p.Limits[:i] {
			if other.Limit == v.Limit {
				return fmt.Errorf("%w: plan: limits: %s is listed twice; remove the duplicate", ErrDecisions, v.Limit)
			}
		}
	}
	return nil
}

// LimitProbes lists the names of the probes for limits of the store, see package limits.
func LimitProbes() []string {
	var out []string
	for _, l := range limits.All() {
		if l.Unreached == "" {
			out = append(out, l.Probe())
		}
	}
	return out
}

// chunkBytes is the limit on the size of one log entry of a restore.
const chunkBytes = "kernel.ChunkBytes"

// drawChunks splits restores into several log entries in three runs of four. No simulated store fills a real chunk.
func (p *Plan) drawChunks(d draws) {
	which := forLimits + purpose(chunkBytes)
	if (p.Restores || p.Backups) && !p.LongestValues && p.limit(chunkBytes) == 0 && d.at(which, 1, 0)%4 != 0 {
		p.Limits = append(p.Limits, limits.Value{Limit: chunkBytes, Value: d.between(which, 1, 1, 256, 2<<10)})
	}
}
