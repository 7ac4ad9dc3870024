// Package suite combines the workloads and checkers of packages etcdv2, etcdv3 and cluster. It is the entry point for
// the simulator and for the tests that use real processes.
//
// [RunWorkload] runs the clients of one of the [Workloads], and [ReadBack] reads the final state. [Checkers] and
// [CheckV3] check a run that includes the members' reports. [CheckExternal] needs only the clients' operations.
package suite
