// Package register is Holdfast's design in miniature: a replicated key-value store, and its simulation test. Read it in
// this order:
//
//   - server/state.go is the state machine. It is pure, like package kernel.
//   - server/raft.go replicates it with hashicorp/raft, over package transport, and stores it with package wal.
//   - server/main.go serves it over HTTP, and contains two optional bugs.
//   - client/main.go reads and writes keys, and prints what it observes.
//   - register_test.go runs both under faults, and checks that the observations are linearizable.
//
// The first command passes, and the others fail:
//
//	go test ./docs/examples/register
//	BUG=stale-read go test ./docs/examples/register
//	BUG=early-ack go test ./docs/examples/register
//
// docs/guides/engine.md explains the output.
package register
