//go:build !wasip1

package site

// report activates no mutant outside the simulator.
func report(string, bool) (active bool) { return false }
