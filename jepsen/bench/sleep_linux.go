package bench

import (
	"syscall"
	"time"
)

// preciseSleep blocks the thread for d, unless it is interrupted by a signal.
func preciseSleep(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	_ = syscall.Nanosleep(&t, nil)
}
