package backup

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// On file systems without links a file of the same name is not replaced either.
func TestRenameDoesNotOverwrite(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenDirectory(dir, "w")
	require.NoError(t, err)
	defer s.Close()
	d := s.(*Directory)
	for _, name := range []string{"a", "b", "taken"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600))
	}
	require.NoError(t, d.rename("a", "new"))
	require.ErrorIs(t, d.rename("b", "taken"), os.ErrExist)
	assert.NoFileExists(t, filepath.Join(dir, "a"))
	for name, want := range map[string]string{"new": "a", "b": "b", "taken": "taken"} {
		content, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		assert.Equal(t, want, string(content))
	}
}

// A location is rejected only if its path is invalid. After a disk error, a retry or another member may succeed.
func TestInvalidPathIsRejected(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Symlink("loop", filepath.Join(dir, "loop")))
	root, err := os.OpenRoot(dir)
	require.NoError(t, err)
	defer root.Close()
	for _, name := range []string{"loop", strings.Repeat("n", 300), "none", "../x"} {
		_, err := root.Stat(name)
		assert.True(t, isInvalidPath(err), "%s: %v", name, err)
	}
	// A broken directory does not block access to the others.
	s, err := (&Locations{Dirs: []string{filepath.Join(dir, "loop"), dir}}).Open(t.Context(), "file://"+dir, "")
	require.NoError(t, err)
	require.NoError(t, s.Close())
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.EACCES, syscall.ENOSPC, syscall.EMFILE} {
		assert.False(t, isInvalidPath(&fs.PathError{Op: "stat", Path: dir, Err: errno}), "%v", errno)
	}
}
