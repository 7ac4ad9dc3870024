// Command holdfast-sim runs Holdfast clusters in the deterministic simulator of package sim.
//
//	holdfast-sim demo                        # find, shrink and explain a real Raft bug
//	holdfast-sim guest                       # build bin/guest.wasm
//	holdfast-sim run --seed 0x1f             # run one seed
//	holdfast-sim smoke --seed 0x1f           # run one seed twice and compare all steps
//	holdfast-sim sweep --from 1 --seeds 300  # run many seeds in separate processes and print totals
//	holdfast-sim sweep --preset quick        # run a predefined sweep; --help lists the presets
//	holdfast-sim replay FILE                 # replay a decision log from run --log, which may be edited
//	holdfast-sim shrink FILE                 # reduce the log of a failed run to a minimal reproduction
//	holdfast-sim report FILE                 # write a text summary and an HTML report of a run
//	holdfast-sim determinism --seeds 50      # like smoke, for many seeds
//	holdfast-sim mutants                     # run the regression tests, which are hand-written mutants
//
// Commands print only failures and a summary, unless --verbose is set, and show progress on standard error.
// The last line of output from run, smoke, replay and report is
//
//	seed=0x… module=… hash=0x… verdict=ok|safety|liveness|crash|nondeterminism|timeout
//
// A mixed-version run adds before=… after the module. The exit status is 0, 10, 11, 12, 13 or 14 for
// the verdicts in that order. It is 1 if the simulator itself failed or no member applied an entry,
// and 2 for a usage error. Usage errors include a decision log that is corrupt, was recorded with a
// different module, or is replayed without the module of its earlier version.
//
// Smoke and determinism compare steps. A checker that exceeds its real-time limit is reported and
// counted, but does not cause a failure.
//
// Sweep and determinism exit with the status of the lowest failing seed. A sweep also fails, with
// status 1, if the checkers left more than 1% of the seeds undecided, if no seed was decided, or if
// the seeds produced too little activity, in which case it prints the thresholds that were missed.
// With --every-probe, it also fails if a probe was never reached. Mutants exits with status 1 if a
// seed fails without a mutant, or if patches or regression tests are not caught.
//
// This package only parses flags. Package sim defines runs, package sim/sweep executes them in bulk,
// and package jepsen checks them.
package main
