package build

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"

	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The build is reproducible across directories.
func TestGuestBuildIsReproducible(t *testing.T) {
	sources := map[string]string{
		"go.mod":  "module guest\n\ngo 1.27.0\n",
		"main.go": "package main\n\nfunc main() { panic(\"a panic names its source file\") }\n",
	}
	var modules [2][]byte
	for i, sub := range []string{"here", "some/where/else"} {
		dir := filepath.Join(t.TempDir(), sub)
		require.NoError(t, os.MkdirAll(dir, 0o755))
		for _, name := range []string{"go.mod", "main.go"} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(sources[name]), 0o600))
		}
		out := filepath.Join(dir, "bin", "guest.wasm")
		require.NoError(t, Compile(t.Context(), Options{Package: ".", Sources: patch.Sources{Dir: dir}, Out: out}))
		var err error
		modules[i], err = os.ReadFile(out)
		require.NoError(t, err)
	}
	assert.NotEmpty(t, modules[0])
	assert.Equal(t, sha256.Sum256(modules[0]), sha256.Sum256(modules[1]))
}

// A failed build returns the output of the go command.
func TestFailedGuestBuildReturnsOutput(t *testing.T) {
	err := Compile(t.Context(), Options{Package: "holdfast/sim/nowhere", Out: filepath.Join(t.TempDir(), "g.wasm")})
	require.ErrorIs(t, err, ErrFailed)
	assert.ErrorContains(t, err, "nowhere")
}

func TestProgramRejectsInvalidPackages(t *testing.T) {
	for pkg, message := range map[string]string{
		"fmt":       "not a main package",
		"./nowhere": "no such file or directory",
		t.TempDir(): "go.mod file not found",
	} {
		_, err := Program(t.Context(), pkg)
		assert.ErrorIs(t, err, ErrFailed)
		assert.ErrorContains(t, err, message)
	}
}
