package bench

import (
	"syscall"
	"time"
)

// preciseSleep blocks the thread for d. A signal may end it early.
func preciseSleep(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	_ = syscall.Nanosleep(&t, nil)
}
