// Command holdfast-jepsen tests real Holdfast processes against disk faults, network faults and hostile clients.
//
//	holdfast-jepsen --help         # list the experiments
//	holdfast-jepsen run --time 2m  # run one experiment
//
// Each experiment starts its own daemons in a temporary directory, which is kept only on failure.
//
// Results go to standard output and progress to standard error. The exit status is 0 on success, 1 if a check failed or
// the experiment could not run, and 2 for a usage error.
//
// This package only parses flags. The experiments are implemented in the subpackages of jepsen.
package main
