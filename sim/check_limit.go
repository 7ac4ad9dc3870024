package sim

import (
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/internal/cputime"
)

const (
	// checkLimit is the real-time limit for search-based checkers on an idle machine.
	checkLimit = 4 * time.Second
	// maxKeyOperations is the length of the longest history of a key that is checked for linearizability.
	maxKeyOperations = 1000
)

// checkWithinLimit calls check. Its limits are in real time, so if checkers time out after receiving less than half of
// a CPU, it repeats them with proportionally longer limits.
func checkWithinLimit(run *jepsen.Run) []jepsen.Result {
	within := func(limit time.Duration) []jepsen.Result {
		return check(run, jepsen.Limits{Total: limit, PerKey: limit / 2, KeyOperations: maxKeyOperations})
	}
	start := time.Now()
	startCPU := cputime.Used()
	results := within(checkLimit)
	slowdown := time.Since(start) / max(cputime.Used()-startCPU, time.Millisecond)
	if slowdown < 2 || !slices.ContainsFunc(results, func(r jepsen.Result) bool { return r.Verdict == jepsen.Timeout }) {
		return results
	}
	return within(checkLimit * slowdown)
}
