package plan

import (
	"fmt"
	"strings"
	"time"
)

// Slowdown makes the environment of all members slow, from some time among the faults until the end of the run. Unlike
// a fault, it is never healed, and the cluster must make progress in spite of it. The zero value is no slowdown.
type Slowdown struct {
	// AtNanos is the time at which the slowdown begins.
	AtNanos int64 `json:"at"`
	// SyncNanos is added to every fsync.
	SyncNanos int64 `json:"sync,omitempty"`
	// RoundTripNanos is added to every round trip between members.
	RoundTripNanos int64 `json:"round_trip,omitempty"`
	// PauseNanos is how long each member is suspended after each short time slice, as by a CPU quota.
	PauseNanos int64 `json:"pause,omitempty"`
}

// slowService is how long the clients of a run with a slowdown continue after the last fault.
const slowService = 20 * time.Second

// drawSlowdown decides whether the run has a slowdown, and gives such a run more time.
func (p *Plan) drawSlowdown(s seed, percent int) {
	end := p.QuietAtNanos + int64(slowService)
	if !s.enables("slowdown", percent) || end > int64(MaxDuration) {
		return
	}
	const shortest = 150 * time.Millisecond
	r := s.stream("slowdown")
	p.Slowdown.AtNanos = uniform(r, int64(WarmUp), p.QuietAtNanos)
	switch r.IntN(4) {
	case 0:
		p.Slowdown.RoundTripNanos = int64(uniform(r, shortest, 800*time.Millisecond))
	case 1:
		p.Slowdown.PauseNanos = int64(uniform(r, shortest, 800*time.Millisecond))
	default:
		p.Slowdown.SyncNanos = int64(uniform(r, shortest, time.Second))
	}
	p.EndNanos = end
}

// Step returns the duration of the slowest step, or 0 if there is no slowdown.
func (s Slowdown) Step() time.Duration {
	return time.Duration(s.SyncNanos + s.RoundTripNanos + s.PauseNanos)
}

// String describes the slowdown.
func (s Slowdown) String() string {
	var parts []string
	if s.SyncNanos > 0 {
		parts = append(parts, fmt.Sprintf("every fsync takes %v", milliseconds(s.SyncNanos)))
	}
	if s.RoundTripNanos > 0 {
		parts = append(parts, fmt.Sprintf("a round trip between members takes %v", milliseconds(s.RoundTripNanos)))
	}
	if s.PauseNanos > 0 {
		parts = append(parts, fmt.Sprintf("every member is repeatedly paused for %v", milliseconds(s.PauseNanos)))
	}
	return strings.Join(parts, ", ")
}

func milliseconds(nanos int64) time.Duration { return time.Duration(nanos).Round(time.Millisecond) }
