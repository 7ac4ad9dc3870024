//go:build wasip1

// Command guest is the WebAssembly program that the simulator runs. Depending on its role, it runs the production
// server, the clients (package sim/client), an operator (package sim/operator) or a drill. It builds only for
// GOOS=wasip1 GOARCH=wasm and runs only inside the simulator, which invokes it as:
//
//	guest member NAME IP INITIAL-CLUSTER KNOBS [existing]
//	guest node FLAGS KNOBS
//	guest recover DRILL KNOBS
//	guest restore DRILL KNOBS
//	guest split-brain DRILL KNOBS
//	guest first-start DRILL KNOBS
//	guest total-loss LINEAGE KNOBS
//	guest location
//	guest client CONFIG
//	guest operator TASK
//	guest monitor ENDPOINT...
package main
