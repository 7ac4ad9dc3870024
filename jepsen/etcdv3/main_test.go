package etcdv3

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// The raft library abandons some futures on shutdown, which leaks the goroutines waiting for them.
		goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"),
		// fasthttp leaves two goroutines behind: the Date header updater, which never exits, and a pool cleaner that
		// checks for shutdown every ten seconds.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}
