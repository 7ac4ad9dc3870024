//go:build gate

package simtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScripts(t *testing.T) { runScripts(t, "testdata/scripts") }

// runScripts runs scripts that call go test in a module of their own, as a user does. $REPO is the root of this repository.
func runScripts(t *testing.T, dir string) {
	repo, err := filepath.Abs("../..")
	require.NoError(t, err)
	mod, err := os.ReadFile("../../go.mod")
	require.NoError(t, err)
	sum, err := os.ReadFile("../../go.sum")
	require.NoError(t, err)
	// Listing Holdfast's requirements replaces go mod tidy, which needs the network.
	own := strings.Replace(string(mod), "module holdfast", "module example.com/user", 1) +
		"require holdfast v0.0.0\nreplace holdfast => " + repo + "\n"

	testscript.Run(t, testscript.Params{Dir: dir, Cmds: map[string]func(*testscript.TestScript, bool, []string){
		// The go command needs the real environment. If Params.Setup added it, go test -v would print it.
		"enter-module": func(ts *testscript.TestScript, _ bool, args []string) {
			for _, variable := range append(os.Environ(), "REPO="+repo, "TMPDIR="+ts.Getenv("TMPDIR"), "SIMTEST=") {
				key, value, _ := strings.Cut(variable, "=")
				ts.Setenv(key, value)
			}
			ts.Check(ts.Chdir(args[0]))
			ts.Check(os.WriteFile(ts.MkAbs("go.mod"), []byte(own), 0o600))
			ts.Check(os.WriteFile(ts.MkAbs("go.sum"), sum, 0o600))
		},
	}})
}

// The script register.txtar tests the example's other bug.
func TestExampleLosesEarlyAcknowledgments(t *testing.T) {
	system := System{Server: "../../docs/examples/register/server", Client: "../../docs/examples/register/client", Env: []string{"BUG=early-ack"}}
	system.Model = func(state, input string) (string, string) {
		next, _ := text(state, input)
		return next, next
	}
	system.setDefaults()
	s, err := newSimulator(system)
	require.NoError(t, err)
	s.runtime, err = compile(t.Context(), t.Logf, s.Server, s.Client)
	require.NoError(t, err)
	f := search(t, s)
	require.NotNil(t, f)
	assert.Equal(t, notLinearizable, f.kind)
	assert.NoError(t, s.runtime.Close(t.Context()))
}
