// Command hostbuild runs go build for holdfast-sim with wazero patches that speed up simulations.
//
//	go run ./sim/hostbuild -o bin/ ./cmd/holdfast-sim
//
// wazero bounds-checks every guest memory access, which accounts for more than half of the generated code. The
// simulator places guard pages after each memory (see sim/engine/memory_linux.go), so the hardware can do these checks
// instead. An out-of-bounds access, which in Go requires a bug in unsafe code, then crashes the simulator rather than
// the guest. A second patch specializes indirect calls for modules that Go has built.
//
// A simulator built with plain go build produces the same runs and hashes.
package main
