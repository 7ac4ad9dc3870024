// Package plan derives the parameters and faults of a simulation from its seed.
//
// It implements swarm testing (Groce et al., "Swarm Testing", ISSTA 2012). Each seed switches every feature, workload
// and fault on or off, and draws its intensity, independently of all other choices. A run that omits most things
// repeats the rest often, which reaches states that an even mix does not, and every pair of features soon occurs in
// some run. The few combinations that cannot work are resolved in one place, conflicts.go.
//
// [Draw] returns the [Plan] and [Schedule] returns its faults. Neither runs anything.
package plan
