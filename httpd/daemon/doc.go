// Package daemon runs a node with its HTTP ports, from its start to its orderly stop. The holdfast program and the simulator's
// guest both run this code. Flags, signals and log files are left to the program.
package daemon
