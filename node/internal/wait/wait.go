package wait

import (
	"context"
	"time"
)

// Signal wakes the receiver of a channel with capacity 1. It never blocks, so signals may coalesce.
func Signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Sleep waits for d. It returns false as soon as ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Tick is like Sleep, but waits until the clock reaches the next multiple of interval, which must be positive. Periodic
// tasks that use it wake up together. Most of an idle member's CPU time is spent on waking up.
func Tick(ctx context.Context, interval time.Duration) bool { return Sleep(ctx, UntilTick(interval)) }

// UntilTick returns how long [Tick] would wait.
func UntilTick(interval time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(interval).Add(interval).Sub(now)
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
