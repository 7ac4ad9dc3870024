// Package daemon runs a node and its HTTP ports from startup to graceful shutdown. The holdfast program and the
// simulator's guest both run this code. Flags, signals and log files are left to the program.
package daemon
