//go:build unix

package faults

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// killedVariable tells a child process of TestKillFaultStopsProcessAtChosenOperation that it is the one to be killed.
const killedVariable = "FAULTS_TEST_KILLED"

// The process is killed by SIGKILL at the right operation, before or after it, and the segment that
// tidwall/wal has created after the sync is removed.
func TestKillFaultStopsProcessAtChosenOperation(t *testing.T) {
	if root := os.Getenv(killedVariable); root != "" {
		runUntilKilled(t, root)
		return
	}
	for _, c := range []struct {
		rule   Rule
		exists map[string]bool
	}{
		{Rule{Op: "create", Nth: 1, Do: Kill}, map[string]bool{"a": false, "next": false}},
		{Rule{Op: "create", Nth: 1, Do: KillAfter}, map[string]bool{"a": true, "next": false}},
		{Rule{Op: "fill", Do: Kill}, map[string]bool{"a": true, "01": true, "next": false}},
		{Rule{Op: "append", Do: KillAfter}, map[string]bool{"01": true, "next": false}},
		{Rule{Op: "remove", Do: Kill}, map[string]bool{"a": true, "01": true, "next": true}},
	} {
		base := t.TempDir()
		root := filepath.Join(base, "d")
		require.NoError(t, os.Mkdir(root, 0o700))
		command := exec.Command(os.Args[0], "-test.run", "^TestKillFaultStopsProcessAtChosenOperation$")
		plan := `{"root":"` + root + `","record":"` + filepath.Join(base, "r") + `","rules":[{"op":"` + c.rule.Op +
			`","do":"` + string(c.rule.Do) + `"}]}`
		command.Env = append(os.Environ(), killedVariable+"="+root, Environment+"="+plan)
		out, err := command.CombinedOutput()
		var exit *exec.ExitError
		require.ErrorAs(t, err, &exit, "%s", out)
		assert.Equal(t, syscall.SIGKILL, exit.Sys().(syscall.WaitStatus).Signal(), "%s", out)
		for name, want := range c.exists {
			_, err := os.Stat(filepath.Join(root, name))
			assert.Equal(t, want, err == nil, "%+v: %s", c.rule, name)
		}
		r, err := ReadRecord(filepath.Join(base, "r"))
		require.NoError(t, err)
		assert.Len(t, r.Acts, 1)
	}
}

func runUntilKilled(t *testing.T, root string) {
	i := FromEnvironment()
	touch := func(name string) func() error {
		return func() error { return os.WriteFile(filepath.Join(root, name), nil, 0o600) }
	}
	require.NoError(t, i.Do("create", filepath.Join(root, "a"), touch("a")))
	require.NoError(t,
		i.Append(filepath.Join(root, "01"), func() error { return errors.Join(touch("01")(), touch("next")()) },
			func() (bool, error) { return true, nil }, func() error { return os.Remove(filepath.Join(root, "next")) }))
	require.NoError(t, i.Do("remove", filepath.Join(root, "a"), func() error { return nil }))
}
