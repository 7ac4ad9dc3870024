package sim

import (
	"fmt"
	"time"

	"holdfast/jepsen"
)

func clockRate(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	m.SetClockRate(f.DriftPPM)
	return fmt.Sprintf("the clocks of %s drift by %+d ppm", m.Name, f.DriftPPM), func() { m.SetClockRate(m.basePPM) }
}

// clockStall stops a member's clocks temporarily. They catch up afterward.
func clockStall(n *nemesis, f *injection) (string, func()) {
	stallClock(n, f.target, int64(f.For))
	return "the clocks of " + f.target.Name + " stop", nil
}

// stallClock stops a member's clocks and records the stall, because it can extend the lifetime of keys with a TTL.
func stallClock(n *nemesis, m *machine, nanos int64) {
	m.StallClock(nanos)
	n.s.w.stalls = append(n.s.w.stalls, jepsen.Stall{Member: m.Name, From: n.s.w.Now(), To: n.s.w.Now() + nanos})
}

func clockStep(n *nemesis, f *injection) (string, func()) {
	f.target.stepClock(f.Step)
	return fmt.Sprintf("the wall clock of %s jumps by %v", f.target.Name, f.Step.Round(time.Millisecond)), nil
}

// stepClock moves a member's wall clock, and records the step for the checkers.
func (m *machine) stepClock(step time.Duration) {
	m.w.readClock(m)
	m.StepClock(int64(step))
	m.w.readClock(m)
	m.steppedNanos += int64(step.Abs())
}
