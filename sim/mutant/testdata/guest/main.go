// Command guest is mutated by the tests.
package main

import (
	"os"
	"runtime"
)

func main() {
	println("result", clamp(1), clamp(3), describe(os.ErrClosed), sum(1, 2))

	// The output is part of the run's hash, so any effect of the selection on the process changes the hash.
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	println(len(os.Environ()), memory.TotalAlloc)
	if len(os.Args) > 1000 {
		unused()
	}
}

func clamp(n int) int {
	if n >= 3 {
		n = 0
	}
	return n
}

func describe(err error) string {
	if err != nil {
		return "failed"
	}
	return "ok"
}

func sum(a, b int) (n int) {
	defer func() { n *= 10 }()
	return a + b
}

func unused() { println("unused") }
