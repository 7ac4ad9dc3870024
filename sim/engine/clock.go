package engine

import (
	"math/bits"
	"time"
)

// readingNanos is the virtual time consumed by each clock reading, so that a busy-wait loop terminates.
const readingNanos = 40

// MaxDriftPPM is ρ, the maximum rate error of a clock, in parts per million. Even with faults, a monotonic clock
// advances by at most (1 + ρ)·t in t nanoseconds of virtual time. There is no lower bound, because a clock can stall.
const MaxDriftPPM = 10_000

const million = 1_000_000

// clock converts virtual time, which is the true time, into a machine's clock readings. The wall clock and the
// monotonic clock share one oscillator; only the wall clock can be set. The zero value is an exact clock.
//
// The oscillator count is the minimum of two lines. The course line has slope 1 + rate. The limit line is flat during a
// stall and then has slope 1 + ρ, so a stalled clock catches up at the maximum rate. No history is kept, so callers
// must not query times before the last change. A process's local time can precede that change by a few nanoseconds; it
// then gets the reading at the time of the change.
type clock struct {
	bootNanos int64 // monotonic clock reading at virtual time 0
	wallNanos int64 // wall clock offset from virtual time, excluding drift; may be negative
	stepped   bool  // StepClock has been called

	course line
	limit  line // valid only if stalled is set
	// stalled is set once the clock has stalled.
	stalled bool
}

// line is a counter that is constant until a start time and then increases linearly.
type line struct {
	from int64 // start time, in virtual nanoseconds
	base int64 // counter value at the start time
	ppm  int64 // rate error in parts per million; must be greater than -million
}

// at returns the counter value at the given time, rounded down.
func (l line) at(virtual int64) int64 {
	d := max(virtual-l.from, 0)
	if l.ppm != 0 {
		hi, lo := bits.Mul64(uint64(d), uint64(million+l.ppm))
		q, _ := bits.Div64(hi, lo, million)
		d = int64(q)
	}
	return l.base + d
}

// when returns the earliest time at which the counter reaches n, or 0 if it did so before the line starts. n must not
// exceed longestWait.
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

// elapsed returns the oscillator count since virtual time 0.
func (c *clock) elapsed(virtual int64) int64 {
	n := c.course.at(virtual)
	if c.stalled {
		n = min(n, c.limit.at(virtual))
	}
	return n
}

// when returns the earliest time at which the oscillator count reaches n.
func (c *clock) when(n int64) int64 {
	at := c.course.when(n)
	if c.stalled {
		at = max(at, c.limit.when(n))
	}
	return at
}

func (c *clock) monotonic(virtual int64) int64 { return c.bootNanos + c.elapsed(virtual) }
func (c *clock) wall(virtual int64) int64      { return EpochNanos + c.wallNanos + c.elapsed(virtual) }

// monotonicAt and wallAt return the earliest virtual time at which the clock reaches the given reading, or 0 if that is
// in the past.
func (c *clock) monotonicAt(shown int64) int64 { return c.when(shown - c.bootNanos) }
func (c *clock) wallAt(shown int64) int64      { return c.when(shown - EpochNanos - c.wallNanos) }

// setRate sets the rate error of both clocks from the given time on, clamped to ±MaxDriftPPM. The clocks do not jump.
func (c *clock) setRate(virtual, ppm int64) {
	c.course = line{from: virtual, base: c.course.at(virtual), ppm: min(max(ppm, -MaxDriftPPM), MaxDriftPPM)}
}

// stall stops both clocks for nanos, starting at the given time. It never shortens a stall in progress.
func (c *clock) stall(virtual, nanos int64) {
	if nanos <= 0 {
		return
	}
	until := virtual + nanos
	if c.stalled {
		until = max(until, c.limit.from)
	}
	c.limit = line{from: until, base: c.elapsed(virtual), ppm: MaxDriftPPM}
	c.stalled = true
}

// SetClockRate sets the rate error of the machine's clocks to ppm parts per million, clamped to ±MaxDriftPPM.
func (m *Machine) SetClockRate(ppm int64) {
	m.clock.setRate(m.clockChange(), ppm)
	m.clockChanged()
}

// StallClock stops the machine's clocks for nanos nanoseconds. They then run fast by MaxDriftPPM until they have caught
// up, which takes about a hundred times as long as the stall.
func (m *Machine) StallClock(nanos int64) {
	m.clock.stall(m.clockChange(), nanos)
	m.clockChanged()
}

// StepClock moves the machine's wall clock by delta nanoseconds, which may be negative. The monotonic clock is
// unaffected.
func (m *Machine) StepClock(delta int64) {
	m.clock.stepped = true
	m.clock.wallNanos += delta
	m.clockChanged()
}

// clockChange returns the time at which a clock change takes effect, which is never before the process's last clock
// reading.
func (m *Machine) clockChange() int64 {
	if m.proc != nil {
		return max(m.w.now, m.proc.local)
	}
	return m.w.now
}

// clockChanged wakes a waiting process so that it recomputes its deadline.
func (m *Machine) clockChanged() {
	if m.proc != nil {
		m.proc.wake(m.w.now)
	}
}

// ClockStalled reports whether the machine's clocks are stopped.
func (m *Machine) ClockStalled() bool { return m.clock.stalled && m.clock.limit.from > m.w.now }

// ClockStepped reports whether [Machine.StepClock] has been called.
func (m *Machine) ClockStepped() bool { return m.clock.stepped }

// WallClock returns the time that the machine's wall clock shows.
func (m *Machine) WallClock() time.Time { return time.Unix(0, m.clock.wall(m.clockChange())) }

// ClockOffset returns how far the machine's wall clock is ahead of the true time, in nanoseconds.
func (m *Machine) ClockOffset() int64 { return m.clock.wall(m.w.now) - EpochNanos - m.w.now }
