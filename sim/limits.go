package sim

import (
	"fmt"
	"math/bits"

	"holdfast/sim/limits"
)

// Two in three runs reduce some of the store's limits. Such a run picks n from drawnLimitShares and reduces each limit
// with probability 1/n.
var drawnLimitShares = []int64{2, 4, 12}

// Entity numbers for the random choices about limits. Each limit's value is keyed by its name, so adding a limit does
// not affect the others.
const (
	drawLimitsAtAll = iota
	drawLimitShare
)

// drawLimits chooses the store limits to override in a run. If longestValues is set, it overrides only limits that
// leave room for maximum-size values.
func drawLimits(d draws, longestValues bool) []limits.Value {
	if !longestValues && d.at(forLimits, drawLimitsAtAll, 0)%3 == 0 {
		return nil
	}
	share := drawnLimitShares[d.at(forLimits, drawLimitShare, 0)%uint64(len(drawnLimitShares))]
	if longestValues { // few limits qualify, so override all of them
		share = 1
	}
	var out []limits.Value
	for _, l := range limits.All() {
		purpose := forLimits + purpose(l.Name())
		if l.Large == longestValues && d.between(purpose, 0, 0, 0, share) == 0 {
			out = append(out, limits.Value{Limit: l.Name(), Value: d.scaled(purpose, l.Low, l.High)})
		}
	}
	return out
}

// scaled returns a number in [lo, hi]. It returns lo half of the time, because tight limits expose the most bugs.
// Otherwise the distribution is roughly log-uniform.
func (d draws) scaled(p purpose, lo, hi int64) int64 {
	if d.at(p, 0, 3)%2 == 0 {
		return lo
	}
	maxBits := int64(bits.Len64(uint64(hi))) + 1
	size := d.between(p, 0, 1, int64(bits.Len64(uint64(lo))), maxBits)
	from := max(lo, int64(1)<<(size-1))
	to := min(hi, int64(1)<<size-1)
	return d.between(p, 0, 2, from, to+1)
}

// checkLimits returns an error if a limit is unknown, out of range or duplicated.
func (p *Plan) checkLimits() error {
	for i, v := range p.Limits {
		at := limits.ByName(v.Limit)
		if at < 0 {
			return fmt.Errorf("%w: plan: limits: unknown limit %q", ErrDecisions, v.Limit)
		}
		if l := limits.All()[at]; v.Value < l.Low || v.Value > l.High {
			return fmt.Errorf("%w: plan: limits: %s: %d is out of range; expected %d to %d",
				ErrDecisions, v.Limit, v.Value, l.Low, l.High)
		}
		for _, other := range p.Limits[:i] {
			if other.Limit == v.Limit {
				return fmt.Errorf("%w: plan: limits: %s is listed twice; remove the duplicate", ErrDecisions, v.Limit)
			}
		}
	}
	return nil
}

// LimitProbes returns the names of the probes for the store's limits. See package limits.
func LimitProbes() []string {
	var out []string
	for _, l := range limits.All() {
		if l.Unreached == "" {
			out = append(out, l.Probe())
		}
	}
	return out
}

// chunkBytes names the limit on the size of each log entry of a restore.
const chunkBytes = "kernel.ChunkBytes"

// drawChunks reduces the chunk size in three of four runs, so that restores span several log entries. A simulated store
// is too small to fill a default chunk.
func (p *Plan) drawChunks(d draws) {
	which := forLimits + purpose(chunkBytes)
	if (p.Restores || p.Backups) && !p.LongestValues && p.limit(chunkBytes) == 0 && d.at(which, 1, 0)%4 != 0 {
		p.Limits = append(p.Limits, limits.Value{Limit: chunkBytes, Value: d.between(which, 1, 1, 256, 2<<10)})
	}
}
