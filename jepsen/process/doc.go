// Package process runs real daemons for tests: Holdfast and, for comparison, etcd, alone or as a
// static cluster, on free loopback ports. It also runs programs that use them.
//
// A [Program] knows the command line of a daemon. A [Member] is one daemon with its data directory.
// It can be started, killed (SIGKILL), stopped (SIGTERM), and started again with the same data. A
// [Cluster] is several members that know each other. On Linux, the package also creates network namespaces and
// changes the wall clock of a process.
//
// A started process ends with its parent if the system supports that. Every failed start returns
// the last output of the daemon. Processes are not restarted automatically.
package process
