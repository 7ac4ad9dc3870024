// Package lint checks the repository rules that standard linters do not cover: imports between layers, the types that
// supported packages expose, system access that the simulator cannot intercept, skipped tests, credentials in output,
// goroutine leak checks, doc comments, links and quoted messages. The kernel checks its own purity.
//
// It consists only of tests, which "make lint" runs with the build tag "lint".
// The tests with the tag "nightly" check that the executables build for other platforms.
package lint
