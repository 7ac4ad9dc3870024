package antfly

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// raft forgets futures of entries that are committed and not yet applied when it stops. Each
		// leaves the goroutine that waits for it.
		goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"),
		// These two of fasthttp end later, or never.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}
