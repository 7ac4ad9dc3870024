// Package mutant tests the simulator by injecting bugs into the guest, one at a time. A passing simulation is
// meaningful only if the simulator detects such bugs.
//
// [Generate] derives mutants mechanically from the source. The share of a new random sample that the Go tests or the
// simulator catch estimates how well they find bugs that they were not tuned for.
//
// The mutants in [Regressions] are hand-written patch files. Each reproduces a bug of Holdfast or a similar store, or
// is the only test of a checker. They are regression tests, not a measurement, because the simulator was improved until
// it caught them. If production code has several defenses against a bug, the patch removes all of them. [Load] reads
// any other patch file.
//
// Many mutants share one module or test binary; see [BuildOptions] and [TestBuild]. Package sweep runs them.
package mutant
