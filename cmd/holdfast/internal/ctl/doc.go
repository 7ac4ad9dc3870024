// Package ctl implements the client commands and tools of holdfast.
//
// The commands for keys and members print what etcdctl prints with ETCDCTL_API=2. Results go to standard output, errors
// and notes to standard error. Errors have the form "what: where: cause; advice". errors.go defines the exit codes,
// and docs/reference/cli.md explains them.
package ctl
