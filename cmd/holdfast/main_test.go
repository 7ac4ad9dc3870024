package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/jepsen/process"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// TestMain puts this test binary first in the PATH, as the program "holdfast". A script may also link it as "etcd",
// which in the PATH remains the real etcd.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "etcd" {
		main()
	}
	testscript.Main(withoutLeaks{tests: m}, map[string]func(){"holdfast": main})
}

// withoutLeaks runs the tests and fails if goroutines are left. It does not apply when the test
// binary runs as "holdfast".
type withoutLeaks struct{ tests testscript.TestingM }

// Run implements testscript.TestingM.
func (w withoutLeaks) Run() int {
	code := w.tests.Run()
	err := goleak.Find(
		// The goroutine that starts daemons runs until the process exits.
		goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"),
		// When raft stops, it abandons some futures, so goroutines that wait for them never exit.
		goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"),
		// fasthttp's clock never stops, and its worker pool stops up to ten seconds later.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
	if code == 0 && err != nil {
		fmt.Fprintf(os.Stderr, "goroutines left: %v\n", err)
		code = 1
	}
	return code
}

// TestBinaryServesBothAPIs is the smoke test. The other tests that run the program need the build tag "gate".
func TestBinaryServesBothAPIs(t *testing.T) {
	program, err := process.FromPath("holdfast")
	require.NoError(t, err)
	member := process.TestCluster(t, program, 1).Members[0]
	run := func(args ...string) string {
		args = append(args, "--endpoints", member.ClientURL, "--timeout", "1m")
		out, err := exec.CommandContext(t.Context(), program.Path, args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	run("--api", "2", "set", "/color", "red")
	run("--api", "3", "put", "/color", "blue")
	require.Equal(t, "red\n", run("--api", "2", "get", "/color"))
	require.Equal(t, "/color\nblue\n", run("--api", "3", "get", "/color"))
}
