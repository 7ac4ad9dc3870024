//go:build gate

package mutant

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"holdfast/sim/build"
	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every mutant is described, and has a unique ID by which it can be found.
func TestEveryMutantHasDescriptionAndUniqueID(t *testing.T) {
	var ids []string
	for _, m := range Regressions() {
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
	options := BuildOptions(Regressions(), filepath.Join(t.TempDir(), "daemon.a"))
	options.Package = "holdfast/httpd/daemon" // a library package, because linking is slow
	require.NoError(t, build.Guest(t.Context(), options))
}

// The build fails if an edit does not apply. Otherwise a mutant could silently lose its bug.
func TestBuildFailsOnStalePatch(t *testing.T) {
	m := Mutant{ID: "M99", Edits: []patch.Edit{{File: "wal/append.go", Old: "no such text", New: ""}}}
	err := build.Guest(t.Context(), BuildOptions([]Mutant{m}, filepath.Join(t.TempDir(), "guest.wasm")))
	require.ErrorIs(t, err, patch.ErrStale)
	assert.ErrorContains(t, err, "M99")
	assert.ErrorContains(t, err, "wal/append.go")
	assert.ErrorContains(t, err, "no such text")
}

func TestPatchesShareModuleIfTheyChangeOnlyBodies(t *testing.T) {
	const header = "--- a/" + testGuest + "\n+++ b/" + testGuest + "\n@@ -1 +1 @@\n"
	dir := t.TempDir()
	for name, hunk := range map[string]string{
		"body.patch":      "-\treturn a + b\n+\treturn a - b\n",
		"signature.patch": "-func clamp(n int) int {\n+func clamp(n uint) uint {\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(header+hunk), 0o600))
	}
	list, err := Load(t.Context(), []string{dir})
	require.NoError(t, err)
	require.Equal(t, []string{"body", "signature"}, IDs(list))
	assert.False(t, list[0].Standalone)
	assert.True(t, list[1].Standalone)

	_, err = Load(t.Context(), []string{dir, filepath.Join(dir, "body.patch")})
	assert.ErrorContains(t, err, "also named body")
}
