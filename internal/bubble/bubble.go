package bubble

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/wal/durable"
)

// Test is like [synctest.Test], but allows goroutines to remain blocked after f returns, because raft never completes
// some futures at shutdown. The calling package must check for other leaks with goleak. The test must not be parallel.
func Test(t *testing.T, f func(*testing.T)) {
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

// SkipSyncs makes syncs return immediately, so that tests do not wait for the real disk either. Only a power failure can
// reveal whether a file was synced, and package wal and the simulator test that. Call it from TestMain.
func SkipSyncs() {
	durable.Do = func(op, _ string, do func() error) error {
		if op == "sync" || op == "syncdir" {
			return nil
		}
		return do()
	}
}

// Clock returns a clock for a history of operations, in nanoseconds since the call. Each reading is later than the previous
// one. Otherwise, all operations would appear concurrent while virtual time stands still, and any order would be legal.
func Clock() func() int64 {
	start := time.Now()
	var readings atomic.Int64
	return func() int64 { return int64(time.Since(start)) + readings.Add(1) }
}
