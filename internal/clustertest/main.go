package clustertest

import (
	"testing"

	"holdfast/internal/bubble"
	"holdfast/internal/invariant"

	"github.com/valyala/fasthttp"
	"go.uber.org/goleak"
)

// Main runs the tests of a package that starts members, and fails if they leak goroutines. Call it from TestMain.
func Main(m *testing.M) {
	invariant.Enable()
	bubble.SkipSyncs()
	// The first response header starts fasthttp's Date updater, which must not belong to a bubble.
	new(fasthttp.ResponseHeader).Header()
	goleak.VerifyTestMain(m,
		// When raft stops, it drops the futures of entries that are committed but not applied.
		goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"),
		// fasthttp's Date updater and compression workers never exit, and its worker pool takes up to ten seconds.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp/stackless.funcWorker"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}
