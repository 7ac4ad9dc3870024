// Package build compiles guests for the simulator: Go programs for GOOS=wasip1, with a patched Go runtime and a
// net package that uses the simulated network. [Program] builds any main package, for packages simtest and engine.
// The rest of the package, including [Guest], builds Holdfast's own guest.
//
// This package is experimental, and its API can change in any release.
//
// The patches let the seed decide the order of goroutines, delay and interrupt them, and charge virtual time for work.
// Most are enabled per process by environment variables such as PrioritiesEnv. The production guest also contains the
// instrumentation of packages interrupt and limits/rewrite and, on request, mutants or coverage counters.
package build
