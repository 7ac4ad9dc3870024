package diskspace

import (
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	for name, stat := range map[string]unix.Statfs_t{
		"equal sizes":      {Bsize: 4096, Frsize: 4096},
		"large transfers":  {Bsize: 1 << 20, Frsize: 4096},
		"no fragment size": {Bsize: 4096},
	} {
		stat.Blocks, stat.Bfree, stat.Bavail = 10, 3, 2
		assert.Equal(t, Space{Size: 40960, Free: 8192}, spaceOf(&stat), name)
	}
}

func TestRead(t *testing.T) {
	dir := t.TempDir()
	space, err := Read(dir)
	require.NoError(t, err)
	assert.Positive(t, space.Size)
	assert.LessOrEqual(t, space.Free, space.Size)

	_, err = Read(filepath.Join(dir, "missing"))
	assert.ErrorIs(t, err, fs.ErrNotExist)
}
