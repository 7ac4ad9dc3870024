package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/cmd/internal/program"
)

// Usage errors exit with status 2, and missing prerequisites with status 1. Both suggest a fix.
func TestUsageAndSetupErrorsSuggestFix(t *testing.T) {
	full := t.TempDir()
	daemon := filepath.Join(full, "etcd")
	require.NoError(t, os.WriteFile(daemon, []byte("#!/bin/sh\n"), 0o755))
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{nil, program.ExitUsage, "no command specified"},
		{[]string{"rn"}, program.ExitUsage, `unknown command "rn" (did you mean run?)`},
		{[]string{"run", "--node", "1"}, program.ExitUsage, "did you mean --nodes?"},
		{[]string{"run", "--nodes", "ten"}, program.ExitUsage, "ten"},
		{[]string{"run", "all"}, program.ExitUsage, `unexpected argument "all"`},
		{[]string{"run", "--nodes", "8"}, program.ExitUsage, "must be between 1 and 7"},
		{[]string{"run", "--bin", "no/such/file"}, program.ExitFailed, "make build"},
		{[]string{"run", "--bin", daemon, "--dir", full}, program.ExitFailed, "is not empty; specify an empty or new directory"},
		{[]string{"run", "--time", "1ms"}, program.ExitUsage, "must be between 1s"},
		{[]string{"run", "--bin", daemon, "--nemesis", "flood"}, program.ExitUsage, `unknown nemesis "flood"`},
		{[]string{"run", "--preset", "soak", "--bin", daemon}, program.ExitUsage, "not supported with etcd; specify a holdfast"},
		{[]string{"hostile", "--bin", daemon, "--only", "kindness"}, program.ExitUsage, "does not match the name of any row"},
		{[]string{"run", "--bin", daemon, "--preset", "gentle"}, program.ExitUsage, `unknown preset "gentle"`},
	} {
		var out, errs bytes.Buffer
		code := run(t.Context(), append([]string{"holdfast-jepsen"}, c.args...), &out, &errs)
		assert.Equal(t, c.code, code, "%v: %s", c.args, errs.String())
		assert.Contains(t, errs.String(), c.want, c.args)
	}
}
