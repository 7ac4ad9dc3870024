// Package daemon runs a node and its HTTP ports from startup to graceful shutdown.
//
// [Start] embeds a member in a Go program, with working defaults. [Run] is the layer below it, for which the caller creates
// the node, the server and the listeners. The holdfast program and the simulator's guest both call Run. Flags, signals and
// log files are left to the program.
package daemon
