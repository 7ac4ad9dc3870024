// Package mutated is mutated by the tests of package sweep.
package mutated

const one = 1

// One is tested in this package.
func One() int { return one }

// Two is tested in package caller.
func Two() int { return 2 }

// Three has a test that always fails.
func Three() int { return 3 }
