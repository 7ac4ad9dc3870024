package sim

import (
	"fmt"
	"strconv"
)

// Each process enables one in 2^i preemption points, and an enabled point yields with probability 1/2^j. maxPointShift
// and maxRateShift are the exclusive upper bounds of i and j.
const (
	maxPointShift = 7
	maxRateShift  = 9
)

// sleepBoost is limited by goroutines that pass many points, such as raft's main loop, which must keep up with the
// clients.
const sleepBoost = 5

// interrupts returns the value of build.InterruptsEnv for a process. If often is set, all points are enabled, and
// goroutines sleep at them sleepBoost times as often.
func (d draws) interrupts(life uint64, often bool) string {
	salt := d.between(forInterrupts, life, 1, 1, 1<<31-1)
	if often {
		// A yield rarely lets a whole operation overtake.
		return fmt.Sprintf("%d/1/%d/%d", salt, 1<<maxRateShift, sleepBoost)
	}
	return fmt.Sprintf("%d/%d/%d",
		salt, 1<<d.between(forInterrupts, life, 2, 0, maxPointShift), 1<<d.between(forInterrupts, life, 3, 0, maxRateShift))
}

// Each process delays one in 2^n goroutine wake-ups, where n is in [minDelayShift, maxDelayShift). Most processes are
// rarely delayed, because each delay costs a turn.
const (
	minDelayShift = 4
	maxDelayShift = 12
)

// delays returns the value of build.DelayEnv, which sets how often a process's goroutines are delayed.
func (d draws) delays(life uint64) string {
	return strconv.FormatInt(1<<d.between(forLate, life, 0, minDelayShift, maxDelayShift), 10)
}

// Bounds on the virtual time charged per byte and per item, as base-2 logarithms of nanoseconds. At the upper bounds,
// writing 20 KB takes about 1/6 s and listing 100 keys about 1/5 s. With higher costs, snapshots would take seconds,
// and members could never catch up in runs that retain little log.
const (
	maxByteCost = 13
	minItemCost = 8
	maxItemCost = 21
)

// cpuCosts returns the value of build.WorkEnv, which sets a process's per-byte and per-item costs.
func (d draws) cpuCosts(life uint64) string {
	return fmt.Sprintf("%d/%d",
		int64(1)<<d.between(forWork, life, 0, 0, maxByteCost),
		int64(1)<<d.between(forWork, life, 1, minItemCost, maxItemCost))
}
