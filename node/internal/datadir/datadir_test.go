package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/wal/durable"

	"github.com/stretchr/testify/require"
)

func TestTemporaryFilesDoNotPreventStart(t *testing.T) {
	for name, want := range map[string]error{lastMarkerFile: nil, addressesFile: nil, "notes": ErrNotDataDirectory} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, name+durable.TempSuffix), nil, 0o600))
		require.ErrorIs(t, checkEntries(dir), want, name)
	}
}
