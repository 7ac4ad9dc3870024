// Package build compiles guests for the simulator: Go programs for GOOS=wasip1, with a patched Go runtime and a
// net package that uses the simulated network. [Program] builds any main package, for packages simtest and engine.
// Package guestbuild builds Holdfast's own guest.
//
// This package is experimental, and its API can change in any release.
//
// The patches let the seed decide the order of goroutines, delay and interrupt them, and charge virtual time for work.
// Most are enabled per process by environment variables such as PrioritiesEnv.
package build
