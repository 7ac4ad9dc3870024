// Package lint checks the repository rules that standard linters do not cover: imports between layers, the types that
// supported packages expose, system access that the simulator cannot intercept, skipped tests, credentials in output,
// goroutine leak checks, doc comments, links, quoted messages, and destructive steps in the guides. The kernel checks its
// own purity. It also runs the standard linters on the files that "go vet ./..." omits: Go for other platforms, build tags
// and modules, JavaScript, TypeScript and shell scripts.
//
// It consists only of tests, which "make lint" runs with the build tag "lint".
// The tests with the tag "nightly" check that the executables build for other platforms.
package lint
