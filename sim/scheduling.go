package sim

import (
	"fmt"
	"strconv"
)

// Each process of a member has interrupts at one point in 1 to 1<<(fewestPoints-1), and there one time in 1 to
// 1<<(fewestTimes-1).
const (
	fewestPoints = 7
	fewestTimes  = 9
)

// interrupts draws the value of interruptVariable for a process. Half of the runs have none.
func (d draws) interrupts(life uint64) string {
	if d.at(forInterrupts, 0, 0)%2 == 0 {
		return ""
	}
	return fmt.Sprintf("%d/%d/%d", d.between(forInterrupts, life, 1, 1, 1<<31-1),
		1<<d.between(forInterrupts, life, 2, 0, fewestPoints), 1<<d.between(forInterrupts, life, 3, 0, fewestTimes))
}

// Each process of a member delays its goroutines one time in 1<<mostLate to 1<<(leastLate-1). Some
// members are delayed a lot, most hardly at all, because each delay costs a turn.
const (
	mostLate  = 4
	leastLate = 12
)

// lateness draws how often the goroutines of a process are delayed. It is the value of
// lateVariable.
func (d draws) lateness(life uint64) string {
	return strconv.FormatInt(1<<d.between(forLate, life, 0, mostLate, leastLate), 10)
}

// Prices of work, as powers of two in nanoseconds. At the highest ones writing 20 KB takes a sixth
// of a second, and a listing of a hundred keys a fifth. A member that needs seconds for each snapshot
// would never catch up in runs that keep hardly any log.
const (
	mostPerByte = 13
	leastItem   = 8
	mostPerItem = 21
)

// workPrices draws the prices of a process. It is the value of workVariable.
func (d draws) workPrices(life uint64) string {
	return fmt.Sprintf("%d/%d", int64(1)<<d.between(forWork, life, 0, 0, mostPerByte), int64(1)<<d.between(forWork, life, 1, leastItem, mostPerItem))
}
