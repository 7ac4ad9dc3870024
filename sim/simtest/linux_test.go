//go:build gate && linux

package simtest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"holdfast/sim/engine"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSystemCallsBehaveAsOnLinux(t *testing.T) {
	runtime, err := compile(t.Context(), t.Logf, "./testdata/linux")
	require.NoError(t, err)
	defer func() { assert.NoError(t, runtime.Close(t.Context())) }()
	simulated := func(check string) (output string) {
		w := engine.NewWorld(t.Context(), engine.Config{Runtime: runtime, Output: func(_ *engine.Machine, line string) {
			output += fmt.Sprintln(line)
		}})
		defer w.Close()
		w.Add(&engine.Machine{Name: "s1", Args: []string{check}}).Start(engine.NopHooks{})
		require.NoError(t, w.Run(int64(time.Minute), nil))
		return output
	}
	native := filepath.Join(t.TempDir(), "linux")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", native, "./testdata/linux").CombinedOutput()
	require.NoError(t, err, "%s", out)

	for _, check := range []string{"locks", "mappings", "large mappings", "anonymous mappings", "space"} {
		cmd := exec.CommandContext(t.Context(), native, check)
		cmd.Dir = t.TempDir()
		out, err := cmd.CombinedOutput()
		assert.NoError(t, err, "%s on Linux: %s", check, out)
		assert.Equal(t, "done\n", simulated(check), check)
	}
	for _, check := range []string{"limits", "identity", "lookups"} {
		assert.Equal(t, "done\n", simulated(check), check)
	}
	assert.Contains(t, simulated("growth"), "fatal error: not supported by the simulator: a file that grows")
}
