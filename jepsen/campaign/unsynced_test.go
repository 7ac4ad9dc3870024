//go:build linux

package campaign

import (
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"holdfast/wal/faults"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Sectors that were not written since their last sync are unchanged, and an append-only file keeps all synced bytes.
// Otherwise, a correct daemon would fail.
func TestSimulatedPowerLossPreservesSyncedData(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		old := rapid.SliceOfN(rapid.Byte(), 0, 3*sector).Draw(t, "synced")
		now := append([]byte{}, old...)
		appended := rapid.Bool().Draw(t, "appended only")
		if !appended && len(now) > 0 {
			now = now[:rapid.IntRange(0, len(now)).Draw(t, "cut to")]
		}
		shortest := len(now)
		now = append(now, rapid.SliceOfN(rapid.Byte(), 0, 3*sector).Draw(t, "since")...)
		r := &crashedDisk{rng: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))}
		got := r.damagedContent(old, now)
		require.GreaterOrEqual(t, len(got), min(len(old), len(now)))
		require.LessOrEqual(t, len(got), max(len(old), len(now)))
		untouched := shortest / sector * sector
		if appended {
			untouched = len(old)
		}
		require.Equal(t, old[:untouched], got[:untouched])
	})
}

// Each damageMode has the right effect on bytes that were appended since the last sync.
func TestSimulatedPowerLossAltersUnsyncedAppends(t *testing.T) {
	old := make([]byte, 100)
	for i := range old {
		old[i] = 'o'
	}
	now := append([]byte{}, old...)
	for range 4 * sector {
		now = append(now, 'n')
	}
	seen := map[damageMode]map[string]bool{}
	for _, s := range damageModes {
		seen[s] = map[string]bool{}
		for seed := range uint64(200) {
			r := &crashedDisk{rng: rand.New(rand.NewPCG(seed, 0)), damageMode: s}
			got := r.damagedContent(old, now)
			seen[s]["whole"] = seen[s]["whole"] || string(got) == string(now)
			seen[s]["nothing"] = seen[s]["nothing"] || string(got) == string(old)
			seen[s]["short"] = seen[s]["short"] || len(got) > len(old) && len(got) < len(now)
			if len(got) == len(now) {
				late := got[len(got)-1] == 'n'
				early := got[len(old)] == 'n'
				seen[s]["late without early"] = seen[s]["late without early"] || late && !early
			}
		}
	}
	assert.Equal(t, map[string]bool{"whole": false, "nothing": true, "short": false}, seen[lost])
	assert.Equal(t, map[string]bool{"whole": true, "nothing": false, "short": false, "late without early": false},
		seen[kept])
	assert.True(t, seen[cut]["short"])
	assert.False(t, seen[cut]["late without early"])
	assert.Equal(t, map[string]bool{"whole": false, "nothing": false, "short": false, "late without early": false},
		seen[zeros])
	for _, s := range []damageMode{scattered, garbage} {
		assert.True(t, seen[s]["late without early"], s)
		assert.False(t, seen[s]["short"], s)
	}
}

// Unsynced directory entries are lost or kept independently, removed files reappear with their content, and the same
// seed produces the same damage.
func TestUnsyncedDirectoryEntriesAreLostIndependently(t *testing.T) {
	base := t.TempDir()
	root := filepath.Join(base, "d")
	record := filepath.Join(base, "r")
	require.NoError(t, os.Mkdir(root, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(root, "gone"), []byte("gone"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(root, "replaced"), []byte("before"), 0o600))
	_, err := faults.New(faults.Plan{Root: root, Record: record})
	require.NoError(t, err)
	require.NoError(t, os.Remove(filepath.Join(root, "gone")))
	require.NoError(t, os.WriteFile(filepath.Join(root, "new"), []byte("after"), 0o600))
	require.NoError(t, os.Rename(filepath.Join(root, "new"), filepath.Join(root, "replaced")))
	require.NoError(t, os.WriteFile(filepath.Join(root, "made"), nil, 0o600))

	build := func(seed uint64) map[string]string {
		r, err := newCrashedDisk(root, record, rand.New(rand.NewPCG(seed, 0)))
		require.NoError(t, err)
		to := filepath.Join(t.TempDir(), "left")
		require.NoError(t, r.build(to))
		return contents(t, to)
	}
	seen := map[string]bool{}
	for seed := range uint64(100) {
		left := build(seed)
		assert.Equal(t, left, build(seed))
		_, gone := left["gone"]
		_, made := left["made"]
		seen["removed entry reappeared"] = seen["removed entry reappeared"] || gone && left["gone"] == "gone"
		seen["entry lost"] = seen["entry lost"] || !made
		seen["entry kept"] = seen["entry kept"] || made
		seen["replaced entry reappeared"] = seen["replaced entry reappeared"] || left["replaced"] == "before"
		seen["replaced"] = seen["replaced"] || left["replaced"] != "before"
	}
	assert.Equal(t, map[string]bool{
		"removed entry reappeared":  true,
		"entry lost":                true,
		"entry kept":                true,
		"replaced entry reappeared": true,
		"replaced":                  true,
	}, seen)
}

func contents(t *testing.T, dir string) map[string]string {
	found := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		found[entry.Name()] = string(b)
		return err
	}))
	return found
}
