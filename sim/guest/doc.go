//go:build wasip1

// Command guest is what the simulator runs as WebAssembly. As a member it is the production replica
// behind its production HTTP server. As a client it is package sim/client, and as an operator package sim/operator. It builds for
// GOOS=wasip1 GOARCH=wasm only, and works only in package sim's host, which passes these arguments
// (see newScenario in package sim):
//
//	guest member NAME IP INITIAL-CLUSTER KNOBS [existing]
//	guest node FLAGS KNOBS
//	guest client CONFIG
//	guest operator TASK
package main
