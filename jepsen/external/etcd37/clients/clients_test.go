//go:build linux

// Package clients runs scenarios in which other programs use the v3 API; see holdfast/jepsen/script for the verbs.
// docs/internals/testing.md lists the programs to install.
package clients

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/script"
)

// TestV3ClientScripts runs the scenarios. In a script, $LIB is the directory of the shared procedures.
func TestV3ClientScripts(t *testing.T) {
	bin, err := filepath.Abs(etcd37.Path(""))
	require.NoError(t, err)
	lib, err := filepath.Abs("testdata/lib")
	require.NoError(t, err)
	testscript.Run(t, script.WithVerbs(testscript.Params{Dir: "testdata", Setup: func(env *testscript.Env) error {
		env.Setenv("PATH", bin+string(os.PathListSeparator)+env.Getenv("PATH"))
		env.Setenv("NODE_PATH", os.Getenv("NODE_PATH"))
		env.Setenv("HOME", env.WorkDir)
		env.Setenv("LIB", lib)
		return nil
	}}))
}
