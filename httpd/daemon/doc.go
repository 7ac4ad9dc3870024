// Package daemon runs a node and its HTTP ports from startup to graceful shutdown.
//
// The caller of [Run] creates the node, the server and the listeners. The holdfast program, the simulator's guest and
// holdfast.Start, which provides defaults, all call Run. Flags, signals and log files are left to the program.
package daemon
