// Package sweep runs many simulations in worker processes and summarizes them.
//
// A [Scenario] describes one run. [Run] sweeps a range of seeds, [Determinism] runs each seed twice, [Mutants] checks
// that injected bugs are detected, and [Shrink] reduces the decision log of a failure. [Demo] combines these steps for
// one bug.
//
// Workers are child processes of the current executable, which must call [Serve] when its only argument is "worker". A
// worker that crashes or hangs loses only its current run.
package sweep
