package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"go.uber.org/goleak"
)

// TestMain lets scripts run this test binary as the program "holdfast".
func TestMain(m *testing.M) {
	testscript.Main(withoutLeaks{m}, map[string]func(){"holdfast": main})
}

// withoutLeaks runs the tests and fails if goroutines are left. It does not apply when the test
// binary runs as "holdfast".
type withoutLeaks struct{ tests testscript.TestingM }

// Run implements testscript.TestingM.
func (w withoutLeaks) Run() int {
	code := w.tests.Run()
	err := goleak.Find(
		// When raft stops, it forgets some futures, and what waits for them never ends.
		goleak.IgnoreAnyFunction("holdfast/node/replica.(*raftInstance).await.func1"),
		// fasthttp's clock never stops, and its worker pool stops up to ten seconds later.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
	if code == 0 && err != nil {
		fmt.Fprintf(os.Stderr, "goroutines left: %v\n", err)
		code = 1
	}
	return code
}

// TestScripts runs commands and compares their output and the requests that they send. The
// server is a fake that each script defines; see fake_server_test.go.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/scripts",
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOLDFAST_TIMEOUT", "2s")
			return nil
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"certificate": certificateCommand,

			"serve": serveCommand, "served": servedCommand, "exits": exitsCommand, "archive": archiveCommand,
		},
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
	})
}

// exitsCommand is "exits CODE PROGRAM ARGUMENT...". It runs the program and checks its exit
// code.
func exitsCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM [ARGUMENT...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			ts.Fatalf("run %s: %v", args[1], err)
		}
		got = exit.ExitCode()
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}
