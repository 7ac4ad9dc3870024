// Command holdfast is the daemon (holdfast agent) and the command-line client of Holdfast, a coordination store with
// the etcd v2 and v3 APIs.
//
// This package assembles the commands and prints their help. Package internal/daemoncmd implements the daemon, and
// internal/ctl all other commands.
package main
