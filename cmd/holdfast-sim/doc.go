// Command holdfast-sim runs Holdfast clusters in the deterministic simulator of package sim.
//
//	holdfast-sim guest                       # build bin/guest.wasm
//	holdfast-sim run --seed 0x1f             # run one seed
//	holdfast-sim smoke --seed 0x1f           # run it twice and compare all steps
//	holdfast-sim sweep --from 1 --seeds 300  # run many seeds in separate processes, with totals
//	holdfast-sim sweep --preset quick        # a sweep with a name; --help lists them
//	holdfast-sim corpus LEDGER               # choose a few seeds of a sweep that reach every probe, for sweep --corpus
//	holdfast-sim replay FILE                 # repeat a decision log that run --log wrote, edited or not
//	holdfast-sim shrink FILE                 # remove from the log of a failed run what the failure does not need
//	holdfast-sim report FILE                 # describe the run of a log as text and as a page with a diagram
//	holdfast-sim diff A B                    # show where two logs differ and, with modules, their runs
//	holdfast-sim determinism --seeds 50      # like smoke, for many seeds
//	holdfast-sim mutants                     # check that planted faults are found
//	holdfast-sim bench                       # measure virtual seconds per CPU second
//
// The last line of run, smoke, replay and report is
//
//	seed=0x… module=… hash=0x… verdict=ok|safety|liveness|crash|nondeterminism|timeout
//
// A run of mixed versions has before=… after the module. The exit status depends on the verdict: 0,
// 10, 11, 12, 13, 14 in that order. 1 is a failure of the simulator itself, or a run in which no
// member applied anything. 2 is wrong usage. That includes a corrupt decision log, one that was
// made with another module, and one that is played without the module of its earlier version.
//
// Smoke and determinism compare steps. If a checker does not end in real time this is printed and
// counted, but is not a failure.
//
// Sweep and determinism exit with the verdict of the lowest seed that failed. A sweep also fails,
// with status 1, if its checkers left more than one seed in a hundred undecided, if no seed was
// decided, or if too little happened in its seeds. Then it prints what is missing, with numbers.
// With --every-probe it also fails if no seed reached one of the probes. Mutants exits with 1 if a
// mutant is not caught, or if a seed that was used for one fails without it. Bench exits with 1 if
// the simulator is too slow.
//
// This package only parses flags. Package sim defines runs, package sim/sweep runs many of them, and
// package jepsen checks them.
package main
