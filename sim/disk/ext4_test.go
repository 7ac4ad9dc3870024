package disk

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tetratelabs/wazero/experimental/sys"
)

// states returns the distinct contents of a disk after the same steps and many power cuts.
func states(ext4 bool, steps func(sys.FS)) []string {
	seen := map[string]bool{}
	for seed := range uint64(500) {
		d, m := mounted()
		d.Ext4 = ext4
		steps(m)
		d.PowerCut(chance(seed))
		seen[strings.ReplaceAll(strings.TrimPrefix(fmt.Sprint(image(d)), "map"), "\x00", "0")] = true
	}
	return slices.Sorted(maps.Keys(seen))
}

func TestExt4LosesLessThanPOSIX(t *testing.T) {
	for name, c := range map[string]struct {
		steps       func(sys.FS)
		posix, ext4 []string
	}{
		"a synced file in a new directory": {
			steps: func(m sys.FS) {
				require.Zero(t, m.Mkdir("d", 0o700))
				require.Zero(t, write(t, m, "d/f", "x").Sync())
			},
			posix: []string{"[]", "[d/f:x]"}, ext4: []string{"[d/f:x]"},
		},
		"two new files": {
			steps: func(m sys.FS) { write(t, m, "a", ""); write(t, m, "b", "") },
			posix: []string{"[]", "[a: b:]", "[a:]", "[b:]"}, ext4: []string{"[]", "[a: b:]", "[a:]"},
		},
		"a replacement without a sync": {
			steps: func(m sys.FS) {
				next := write(t, m, "next", "")
				require.Zero(t, write(t, m, "f", "old").Sync())
				syncPath(t, m, ".")
				_, errno := next.Write([]byte("new"))
				require.Zero(t, errno)
				require.Zero(t, m.Rename("next", "f"))
			},
			posix: []string{"[f:000]", "[f:]", "[f:new]", "[f:old next:000]", "[f:old next:]", "[f:old next:new]"},
			ext4:  []string{"[f:new]", "[f:old next:new]"},
		},
		"an append": {
			steps: func(m sys.FS) { write(t, m, "f", "x"); syncPath(t, m, ".") },
			posix: []string{"[f:0]", "[f:]", "[f:x]"}, ext4: []string{"[f:]", "[f:x]"},
		},
		"a rewrite": {
			steps: func(m sys.FS) {
				require.Zero(t, write(t, m, "f", "old").Sync())
				syncPath(t, m, ".")
				_, errno := open(t, m, "f", sys.O_WRONLY|sys.O_TRUNC).Write([]byte("x"))
				require.Zero(t, errno)
			},
			posix: []string{"[f:0]", "[f:]", "[f:old]", "[f:x]", "[f:xld]"}, ext4: []string{"[f:]", "[f:old]", "[f:x]"},
		},
		"a write with O_SYNC": {
			steps: func(m sys.FS) {
				_, errno := open(t, m, "f", sys.O_CREAT|sys.O_WRONLY|sys.O_SYNC).Write([]byte("x"))
				require.Zero(t, errno)
			},
			posix: []string{"[]", "[f:x]"}, ext4: []string{"[f:x]"},
		},
	} {
		assert.Equal(t, c.posix, states(false, c.steps), name)
		assert.Equal(t, c.ext4, states(true, c.steps), name)
	}
}

func TestLoadedFilesSurvivePowerCut(t *testing.T) {
	d, err := Load(fstest.MapFS{"etc/app/config": {Data: []byte("a=1")}, "empty": {}})
	require.NoError(t, err)
	requireSettled(t, d)
	assert.Equal(t, map[string]string{"etc/app/config": "a=1", "empty": ""}, image(d))

	_, err = Load(fstest.MapFS{strings.Repeat("x", MaxNameBytes+1): {}})
	assert.ErrorIs(t, err, sys.ENAMETOOLONG)
}
