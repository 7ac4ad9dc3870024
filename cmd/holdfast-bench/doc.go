// Command holdfast-bench measures Holdfast and compares it with etcd or another build.
//
//	holdfast-bench run --against etcd --only '^load/'
//
// starts its own stores, runs benchmarks from the table in package bench, and checks their thresholds.
//
// Results go to standard output and progress to standard error. The exit status is 0 on success, 1
// if a threshold was missed or a measurement failed, and 2 for a usage error.
package main
