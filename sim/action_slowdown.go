package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/sim/engine"
	"holdfast/sim/fault"
)

// timeSlice is the longest time for which a member runs between two pauses.
const timeSlice = 200 * time.Millisecond

// slowed reports whether the plan's slowdown has begun.
func (w *world) slowed() bool {
	return w.plan.Slowdown.Step() > 0 && w.Now() >= w.plan.Slowdown.AtNanos
}

// slowDown begins the plan's slowdown.
func (s *scenario) slowDown() {
	w := s.w
	slowdown := w.plan.Slowdown
	w.log("all", "slowdown", "from now on, "+slowdown.String())
	w.reached(probeSlowdown)
	for _, m := range s.members {
		for _, other := range s.members {
			w.net.SetDistance(m.Index, other.Index, slowdown.RoundTripNanos/2)
		}
		m.slowSyncNanos = slowdown.SyncNanos
		if slowdown.PauseNanos > 0 {
			s.throttle(&m.Machine, 0)
		}
	}
}

// throttle lets a machine run for its nth time slice, pauses it, and repeats.
func (s *scenario) throttle(m *engine.Machine, n uint64) {
	w := s.w
	slice := w.draws.between(forTimeSlice, uint64(m.Index), n, int64(timeSlice)/4, int64(timeSlice))
	w.At(w.Now()+slice, func() {
		m.Pause(w.plan.Slowdown.PauseNanos)
		w.At(m.PausedUntil, func() { s.throttle(m, n+1) })
	})
}

// A gradual slowdown begins with firstDelay, and grows by a fifth at each step. It reaches a second after six seconds.
const (
	firstDelay   = 25 * time.Millisecond
	slowdownStep = 300 * time.Millisecond
)

// gradualSlowdown slows one member down in steps that are too small to look like a failure.
func gradualSlowdown(n *nemesis, f *injection) (string, func()) {
	w := n.s.w
	m := f.target
	set := func(delay int64) {
		switch f.Variant {
		case fault.Disk:
			m.cond.syncDelay = delay
		case fault.CPU:
			m.LagNanos = delay
		default:
			n.withEachPeer(m, func(other *machine) func() {
				return n.degrade(m, other, delay, func(c *engine.Condition, delay int64) { c.ExtraNanos = delay })
			})
		}
	}
	var step func(delay time.Duration)
	step = func(delay time.Duration) {
		set(int64(delay))
		w.after(slowdownStep, func() {
			if slices.Contains(n.active, f) {
				step(min(delay*6/5, f.Delay))
			}
		})
	}
	step(min(firstDelay, f.Delay))
	const effect = "the latency of the %s of %s grows toward %v"
	return fmt.Sprintf(effect, f.Variant, m.Name, f.Delay.Round(time.Millisecond)), func() { set(0) }
}
