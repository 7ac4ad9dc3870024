//go:build gate

package mutant

import (
	"path/filepath"
	"testing"

	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The IDs are in order, without duplicates, and can be found.
func TestAll(t *testing.T) {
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
	assert.Equal(t, []string{
		"M01", "M05", "M06", "M07", "M08", "M09", "M11", "M13", "M14", "M15", "M16", "M18", "M19", "M22", "M24", "M28", "M29", "M30",
		"M31", "M34", "M35", "M37", "M39", "M41", "M42", "M43", "M50", "M51", "M52", "M53", "M54", "M55", "M56", "M57", "M58", "M59", "M60", "M61", "M62",
		"M63", "M64", "M65", "M66", "M67", "M68", "M69", "M70", "M71", "M72", "M73", "M74", "M75", "M76", "M77", "M78", "M79", "M80",
		"M85", "M86", "M87", "M88", "M89", "M91", "M92", "M93", "M94", "M95", "M96", "M97", "M98", "M99", "M100", "M101", "M102", "M103", "M104",
		"M105", "M106", "M107", "M108", "M109", "M110", "M111", "M112", "M113", "M114", "M115", "M116", "M117", "M118", "M119",
		"M120", "M121", "M122",
		"M130", "M131", "M132", "M133", "M134", "M135", "M136", "M137", "M138",
		"M150", "M151", "M152", "M153", "M154", "M155", "M156", "M157", "M158", "M159",
		"M160", "M161", "M162", "M163", "M164", "M165", "M166", "M167", "M168", "M169", "M170",
	}, ids)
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
func TestBuildFailsWhenTheSourceHasChanged(t *testing.T) {
	m := Mutant{ID: "M99", Edits: []patch.Edit{{File: "wal/append.go", Old: "no such text", New: ""}}}
	err := Build(t.Context(), []Mutant{m}, filepath.Join(t.TempDir(), "guest.wasm"))
	require.ErrorIs(t, err, patch.ErrStale)
	assert.ErrorContains(t, err, "M99")
	assert.ErrorContains(t, err, "wal/append.go")
	assert.ErrorContains(t, err, "no such text")
}
