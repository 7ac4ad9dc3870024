//go:build !wasip1

package site

import "os"

var selection = Name(os.Getenv(Env))

// report prints the name of a mutant that would change the behavior of a Go test, and activates it if [Env] selects it.
func report(name string, differs bool) (active bool) {
	if differs {
		println(name) // does not allocate, and is unaffected by tests that replace os.Stderr
	}
	return name == selection
}
