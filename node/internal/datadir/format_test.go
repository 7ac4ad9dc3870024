package datadir

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/golden"

	"github.com/stretchr/testify/require"
)

func TestFormatOfIdentity(t *testing.T) {
	var s golden.Section
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(RaftPath(dir), 0o700))
	for _, id := range golden.Examples[Identity]() {
		require.NoError(t, SaveIdentity(dir, *id))
		content, err := os.ReadFile(filepath.Join(RaftPath(dir), idFile))
		require.NoError(t, err)
		s.Linef("%s", bytes.TrimSpace(content))
	}
	s.Check(t, golden.Files, "datadir")
}
