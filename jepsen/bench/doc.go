// Package bench measures Holdfast and compares it with etcd or another build of Holdfast.
//
// [Run] starts real processes and runs entries of the benchmark table (benchmarks.go): throughput
// under load with the v2 and v3 APIs, latency with slow networks and disks, recovery times, and the costs of large
// workloads and of the command. It produces a [Report], whose rows compare two series of samples and check them
// against a threshold.
//
// The method tolerates a noisy machine. Two stores are measured alternately in short time slices,
// each pair of slices yields a ratio, and the median ratio counts. Throughput is also reported per
// second of server CPU time, which other programs hardly affect.
//
// The load is a closed loop: each client sends a request when it has received the
// previous response, so a stalled store also stalls its clients. A load with a fixed rate
// follows its schedule as long as any client is idle.
//
// The generator checks only the status of each response. Package jepsen checks correctness.
package bench
