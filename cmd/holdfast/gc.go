package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

// startGCPercent lets the heap grow to 32 MiB before the first garbage collection, instead of 4 MiB.
const startGCPercent = 800

// delayFirstGC spares a short command the garbage collection that the program's initialization would trigger. The usual
// setting applies again after the first collection, or when restore is called. GOGC takes precedence.
func delayFirstGC() (restore func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	usual := debug.SetGCPercent(startGCPercent)
	restore = sync.OnceFunc(func() { debug.SetGCPercent(usual) })
	garbage := new(*byte) // an object with a pointer is never batched with others, which could keep it alive
	runtime.AddCleanup(garbage, func(restore func()) { restore() }, restore)
	return restore
}
