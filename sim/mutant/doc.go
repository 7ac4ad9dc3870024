// Package mutant tests the simulator by injecting bugs into the guest, one at a time. A passing simulation is
// meaningful only if the simulator detects such bugs.
//
// The mutants in [Regressions] are patch files. Each reproduces a bug of Holdfast or a similar store, or is the only test
// of a checker. They are regression tests, not a measurement, because the simulator was improved until it caught them.
// If production code has several defenses against a bug, the patch removes all of them. [Load] reads any other patch
// file.
//
// Many mutants share one module; see [BuildOptions]. Package sweep runs them.
package mutant
