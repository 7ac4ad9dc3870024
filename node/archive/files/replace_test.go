package files

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A name leads to the file at the end of all links, whether that exists or not.
func TestTarget(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	at := func(name string) string { return filepath.Join(dir, name) }
	require.NoError(t, os.Mkdir(at("d"), 0o700))
	require.NoError(t, os.WriteFile(at("d/file"), nil, 0o600))
	for name, to := range map[string]string{
		"relative": "d/file", "absolute": at("d/file"), "d/up": "../relative", "dir": "d", "d/new": "none", "newer": "dir/new",
		"loop": "loop", "back": "missing/../back",
	} {
		require.NoError(t, os.Symlink(to, at(name)))
	}
	for name, want := range map[string]string{
		"d/file": "d/file", "relative": "d/file", "absolute": "d/file", "d/up": "d/file", "dir/up": "d/file",
		"other": "other", "d/new": "d/none", "newer": "d/none",
	} {
		target, err := Target(at(name))
		require.NoError(t, err)
		assert.Equal(t, at(want), target, name)
	}
	for _, name := range []string{"loop", "back"} {
		_, err = Target(at(name))
		assert.Error(t, err, name)
	}
}

// A file that is mounted cannot be replaced, and the error says what to do.
func TestExplain(t *testing.T) {
	assert.Equal(t, ErrMounted, explain(&os.LinkError{Op: "rename", Old: "a", New: "b", Err: syscall.EBUSY}))
	assert.ErrorIs(t, explain(&os.LinkError{Err: syscall.EACCES}), syscall.EACCES)
	assert.NoError(t, explain(nil))
}
