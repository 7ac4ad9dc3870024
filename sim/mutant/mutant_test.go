//go:build gate

package mutant

import (
	"path/filepath"
	"slices"
	"testing"

	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every mutant is described, and has a unique ID by which it can be found.
func TestEveryMutantHasDescriptionAndUniqueID(t *testing.T) {
	var ids []string
	for _, m := range All() {
		ids = append(ids, m.ID)
		assert.NotEmpty(t, m.Fault, m.ID)
		assert.NotEmpty(t, m.Known, m.ID)
		assert.NotEmpty(t, m.Edits, m.ID)
		found, ok := ByID(m.ID)
		assert.True(t, ok)
		assert.Equal(t, m, found)
	}
	assert.NotEmpty(t, ids)
	assert.Equal(t, ids, slices.Compact(slices.Clone(ids)))
	_, ok := ByID("M00")
	assert.False(t, ok)
}

// Every edit applies to the current sources, and the result compiles for the guest.
func TestMutantsCompile(t *testing.T) {
	flags, err := patch.Write(t.Context(), t.TempDir(), patch.Sources{Variants: Edits(All())}, nil)
	require.NoError(t, err)
	cmd := flags.Build(t.Context(), "-trimpath", "holdfast/httpd/daemon") // a library package, because linking is slow
	cmd.Env = append(cmd.Env, "GOOS=wasip1", "GOARCH=wasm", "CGO_ENABLED=0", "GOFLAGS=")
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, string(output))
}

// The build fails if an edit does not apply. Otherwise a mutant could silently lose its bug.
func TestBuildFailsOnStalePatch(t *testing.T) {
	m := Mutant{ID: "M99", Edits: []patch.Edit{{File: "wal/append.go", Old: "no such text", New: ""}}}
	err := Build(t.Context(), []Mutant{m}, filepath.Join(t.TempDir(), "guest.wasm"))
	require.ErrorIs(t, err, patch.ErrStale)
	assert.ErrorContains(t, err, "M99")
	assert.ErrorContains(t, err, "wal/append.go")
	assert.ErrorContains(t, err, "no such text")
}
