// Package lint checks the repository rules that standard linters do not cover: imports between
// layers, the purity of the kernel, the types that supported packages expose, credentials in output,
// duplicate implementations, goroutine leak checks, doc comments, links and quoted messages.
//
// It consists only of tests, which "make lint" runs with the build tag "lint".
// The tests with the tag "gate" check that the executables build for other platforms.
package lint
