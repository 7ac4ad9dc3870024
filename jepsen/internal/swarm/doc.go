// Package swarm derives the settings of workloads from a seed, for swarm testing: each seed omits some operations and
// options and favors others, and so reaches states that a uniform mix would not. All clients with the same seed get the
// same settings.
package swarm
