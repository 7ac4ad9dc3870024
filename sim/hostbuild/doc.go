// Command hostbuild is go build for holdfast-sim, with three edits of wazero that make runs faster on Linux.
//
//	go run ./sim/hostbuild -o bin/ ./cmd/holdfast-sim
//
// wazero compares each address that a guest uses with the size of its memory. That is more than half of the machine code. The
// simulator puts guard pages behind each memory (sim/memory_linux.go), so the processor can do it instead. A guest that gets there,
// which in Go takes a fault of unsafe code, then ends the simulator's process instead of its own.
//
// A simulator that was built by go build alone plays the same runs with the same hashes; .ci/run compares the two.
package main
