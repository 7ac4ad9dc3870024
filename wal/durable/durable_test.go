package durable

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A name leads to the file at the end of all links, whether that exists or not.
func TestResolveFollowsAllSymlinks(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	at := func(name string) string { return filepath.Join(dir, name) }
	require.NoError(t, os.Mkdir(at("d"), 0o700))
	require.NoError(t, os.WriteFile(at("d/file"), nil, 0o600))
	for name, to := range map[string]string{
		"relative": "d/file",
		"absolute": at("d/file"),
		"d/up":     "../relative",
		"dir":      "d",
		"d/new":    "none",
		"newer":    "dir/new",
		"loop":     "loop",
		"back":     "missing/../back",
	} {
		require.NoError(t, os.Symlink(to, at(name)))
	}
	for name, want := range map[string]string{
		"d/file": "d/file", "relative": "d/file", "absolute": "d/file", "d/up": "d/file", "dir/up": "d/file",
		"other": "other", "d/new": "d/none", "newer": "d/none",
	} {
		target, err := ResolveLinks(at(name))
		require.NoError(t, err)
		assert.Equal(t, at(want), target, name)
	}
	for _, name := range []string{"loop", "back"} {
		_, err = ResolveLinks(at(name))
		assert.Error(t, err, name)
	}
}

// Whichever step fails, the file is complete, and no temporary file remains.
func TestFileReplacementIsAtomic(t *testing.T) {
	do := Do
	defer func() { Do = do }()
	steps := []string{"create", "write", "sync", "rename", "syncdir"}
	for _, failing := range append(steps, "") {
		path := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(path, []byte("old"), 0o600))
		var seen []string
		Do = func(op, _ string, do func() error) error {
			seen = append(seen, op)
			if op == failing {
				return syscall.EBUSY
			}
			return do()
		}
		err := ReplaceFile(path, []byte("new"))
		want := "old"
		switch failing {
		case "":
			require.NoError(t, err)
			assert.Equal(t, steps, seen)
		case "rename":
			assert.Equal(t, ErrMounted, err)
		default:
			assert.ErrorIs(t, err, syscall.EBUSY)
		}
		if failing == "" || failing == "syncdir" {
			want = "new"
		}
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Equal(t, want, string(got), failing)
		assert.NoFileExists(t, path+TempSuffix)
	}
}
