package durable

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The kernel may drop the pages of a failed sync, so a later sync that succeeds proves nothing.
func TestLargeWriterFailsPermanentlyAfterFailedSync(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	require.NoError(t, err)
	defer f.Close()
	w := &LargeWriter{File: f}
	_, err = w.Write(make([]byte, stepBytes-1))
	require.NoError(t, err)

	original := Do
	Do = func(op, path string, do func() error) error {
		if op == "sync" {
			return syscall.EIO
		}
		return do()
	}
	_, err = w.Write([]byte{0})
	Do = original
	require.ErrorIs(t, err, syscall.EIO)
	require.ErrorIs(t, w.Sync(), syscall.EIO)
}

func TestShrinkSparesFileWithHardLinks(t *testing.T) {
	const size = 3*stepBytes + 1
	path := filepath.Join(t.TempDir(), "f")
	sizeAfterShrink := func() int64 {
		require.NoError(t, Shrink(path))
		info, err := os.Stat(path)
		require.NoError(t, err)
		return info.Size()
	}
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Truncate(path, size))
	require.NoError(t, os.Link(path, path+".copy"))
	assert.EqualValues(t, size, sizeAfterShrink())
	require.NoError(t, os.Remove(path+".copy"))
	assert.EqualValues(t, 1, sizeAfterShrink())
}
