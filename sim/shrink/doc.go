// Package shrink minimizes the decision log of a failing run, so that the failure is easier to debug.
//
// It reduces, in order: faults, upgrades, limits, scheduling options, clients, operation rate, members, duration and
// individual operations. Faults, clients and individual operations are removed by delta debugging (Zeller and
// Hildebrandt, Simplifying and Isolating Failure-Inducing Input, 2002); rates and durations are halved. The passes
// repeat until none makes progress, so every remaining fault and client is necessary. Individual operations come last,
// because they are numerous and each costs a run.
//
// A client, operation or scheduling option may be necessary only because it affects timing. Candidates without them are
// therefore also tried with a few other seeds, keeping the same plan and faults.
//
// # Guarantees
//
// Given the same log and a deterministic [Test], the result is the same at any level of concurrency. The result and
// every intermediate log have been tested. Shrinking works because removing one decision leaves all others unchanged
// (see package sim).
//
// The package performs no I/O; running a simulation is left to the Test function.
package shrink
