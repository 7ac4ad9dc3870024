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

// clockStall stops the clocks of a member; then they catch up.
func clockStall(n *nemesis, f *Fault) (string, func()) {
	stallClock(n, n.machine(f.Member), f.For)
	return "the monotonic clock stops", nil
}

// stallClock stops the clocks of a member and records it: keys with a TTL may live longer by that time.
func stallClock(n *nemesis, m *machine, nanos int64) {
	m.StallClock(nanos)
	n.s.w.stalls = append(n.s.w.stalls, jepsen.Stall{From: n.s.w.Now(), To: n.s.w.Now() + nanos})
}

func clockStep(n *nemesis, f *Fault) (string, func()) {
	n.machine(f.Member).StepClock(f.N)
	return fmt.Sprintf("the wall clock jumps by %v", time.Duration(f.N).Round(time.Millisecond)), nil
}
