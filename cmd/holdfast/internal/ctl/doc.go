// Package ctl implements the client commands and tools of holdfast.
//
// The commands for keys use the v3 API, or the v2 API with --api 2, and follow etcdctl's output for that API. Results go
// to standard output, errors and notes to standard error. Errors have the form "what: where: cause; advice". errors.go
// defines the exit codes, and docs/reference/cli.md explains them.
package ctl
