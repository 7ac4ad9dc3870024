// Package wasm rewrites WebAssembly modules that the Go toolchain has built, so that they compile, start and run faster.
// The rewritten module behaves exactly like the original.
package wasm
