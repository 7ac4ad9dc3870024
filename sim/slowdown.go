package sim

import (
	"time"

	"holdfast/sim/engine"
)

const (
	// stepsPerWrite bounds the slow steps of a write: on the leader and on a follower, it can wait for the previous
	// fsync and then for its own, or it takes as many round trips.
	stepsPerWrite = 4
	// timeSlice is the longest time for which a member runs between two pauses.
	timeSlice = 200 * time.Millisecond
)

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
