package bubble

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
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
	synctest.Test(t, f)
}
