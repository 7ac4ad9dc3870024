package sim

import (
	"fmt"
	"time"

	"holdfast/jepsen"
)

func (n *nemesis) clockRate(f *Fault) (string, func()) {
	m := n.machine(f.Member)
	m.SetClockRate(f.N)
	return fmt.Sprintf("%+d ppm", f.N), func() { m.SetClockRate(m.basePPM) }
}

// clockStall stops the clocks of a member; then they catch up.
func (n *nemesis) clockStall(f *Fault) (string, func()) {
	n.stall(n.machine(f.Member), f.For)
	return "the monotonic clock stops", nil
}

// stall stops the clocks of a member and records it: keys with a TTL may live longer by that time.
func (n *nemesis) stall(m *machine, nanos int64) {
	m.StallClock(nanos)
	n.s.w.stalls = append(n.s.w.stalls, jepsen.Stall{From: n.s.w.Now(), To: n.s.w.Now() + nanos})
}

func (n *nemesis) clockStep(f *Fault) (string, func()) {
	n.machine(f.Member).StepClock(f.N)
	return fmt.Sprintf("the wall clock jumps by %v", time.Duration(f.N).Round(time.Millisecond)), nil
}
