package sim

import (
	"fmt"
	"time"

	"holdfast/jepsen"
)

func clockRate(n *nemesis, f *Fault) (string, func()) {
	m := n.machine(f.Member)
	m.SetClockRate(f.N)
	return fmt.Sprintf("%+d ppm", f.N), func() { m.SetClockRate(m.basePPM) }
}

// clockStall stops a member's clocks temporarily. They catch up afterward.
func clockStall(n *nemesis, f *Fault) (string, func()) {
	stallClock(n, n.machine(f.Member), f.For)
	return "the monotonic clock stops", nil
}

// stallClock stops a member's clocks and records the stall, because it can extend the lifetime of keys with a TTL.
func stallClock(n *nemesis, m *machine, nanos int64) {
	m.StallClock(nanos)
	n.s.w.stalls = append(n.s.w.stalls, jepsen.Stall{From: n.s.w.Now(), To: n.s.w.Now() + nanos})
}

func clockStep(n *nemesis, f *Fault) (string, func()) {
	n.machine(f.Member).StepClock(f.N)
	return fmt.Sprintf("the wall clock jumps by %v", time.Duration(f.N).Round(time.Millisecond)), nil
}
