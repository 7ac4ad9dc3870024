// Command holdfast is the daemon of Holdfast (holdfast agent) and its command
// line. Holdfast is a coordination store with the etcd v2 HTTP API.
//
// The commands for keys and members print what etcdctl prints with
// ETCDCTL_API=2. Results go to the standard output, errors and notes to the
// standard error. exit_codes.go defines the exit codes, and docs/cli.md explains them.
//
// Every error has the form "what: where: cause; what to do".
//
// This package parses flags, starts the member and formats results and errors.
// The internal packages send the requests and limit resources.
package main
