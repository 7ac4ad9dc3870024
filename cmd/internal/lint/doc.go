// Package lint checks the repository rules that standard linters do not cover: imports between
// layers, the purity of the kernel, the size of files and types, doc comments and links.
//
// It consists only of tests, which "make lint" runs with the build tag "lint".
// Each rule has a test that shows it rejecting a violation.
package lint
