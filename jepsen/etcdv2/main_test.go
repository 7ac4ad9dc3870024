package etcdv2_test

import (
	"testing"

	"github.com/valyala/fasthttp"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// The first response header starts fasthttp's Date updater, which must not belong to a synctest bubble.
	new(fasthttp.ResponseHeader).Header()
	goleak.VerifyTestMain(m,
		// The raft library abandons some futures on shutdown, which leaks the goroutines waiting for them.
		goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"),
		// fasthttp leaves two goroutines behind: the Date header updater, which never exits, and a pool cleaner that
		// checks for shutdown every ten seconds.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}
