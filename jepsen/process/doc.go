// Package process runs real daemons for tests: Holdfast and, for comparison, etcd. They
// run alone or as a cluster, on free loopback ports or on their own addresses. The package also runs client programs.
//
// A [Program] describes a daemon's command line. A [Node] is one daemon with its data directory.
// It can be started, killed (SIGKILL), stopped (SIGTERM), and restarted with the same data. A
// [Cluster] is a group of members; tests, scripts, campaigns and benchmarks all start it with [Cluster.Form].
// On Linux, the package can also create network namespaces, delay
// disk syncs, and change the wall clock of a process.
//
// A [Ledger] records acknowledged writes, and checks that a cluster has not lost them.
//
// Where supported, child processes are killed when their parent exits. Startup errors include
// the end of the daemon's log. Processes are not restarted automatically.
package process
