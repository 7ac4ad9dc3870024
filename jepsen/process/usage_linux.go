package process

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime reads the CPU clock of a process, which has nanosecond resolution. The times in /proc have a resolution of 10
// ms, which is too coarse for short measurements.
func cpuTime(pid int) (time.Duration, error) {
	// Compute the clock ID as clock_getcpuclockid(3) does. The value 2 is CPUCLOCK_SCHED.
	clock := ^int32(pid)<<3 | 2
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("read its CPU clock: %w", err)
	}
	return time.Duration(t.Nano()), nil
}
