package sim

import (
	"fmt"
	"strings"
	"time"

	"holdfast/sim/engine"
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

// slowdownOneIn is the inverse of the probability with which a run has a slowdown.
const slowdownOneIn = 10

// Timing of a run with a slowdown.
const (
	// slowRecovery is the additional time for the cluster to recover from the last fault. A restart, an election and a
	// snapshot install take about ten fsyncs each.
	slowRecovery = 30 * time.Second
	// slowService is how long the clients continue afterward, so that the checkers see a settled cluster.
	slowService = 20 * time.Second
	// slowClientTimeout is longer than any write should take.
	slowClientTimeout = 8 * time.Second
	// slowOpsPerSecond keeps the longer run about as expensive as others.
	slowOpsPerSecond = 15
	// stepsPerWrite bounds the slow steps of a write: on the leader and on a follower, it can wait for the previous
	// fsync and then for its own, or it takes as many round trips.
	stepsPerWrite = 4
	// timeSlice is the longest time for which a member runs between two pauses.
	timeSlice = 200 * time.Millisecond
)

// Entity numbers for the random choices about the slowdown.
const (
	drawSlowdownAtAll = iota
	drawSlowdownAt
	drawSlowdownKind
	drawSlowdownSize
)

// drawSlowdown decides whether the run has a slowdown, and gives such a run more time.
func (p *Plan) drawSlowdown(d draws) {
	if d.at(forSlowdown, drawSlowdownAtAll, 0)%slowdownOneIn != 0 {
		return
	}
	end := p.QuietAtNanos + int64(slowRecovery+slowService)
	if end > int64(MaxDuration) { // the longest runs leave no time for the recovery
		return
	}
	upTo := func(longest time.Duration) int64 {
		return d.between(forSlowdown, drawSlowdownSize, 0, int64(150*time.Millisecond), int64(longest))
	}
	p.Slowdown.AtNanos = d.between(forSlowdown, drawSlowdownAt, 0, firstFault, p.QuietAtNanos)
	switch d.at(forSlowdown, drawSlowdownKind, 0) % 4 {
	case 0:
		p.Slowdown.RoundTripNanos = upTo(800 * time.Millisecond)
	case 1:
		p.Slowdown.PauseNanos = upTo(800 * time.Millisecond)
	default:
		p.Slowdown.SyncNanos = upTo(time.Second)
	}
	p.EndNanos = end
	p.TimeoutNanos = int64(slowClientTimeout)
	p.OpsPerSecond = min(p.OpsPerSecond, slowOpsPerSecond)

	// Tiny segments, messages and queues, and frequent snapshots, would multiply the slow steps of each write.
	p.Knobs.SegmentBytes = daemonKnobs.SegmentBytes
	p.Knobs.TrailingBytes = daemonKnobs.TrailingBytes
	p.Knobs.SnapshotEntries = max(p.Knobs.SnapshotEntries, longestSnapshotEntries)
	p.LongestValues = false
	p.Limits = nil
	if p.hasUsers() {
		p.setLimit(passwordMemory, minPasswordMemory)
	}
}

// step returns the duration of the slowest step, or 0 if there is no slowdown.
func (s Slowdown) step() time.Duration {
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

// recoveredAt returns the time from which the deadlines for a recovery count. It is the start of the quiet period, or
// later if the run has a slowdown.
func (p *Plan) recoveredAt() int64 {
	if p.Slowdown.step() > 0 {
		return p.QuietAtNanos + int64(slowRecovery)
	}
	return p.QuietAtNanos
}

// slowed reports whether the plan's slowdown has begun.
func (w *world) slowed() bool {
	return w.plan.Slowdown.step() > 0 && w.Now() >= w.plan.Slowdown.AtNanos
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
		m.PausedUntil = max(m.PausedUntil, w.Now()+w.plan.Slowdown.PauseNanos)
		w.At(m.PausedUntil, func() { s.throttle(m, n+1) })
	})
}
