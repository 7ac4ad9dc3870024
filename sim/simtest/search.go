package simtest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"sync"
)

// lookahead is the number of outcomes per worker that can wait for an earlier run, which may be much slower.
const lookahead = 4

var errGoexit = errors.New("System.Invariant or System.Progress called t.Fatal or require; return a result instead")

// runAll simulates runs on all CPUs, and returns their outcomes in order. When the caller stops, so do the later runs.
func (s *simulator) runAll(ctx context.Context, ids iter.Seq[runID]) iter.Seq[outcome] {
	return func(yield func(outcome) bool) {
		workers := make(chan struct{}, runtime.GOMAXPROCS(0))
		outcomes := make(chan chan outcome, lookahead*cap(workers))
		unwanted := make(chan struct{})
		var wg sync.WaitGroup
		defer wg.Wait()
		defer close(unwanted)
		wg.Go(func() {
			defer close(outcomes)
			for id := range ids {
				result := make(chan outcome, 1)
				select {
				case outcomes <- result:
				case <-unwanted:
					return
				}
				if workers <- struct{}{}; isClosed(unwanted) {
					return
				}
				wg.Go(func() {
					o := outcome{failure: &failure{id: id, kind: unchecked, err: errGoexit}}
					defer func() {
						result <- o
						<-workers
					}()
					o = s.run(ctx, id, unwanted)
				})
			}
		})
		for result := range outcomes {
			if !yield(<-result) {
				return
			}
		}
	}
}

// totals describes the seeds that have passed.
type totals struct {
	seeds, duringFaults int
	printed             tally
	idle                []runID // the seeds without progress during their faults
}

// search runs the seeds from first to last, until one fails. It calls passed for the others, in order.
func (s *simulator) search(ctx context.Context, first runID, last uint64, passed func(seed uint64)) (t totals, _ *failure) {
	ids := func(yield func(runID) bool) {
		for id := first; id.seed <= last && yield(id); id.seed++ {
		}
	}
	for o := range s.runAll(ctx, ids) {
		if o.failure != nil {
			return t, o.failure
		}
		t.seeds++
		t.duringFaults += o.duringFaults
		t.printed = t.printed.add(o.log)
		if o.duringFaults == 0 {
			t.idle = append(t.idle, o.id)
		}
		passed(o.id.seed)
	}
	return t, nil
}

// checkProgressDuringFaults returns a failure if seeds have passed only because their faults met no work. Faults can block
// everything in one seed, but not in most. A single seed is therefore judged by whether it has progress without its faults.
func (s *simulator) checkProgressDuringFaults(ctx context.Context, t totals) *failure {
	if 2*len(t.idle) <= t.seeds {
		return nil
	}
	calm := *s
	calm.calm = true
	shown := calm.run(ctx, runID{seed: t.idle[0].seed}, nil)
	var advice string
	switch {
	case shown.failure != nil && shown.failure.kind == stopped:
		return shown.failure
	case shown.failure != nil:
		advice = fmt.Sprintf("without faults, the seed fails: %s: %v", shown.failure.kind, shown.failure.err)
	case shown.duringFaults == 0:
		advice = fmt.Sprintf("even without faults, nothing succeeds in the first %v; look in the log for what the clients or the "+
			"servers wait for, or increase System.Duration", s.Duration)
	case t.seeds == 1:
		return nil
	default:
		shown = s.run(ctx, t.idle[0], nil)
		advice = "the system recovers too slowly; shorten the clients' timeouts and retry delays, or increase System.Duration"
	}
	return &failure{id: shown.id, kind: idle, log: shown.log, err: fmt.Errorf(
		"in %d of %d seeds, no operation succeeded between the end of the first fault and the end of the last; %s", len(t.idle), t.seeds, advice)}
}
