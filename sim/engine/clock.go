package engine

import "math/bits"

// readingNanos is the virtual time that a host call for the time takes, so that a loop that waits
// for time to pass ends.
const readingNanos = 40

// MaxDriftPPM is ρ, the largest rate error of any clock, in
// parts per million. No fault makes a clock run faster than that: in any interval of true time a
// monotonic clock advances by at most 1 + ρ times its length. A clock can be slower, because it can
// stall.
const MaxDriftPPM = 10_000

const million = 1_000_000

// clock converts virtual time, which is the true time, into what the clocks of a machine show. The
// wall clock and the monotonic clock run on one oscillator. They differ in their start values, and
// only the wall clock can be set. The zero clock is exact.
//
// What the oscillator has counted at a moment is the smaller value of two lines. The line course
// rises with 1 + rate. The line limit starts at a stall: it is level during the stall and then
// rises with 1 + ρ. So a clock that has stood still then runs as fast as it may until it has caught
// up. Both lines depend on the present state only. So a caller must not ask about times before the
// last change. The own time of a process can be a few nanoseconds before it; it then gets what the
// clock showed at the change.
type clock struct {
	bootNanos int64 // the monotonic clock at virtual time 0
	wallNanos int64 // how far the wall clock is ahead of the true time, without the rate error; may be negative
	stepped   bool  // the wall clock has been set

	course line
	limit  line // meaningful if stalled
	// stalled reports that there has been a stall.
	stalled bool
}

// line is a count that is constant until a moment and rises from then on.
type line struct {
	from int64 // virtual time
	base int64 // the count at that moment
	ppm  int64 // how much faster than time it rises, in parts per million; > -million
}

// at returns the count at a moment, rounded down.
func (l line) at(virtual int64) int64 {
	d := max(virtual-l.from, 0)
	if l.ppm != 0 {
		hi, lo := bits.Mul64(uint64(d), uint64(million+l.ppm))
		q, _ := bits.Div64(hi, lo, million)
		d = int64(q)
	}
	return l.base + d
}

// when returns the first moment at which the count is n, 0 if that was before the start of the
// line. n is at most longestWait.
func (l line) when(n int64) int64 {
	if n <= l.base {
		return 0
	}
	d := n - l.base
	if l.ppm != 0 {
		slope := uint64(million + l.ppm)
		hi, lo := bits.Mul64(uint64(d), million)
		q, rest := bits.Div64(hi, lo, slope)
		if rest > 0 {
			q++
		}
		d = int64(q)
	}
	return l.from + d
}

// elapsed returns what the oscillator has counted since virtual time 0.
func (c *clock) elapsed(virtual int64) int64 {
	n := c.course.at(virtual)
	if c.stalled {
		n = min(n, c.limit.at(virtual))
	}
	return n
}

// when returns the first moment at which the oscillator has counted n.
func (c *clock) when(n int64) int64 {
	at := c.course.when(n)
	if c.stalled {
		at = max(at, c.limit.when(n))
	}
	return at
}

func (c *clock) monotonic(virtual int64) int64 { return c.bootNanos + c.elapsed(virtual) }
func (c *clock) wall(virtual int64) int64      { return EpochNanos + c.wallNanos + c.elapsed(virtual) }

// monotonicAt and wallAt return the first moment at which a clock shows a time, 0 if that was in
// the past.
func (c *clock) monotonicAt(shown int64) int64 { return c.when(shown - c.bootNanos) }
func (c *clock) wallAt(shown int64) int64      { return c.when(shown - EpochNanos - c.wallNanos) }

// setRate makes both clocks run faster than the true time by ppm parts per million from a moment
// on, or slower if ppm is negative. The limits are ±MaxDriftPPM. The clocks do not jump.
func (c *clock) setRate(virtual, ppm int64) {
	c.course = line{from: virtual, base: c.course.at(virtual), ppm: min(max(ppm, -MaxDriftPPM), MaxDriftPPM)}
}

// stall stops both clocks for some time, beginning at a moment. A stall that already lasts longer
// is not shortened.
func (c *clock) stall(virtual, nanos int64) {
	if nanos <= 0 {
		return
	}
	until := virtual + nanos
	if c.stalled {
		until = max(until, c.limit.from)
	}
	c.limit, c.stalled = line{from: until, base: c.elapsed(virtual), ppm: MaxDriftPPM}, true
}

// SetClockRate changes the rate error of the machine's clocks from now on: ppm parts per million, within
// ±MaxDriftPPM.
func (m *Machine) SetClockRate(ppm int64) {
	m.clock.setRate(m.clockChange(), ppm)
	m.clockChanged()
}

// StallClock stops the machine's clocks for some time, beginning now. Afterwards they run as fast
// as ρ allows until they have caught up. With no rate error that takes a hundred times as long as
// the stall.
func (m *Machine) StallClock(nanos int64) {
	m.clock.stall(m.clockChange(), nanos)
	m.clockChanged()
}

// StepClock sets the wall clock of the machine forward now, or back if delta is negative.
func (m *Machine) StepClock(delta int64) {
	m.clock.stepped = true
	m.clock.wallNanos += delta
	m.clockChanged()
}

// clockChange returns the time at which a change made now takes effect: not before the last time
// that the process has read.
func (m *Machine) clockChange() int64 {
	if m.proc != nil {
		return max(m.w.now, m.proc.local)
	}
	return m.w.now
}

// clockChanged wakes a waiting process, so that it computes its deadline again.
func (m *Machine) clockChanged() {
	if m.proc != nil {
		m.proc.wake(m.w.now)
	}
}

// ClockStalled reports whether the machine's clocks are stopped.
func (m *Machine) ClockStalled() bool { return m.clock.stalled && m.clock.limit.from > m.w.now }

// ClockStepped reports whether [Machine.StepClock] has been called.
func (m *Machine) ClockStepped() bool { return m.clock.stepped }
