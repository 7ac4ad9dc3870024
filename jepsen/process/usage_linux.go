package process

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime reads the CPU clock of a process. It counts nanoseconds. The times in /proc count hundredths of a second,
// so short work costs nothing there.
func cpuTime(pid int) (time.Duration, error) {
	// The id that clock_getcpuclockid(3) computes. 2 stands for the time that the scheduler has counted.
	clock := ^int32(pid)<<3 | 2
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("read its CPU clock: %w", err)
	}
	return time.Duration(t.Nano()), nil
}
