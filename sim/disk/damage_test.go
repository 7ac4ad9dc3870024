package disk

import (
	"bytes"
	"math/bits"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tetratelabs/wazero/experimental/sys"
)

// Rot damages only synced bytes of files with synced names below the path, and reports where. It
// does not change unsynced data or other files.
func TestBitRotDamagesOnlySyncedBytes(t *testing.T) {
	hit := map[string]int{}
	many := 0
	offsets := map[int64]bool{}
	for seed := range uint64(1000) {
		d, m := mounted()
		require.Zero(t, m.Mkdir("data", 0o700))
		require.Zero(t, m.Mkdir("data/log", 0o700))
		big := write(t, m, "data/log/big", string(bytes.Repeat([]byte("b"), 4*SectorBytes)))
		require.Zero(t, big.Sync())
		require.Zero(t, write(t, m, "data/log/small", "s").Sync())
		require.Zero(t, write(t, m, "data/logs", string(bytes.Repeat([]byte("o"), 4*SectorBytes))).Sync())
		syncPath(t, m, "data/log")
		syncPath(t, m, "data")
		syncPath(t, m, ".")
		require.Zero(t, write(t, m, "data/log/unsynced-name", string(bytes.Repeat([]byte("u"), 4*SectorBytes))).Sync())
		write(t, m, "data/log/unsynced", string(bytes.Repeat([]byte("u"), 4*SectorBytes)))
		_, errno := big.Pwrite([]byte("new"), SectorBytes+5)
		require.Zero(t, errno)
		require.Zero(t, big.Truncate(3*SectorBytes+7))
		_, errno = big.Pwrite([]byte("tail"), 3*SectorBytes+7)
		require.Zero(t, errno)

		before := image(d)
		r, ok := d.Rot(chance(seed), "data/log")
		require.True(t, ok)
		hit[r.Path]++
		after := image(d)
		flipped := 0
		first := int64(-1)
		for path, content := range before {
			for i := range len(content) {
				if x := content[i] ^ after[path][i]; x != 0 {
					require.Equal(t, r.Path, path)
					if first < 0 {
						first = int64(i)
					}
					require.Equal(t, first/SectorBytes, int64(i/SectorBytes))
					flipped += bits.OnesCount8(x)
				}
			}
		}
		require.Equal(t, r.Offset, first)
		require.Equal(t, r.Bits, flipped)
		require.LessOrEqual(t, flipped, 8)
		require.True(t, strings.HasPrefix(r.Path, "data/log/"))
		if r.Path == "data/log/big" {
			require.True(t, r.Offset < SectorBytes || r.Offset >= 2*SectorBytes && r.Offset < 3*SectorBytes,
				"offset %d was not synced", r.Offset)
			offsets[r.Offset/SectorBytes] = true
			if r.Bits > 1 {
				many++
			}
		}
		// The damage is on the disk, so it survives a power cut.
		d.PowerCut(chance(seed))
		b, ok := d.ReadFile(r.Path)
		require.True(t, ok)
		require.Equal(t, after[r.Path][r.Offset], b[r.Offset])
	}
	assert.Len(t, offsets, 2)
	assert.Positive(t, many)
	assert.Greater(t, hit["data/log/big"], 900, "by size")
	assert.Len(t, hit, 2, "%v", hit)
}

// Rot returns false if nothing is synced.
func TestBitRotNeedsSyncedData(t *testing.T) {
	d, m := mounted()
	write(t, m, "f", "abc")
	syncPath(t, m, ".")
	for _, under := range []string{"", ".", "f", "f/g", "nothing"} {
		_, ok := d.Rot(chance(1), under)
		assert.False(t, ok, under)
	}
	syncPath(t, m, "f")
	for _, under := range []string{"", ".", "f", "f/"} {
		_, ok := d.Rot(chance(1), under)
		assert.True(t, ok, under)
	}
}

// Rot never damages trailing zeros, but can damage interior zeros.
func TestBitRotSkipsTrailingZeros(t *testing.T) {
	zeros := string(make([]byte, 3*SectorBytes))
	d, m := mounted()
	require.Zero(t, write(t, m, "f", "a"+zeros).Sync())
	require.Zero(t, write(t, m, "g", zeros).Sync())
	syncPath(t, m, ".")
	for seed := range uint64(20) {
		r, ok := d.Rot(chance(seed), "f")
		require.True(t, ok)
		require.Zero(t, r.Offset)
		_, ok = d.Rot(chance(seed), "g")
		require.False(t, ok)
	}
}

// Wipe permanently removes a tree and nothing else.
func TestWipeRemovesOnlyGivenTree(t *testing.T) {
	for seed := range uint64(20) {
		d, m := mounted()
		require.Zero(t, m.Mkdir("data", 0o700))
		require.Zero(t, write(t, m, "data/synced", "abc").Sync())
		syncPath(t, m, "data")
		syncPath(t, m, ".")
		write(t, m, "data/new", "def")
		require.Zero(t, m.Unlink("data/synced"))
		require.Zero(t, write(t, m, "other", "xyz").Sync())
		assert.Equal(t, []string{"data/new", "other"}, d.Files(""))
		assert.Equal(t, []string{"data/new"}, d.Files("data/"))
		assert.Equal(t, []string{"other"}, d.Files("other"))
		assert.True(t, d.Wipe("data"))
		assert.False(t, d.Wipe("data"))
		assert.Equal(t, int64(3), d.Used())
		d.PowerCut(chance(seed))
		assert.Equal(t, map[string]string{"other": "xyz"}, image(d))
		_, errno := d.Mount(quiet{}).Stat("data")
		assert.Equal(t, sys.ENOENT, errno)
		_, ok := d.ReadFile("data/new")
		assert.False(t, ok)
		assert.True(t, d.Wipe("."))
		assert.Empty(t, d.Files(""))
		assert.Zero(t, d.Used())
		write(t, d.Mount(quiet{}), "f", "usable again")
	}
}

func TestReplacedFileSurvivesPowerCut(t *testing.T) {
	for seed := range uint64(20) {
		d, m := mounted()
		require.Zero(t, m.Mkdir("data", 0o700))
		write(t, m, "data/existing", "unsynced contents")
		require.True(t, d.Replace("data/existing", []byte("short")))
		require.True(t, d.Replace("data/missing", []byte("new")))
		assert.False(t, d.Replace("data", nil))
		assert.False(t, d.Replace("absent/file", nil))
		assert.EqualValues(t, len("short")+len("new"), d.Used())

		d.PowerCut(chance(seed))
		for path, want := range map[string]string{"data/existing": "short", "data/missing": "new"} {
			got, _ := d.ReadFile(path)
			assert.Equal(t, want, string(got))
		}
	}
}
