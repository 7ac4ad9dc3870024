// Command holdfast-jepsen tests real processes: whether they keep their promises on real disks and networks, and against
// hostile clients.
//
//	holdfast-jepsen --help
//	holdfast-jepsen run --time 2m
//	holdfast-jepsen all
//
// The first lists the experiments, the second runs one, and the last one all. Each starts the daemons that it needs, in a
// directory that it removes unless something was wrong.
//
// Results are printed to stdout, progress to stderr. The exit status is 0 if every promise was kept, 1 if not or if the run
// was not possible, and 2 for wrong usage. Each command has --help.
//
// This package only has the flags. The experiments are in the folders of jepsen.
package main
