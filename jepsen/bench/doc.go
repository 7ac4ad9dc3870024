// Package bench measures Holdfast and compares it with etcd, Consul or another build of Holdfast.
//
// [Run] starts real processes and runs entries of the benchmark table (benchmarks.go): throughput
// under load with the v2 and v3 APIs, recovery times, the costs of large workloads, and how
// costs scale. [Measure] applies one load to stores that are already running. Both produce a [Report],
// whose rows compare two series of samples and check them against a threshold.
//
// The method tolerates a noisy machine. Two stores are measured alternately in short time slices,
// each pair of slices yields a ratio, and the median ratio counts. Throughput is also reported per
// second of server CPU time, which other programs hardly affect.
//
// By default the load is a closed loop: each client sends a request when it has received the
// previous response, so a stalled store also stalls its clients. With [Load.Rate], requests follow
// a fixed schedule, and latency is measured from the scheduled time.
//
// The generator checks only the status of each response. Package jepsen checks correctness.
package bench
