//go:build gate

package sim

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"holdfast/sim/build"
	"holdfast/sim/engine"

	"go.uber.org/goleak"
)

// toy is the test guest, which is built once and compiled into cacheDir and toyRuntime.
var (
	toy        []byte
	cacheDir   string
	toyRuntime *engine.Runtime
)

func TestMain(m *testing.M) {
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "holdfast-sim-test")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		cacheDir = filepath.Join(dir, "cache")
		toy, err = build.Program(context.Background(), "./internal/toy")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		toyRuntime, err = engine.NewRuntime(context.Background(), cacheDir, toy)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		code := m.Run()
		if err := goleak.Find(); code == 0 && err != nil {
			fmt.Fprintln(os.Stderr, "goroutines left behind:", err)
			code = 1
		}
		return code
	}())
}
