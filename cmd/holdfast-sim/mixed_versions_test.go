package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cmd/internal/program"
	"holdfast/sim/engine"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func hashOf(t *testing.T, module string) string {
	t.Helper()
	text, err := os.ReadFile(module)
	require.NoError(t, err)
	return engine.ModuleHash(text)
}

// Replaying a mixed-version log requires both recorded modules, unless --other-module is set. A single-version log
// ignores --before.
func TestMixedVersionReplayNeedsBothModules(t *testing.T) {
	module := noGuest(t)
	before := otherGuest(t)
	one := writeLog(t, module, func(s string) string { return strings.Replace(s, `"id":1`, `"id":2`, 1) })
	mixed := writeLog(t, module, func(s string) string {
		s = strings.Replace(s, `,"plan":`, `,"before":"`+hashOf(t, before)+`","plan":`, 1)
		return strings.Replace(s, `"quiet_at"`, `"upgrades":[4000000000,-1,0],"quiet_at"`, 1)
	})
	for _, c := range []struct {
		want string
		args []string
	}{
		{"before: the log includes members of an earlier version (module " + hashOf(t, before), []string{"replay", mixed}},
		{"before: the log includes members", []string{"shrink", mixed}},
		{"has hash " + hashOf(t, module), []string{"replay", "--before", module, mixed}},
		{"before: module: open", []string{"replay", "--before", filepath.Join(t.TempDir(), "missing"), mixed}},
		{"before: module: open", []string{"sweep", "--before", filepath.Join(t.TempDir(), "missing")}},
	} {
		args := append([]string{c.args[0], "--module", module}, c.args[1:]...)
		code, _, stderr := call(t, args...)
		assert.Equal(t, program.ExitUsage, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, c.want)
	}
	cache := t.TempDir()
	for _, log := range []string{mixed, one} {
		code, stdout, stderr := call(t, "replay", "--module", module, "--before", before, "--cache", cache, "--verbose", log)
		assert.Equal(t, 12, code, "members that exit immediately count as crashed: %s", stderr)
		assert.Equal(t, log == mixed, strings.Contains(lastLine(stdout), " before="+hashOf(t, before)+" "), stdout)
		assert.Equal(t, log == mixed, strings.Contains(stdout, "upgrades=m1 at 4s, m2 never, m3 before"), stdout)
	}
	code, _, stderr := call(t, "replay", "--module", module, "--before", module, "--other-module", "--cache", cache,
		"--quiet", mixed)
	assert.Equal(t, 12, code, stderr)
}
