package jepsen_test

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// When raft stops, it forgets some futures, and what waits for them never ends.
		goleak.IgnoreAnyFunction("holdfast/node/replica.(*raftInstance).await.func1"),
		// The members of these tests leave two goroutines of fasthttp: its clock for the Date
		// header, which never ends, and a pool that checks for its end every ten seconds.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}
