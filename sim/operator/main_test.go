package operator

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// When raft stops, it forgets some futures, and what waits for them never ends.
		goleak.IgnoreAnyFunction("holdfast/node/replica.(*raftInstance).await.func1"),
		// The member of these tests leaves two goroutines of fasthttp, see the tests of package jepsen.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}
