package bubble

import (
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Test is like [synctest.Test], but allows goroutines to remain blocked after f returns, because raft never completes
// some futures at shutdown. The calling package must check for other leaks with goleak. The test must not be parallel.
func Test(t *testing.T, f func(*testing.T)) {
	// Two collections empty every sync.Pool. A pooled timer must not enter or leave a bubble.
	for range 2 {
		runtime.GC()
		defer runtime.GC()
	}
	defer func() {
		if p := recover(); p != nil && !strings.Contains(fmt.Sprint(p), "main bubble goroutine has exited") {
			panic(p)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		// Time stops when the test ends. A goroutine that is still asleep would never exit, and keep its member in memory.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		f(t)
	})
}

// Clock returns a clock for a history of operations, in nanoseconds since the call. Each reading is later than the previous
// one. Otherwise, all operations would appear concurrent while virtual time stands still, and any order would be legal.
func Clock() func() int64 {
	start := time.Now()
	var readings atomic.Int64
	return func() int64 { return int64(time.Since(start)) + readings.Add(1) }
}
