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

// checkWithinLimit runs checkers. Their limits are in real time, so if they time out after receiving less than half of
// a CPU, it repeats them with proportionally longer limits.
func checkWithinLimit(run *jepsen.Run, check func(*jepsen.Run, jepsen.Limits) []jepsen.Result) []jepsen.Result {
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
