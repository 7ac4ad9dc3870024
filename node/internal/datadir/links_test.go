package datadir

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The error for a link that cannot be read states the cause, and the directory does not pass for an empty one.
func TestUnreadableLinkReportsCause(t *testing.T) {
	for _, name := range []string{memberDir, tmpDir} {
		dir := t.TempDir()
		link := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(link, []byte("damaged"), 0o600))
		assert.ErrorContains(t, New(dir).Open(nil), "the file is not a valid link")
		assert.ErrorContains(t, os.MkdirAll(linkTarget(link)+"/log", 0o700), "not a directory")
		_, err := os.ReadDir(linkTarget(link))
		assert.ErrorContains(t, err, "not a valid link")
	}

	dir := t.TempDir()
	_, err := readLinkFile(dir) // the open succeeds and the read fails, as on a bad sector
	assert.ErrorIs(t, err, syscall.EISDIR)
	require.NoError(t, os.Symlink("loop", filepath.Join(dir, "loop")))
	_, err = readLink(filepath.Join(dir, "loop", memberDir))
	assert.ErrorIs(t, err, syscall.ELOOP)
}
