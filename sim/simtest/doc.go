// Package simtest tests a distributed Go program under random faults, in an ordinary test. For a tutorial and the limits,
// see docs/guides/engine.md.
//
// This package is experimental, and its API can change in any release.
//
// [Run] builds a server and a client, which import nothing from Holdfast, and simulates them once for each seed. A run
// injects 4 to 16 faults and repairs them, and then requires 50 successful operations within a virtual minute. Most runs
// must also have successful operations during their faults. If a run fails, Run removes as many faults as it can, and prints a
// command that repeats the failure.
//
// A pass is weak evidence. A bug that needs two faults at the same time can survive hundreds of seeds.
//
// # Clients
//
// A client performs one operation at a time, and prints what it does:
//
//	call OBJECT INPUT   before the operation
//	ok OUTPUT           if it succeeded
//	fail                if it certainly had no effect; a reason can follow
//
// After a call without ok or fail, the outcome is unknown: the operation may take effect at any later time, or never.
// OBJECT is one word, such as a key. Lines that start with another word are only logged. Standard error is read in the
// same way as standard output.
//
// # Selecting runs
//
// The environment variable SIMTEST overrides [System.Seeds]:
//
//	SIMTEST=7          one seed
//	SIMTEST=101-1000   a range of seeds
//	SIMTEST=7/1011/2   a run from a report: the seed, a bit for each remaining fault, and an optional variant of the timing
package simtest
