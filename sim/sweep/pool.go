package sweep

import (
	"context"
	"time"
)

// tickEvery is the interval between calls to the tick callback of each.
const tickEvery = 500 * time.Millisecond

// each runs up to jobs calls of do concurrently, until next is exhausted or ctx is done, and waits for them to finish.
// It calls next, done and tick from a single goroutine.
func each[J, R any](ctx context.Context, jobs int, next func() (J, bool), do func(J) R, done func(R), tick func()) {
	results := make(chan R)
	running := 0
	fill := func() {
		for running < jobs && ctx.Err() == nil {
			job, more := next()
			if !more {
				return
			}
			running++
			go func() { results <- do(job) }()
		}
	}
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	for fill(); running > 0; {
		select {
		case r := <-results:
			running--
			done(r)
			fill()
		case <-ticker.C:
			tick()
		}
	}
}

// iterate returns a function that yields the elements of list in order.
func iterate[J any](list []J) func() (J, bool) {
	return func() (job J, more bool) {
		if len(list) > 0 {
			job = list[0]
			list = list[1:]
			more = true
		}
		return job, more
	}
}
