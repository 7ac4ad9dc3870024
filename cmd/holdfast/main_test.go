package main

import (
	"fmt"
	"os"
	"testing"

	"holdfast/jepsen/script"

	"github.com/rogpeppe/go-internal/testscript"
	"go.uber.org/goleak"
)

// TestMain lets scripts run this test binary as the program "holdfast".
func TestMain(m *testing.M) {
	testscript.Main(withoutLeaks{tests: m}, map[string]func(){"holdfast": main})
}

// withoutLeaks runs the tests and fails if goroutines are left. It does not apply when the test
// binary runs as "holdfast".
type withoutLeaks struct{ tests testscript.TestingM }

// Run implements testscript.TestingM.
func (w withoutLeaks) Run() int {
	code := w.tests.Run()
	err := goleak.Find(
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

// TestCommandScripts runs commands and compares their output and the requests that they send. The
// server is a fake that each script defines; see fake_server_test.go.
func TestCommandScripts(t *testing.T) {
	testscript.Run(t, script.WithVerbs(testscript.Params{
		Dir: "testdata/scripts",
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOLDFAST_TIMEOUT", "30s")
			return nil
		},
		Cmds: script.Cmds{
			"certificate": certificateCommand,
			"serve":       serveCommand,
			"served":      servedCommand,
			"archive":     archiveCommand,
		},
		RequireUniqueNames: true,
	}))
}
