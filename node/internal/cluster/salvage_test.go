package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/wal"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/require"
)

// The member of a salvage test has this many keys, and may have snapshots that follow two of them.
const salvageKeys, olderSnapshotKeys, newerSnapshotKeys = 30, 10, 20

func salvageValue(i int) string { return fmt.Sprintf("value-%02d-%s", i, strings.Repeat("x", 200)) }

// populateAlone writes salvageKeys keys to a single member, in several log segments, and stops it.
func (c *fixture) populateAlone(dir string, snapshots bool) {
	cfg := c.singleConfig("n1", dir)
	cfg.Replica.SegmentBytes = 2 << 10
	m := start(c.t, cfg)
	for i := range salvageKeys {
		if snapshots && (i == olderSnapshotKeys || i == newerSnapshotKeys) {
			m.closeOnce(c.t)
			frequent := cfg
			frequent.Replica.SnapshotEntries = 1
			frequent.Replica.SnapshotCheck = time.Second
			m = start(c.t, frequent)
			requireKeys(c.t, m)
			applied := uint64(m.Replica().Metrics().Applied)
			eventually(c.t, "a snapshot", func() bool { return m.Replica().Metrics().SnapshotIndex >= applied })
			m.closeOnce(c.t)
			m = start(c.t, cfg)
		}
		put(c.t, m.Member, fmt.Sprint("/k", i), salvageValue(i))
	}
	m.closeOnce(c.t)
}

// contents returns the contents of the files below the member's directory, by path.
func contents(t *testing.T, dir string) map[string]string {
	found := map[string]string{}
	root := os.DirFS(dir)
	require.NoError(t, fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(root, path)
		found[path] = string(data)
		return err
	}))
	return found
}

// memberFiles damages the files of a stopped member.
type memberFiles struct {
	t   *testing.T
	dir string
}

func (f memberFiles) glob(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(datadir.RaftPath(f.dir), pattern))
	require.NoError(f.t, err)
	require.NotEmpty(f.t, paths, pattern)
	return paths
}

// find returns the segment that contains text, and the offsets of the text and of its frame.
func (f memberFiles) find(text string) (path string, offset, frame int) {
	for _, path := range f.glob("log/0*") {
		data, err := os.ReadFile(path)
		require.NoError(f.t, err)
		if offset := bytes.Index(data, []byte(text)); offset >= 0 {
			return path, offset, bytes.LastIndex(data[:offset], []byte("HFR\x01"))
		}
	}
	require.FailNow(f.t, "not in the log", text)
	return "", 0, 0
}

func (f memberFiles) flip(offset int, paths ...string) {
	for _, path := range paths {
		data, err := os.ReadFile(path)
		require.NoError(f.t, err)
		data[offset] ^= 0x40
		require.NoError(f.t, os.WriteFile(path, data, 0o600))
	}
}

func (f memberFiles) flipText(text string) {
	path, offset, _ := f.find(text)
	f.flip(offset, path)
}

func (f memberFiles) flipValue(i int) { f.flipText(salvageValue(i)) }

// flipFrame damages a byte at an offset from the start of the frame of key i.
func (f memberFiles) flipFrame(i, offset int) {
	path, _, frame := f.find(salvageValue(i))
	f.flip(frame+offset, path)
}

func (f memberFiles) remove(pattern string) {
	for _, path := range f.glob(pattern) {
		require.NoError(f.t, os.RemoveAll(path))
	}
}

// removeSegment removes the segment of key i, and returns the first key in it.
func (f memberFiles) removeSegment(i int) int {
	path, _, _ := f.find(salvageValue(i))
	for previous, _, _ := f.find(salvageValue(i - 1)); previous == path; previous, _, _ = f.find(salvageValue(i - 1)) {
		i--
	}
	require.NoError(f.t, os.Remove(path))
	return i
}

func (f memberFiles) flipNewestSnapshot(file string) {
	f.flip(20, slices.Max(f.glob("snapshots/*/"+file)))
}

func (c *fixture) openSalvage(dir string) (*Recovery, error) {
	return OpenSalvage(c.t.Context(), dir, c.memory.Host("shell"), io.Discard)
}

// requireSalvaged starts the salvaged member, which must have exactly the first kept keys.
func (c *fixture) requireSalvaged(dir string, kept int) {
	m := start(c.t, c.singleConfig("n1", dir))
	requireKeys(c.t, m)
	for i := range salvageKeys {
		_, failure := m.Replica().Applied().Get(fmt.Sprint("/k", i))
		require.Equal(c.t, i < kept, failure == nil, "key %d of %d", i, kept)
	}
	require.Greater(c.t, uint64(put(c.t, m.Member, "/new", "1").Event.Index), uint64(1e8))
	m.closeOnce(c.t)
}

// requirePreserved checks that the log, vote and snapshots in before are in the directory for the damaged files.
func requirePreserved(t *testing.T, before map[string]string, damage *Damage) {
	preserved := contents(t, damage.Dir)
	for path, data := range before {
		if strings.Contains(path, "/") {
			require.True(t, data == preserved[path], path)
		}
	}
}

func TestSalvageKeepsEverythingBeforeDamage(t *testing.T) {
	const all = salvageKeys
	runTest(t, func(t *testing.T, c *fixture) {
		originals := map[bool]string{false: c.data(1), true: c.data(2)}
		c.populateAlone(originals[false], false)
		c.populateAlone(originals[true], true)
		for _, row := range []struct {
			name      string
			snapshots bool
			damage    func(memberFiles) (kept int)
		}{
			{name: "first segment", damage: func(f memberFiles) int { f.flipValue(1); return 1 }},
			{name: "middle segment", damage: func(f memberFiles) int { f.flipValue(15); return 15 }},
			{name: "last entry", damage: func(f memberFiles) int { f.flipValue(all - 1); return all - 1 }},
			{name: "frame header", damage: func(f memberFiles) int { f.flipFrame(15, 24); return 15 }},
			{name: "record length", damage: func(f memberFiles) int { f.flipFrame(15, -1); return all }},
			{name: "missing segment", damage: func(f memberFiles) int { return f.removeSegment(15) }},
			{name: "missing last segment", damage: func(f memberFiles) int { return f.removeSegment(all - 1) }},
			{name: "truncated segment", damage: func(f memberFiles) int {
				path, offset, _ := f.find(salvageValue(15))
				require.NoError(t, os.Truncate(path, int64(offset)))
				return 15
			}},
			{name: "watermark too", damage: func(f memberFiles) int {
				f.flip(12, f.glob("log/hint")...)
				f.flipValue(15)
				return 15
			}},
			{name: "log header", damage: func(f memberFiles) int { f.flip(12, f.glob("log/header")...); return all }},
			{name: "missing log header", damage: func(f memberFiles) int { f.remove("log/header"); return all }},
			{name: "vote", damage: func(f memberFiles) int { f.flip(12, f.glob("stable/*")...); return all }},
			{name: "missing vote", damage: func(f memberFiles) int { f.remove("stable"); return all }},
			{name: "before the snapshot", snapshots: true, damage: func(f memberFiles) int {
				f.flipFrame(newerSnapshotKeys-1, 24)
				return all
			}},
			{name: "after the snapshot", snapshots: true, damage: func(f memberFiles) int { f.flipValue(25); return 25 }},
			{name: "snapshot and log", snapshots: true, damage: func(f memberFiles) int {
				f.flipNewestSnapshot("state")
				f.flipValue(15)
				return 15
			}},
			{name: "snapshot and compacted log", snapshots: true, damage: func(f memberFiles) int {
				f.flipNewestSnapshot("meta")
				last, _, _ := f.find(salvageValue(15))
				for _, path := range f.glob("log/0*") {
					if path <= last {
						require.NoError(t, os.Remove(path))
					}
				}
				return olderSnapshotKeys
			}},
			{name: "missing log", snapshots: true, damage: func(f memberFiles) int { f.remove("log"); return newerSnapshotKeys }},
		} {
			t.Log(row.name)
			dir := filepath.Join(c.dir, row.name)
			require.NoError(t, os.CopyFS(dir, os.DirFS(originals[row.snapshots])))
			kept := row.damage(memberFiles{t: t, dir: dir})
			err := startError(t, c.singleConfig("n1", dir))
			require.NotContains(t, err.Error(), "add it again")
			if !errors.Is(err, datadir.ErrDamaged) { // a missing directory is more likely an unmounted disk
				require.ErrorContains(t, err, "holdfast recover --salvage --data-dir "+render.ShellWord(dir))
			}

			before := contents(t, datadir.RaftPath(dir))
			r, err := c.openSalvage(dir)
			require.NoError(t, err)
			require.Equal(t, before, contents(t, datadir.RaftPath(dir)), "nothing changes before the confirmation")
			require.Equal(t, kept, r.Keys)
			if row.name != "missing log" {
				require.GreaterOrEqual(t, int(r.Damage.MaxIndex-r.Last), all-kept)
				require.Equal(t, kept == all, r.Damage.MaxIndex == r.Last)
			}
			require.NoError(t, r.Run())
			require.NoError(t, r.Close())
			requirePreserved(t, before, r.Damage)
			_, err = c.openSalvage(dir)
			require.ErrorIs(t, err, ErrAlone)
			c.requireSalvaged(dir, kept)
		}
	})
}

func TestSalvageFailsIfNothingPrecedesDamage(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := c.data(1)
		c.populateAlone(dir, false)
		memberFiles{t: t, dir: dir}.remove("log/00000000000000000001")
		err := startError(t, c.singleConfig("n1", dir))
		require.ErrorContains(t, err, "restore the cluster from a snapshot")
		require.NotContains(t, err.Error(), "--salvage")

		before := contents(t, datadir.RaftPath(dir))
		_, err = c.openSalvage(dir)
		require.ErrorIs(t, err, wal.ErrEntriesLost)
		require.ErrorContains(t, err, "no intact data precedes the damage")
		require.Equal(t, before, contents(t, datadir.RaftPath(dir)))
	})
}

// crashAt runs f, and fails its disk operations from the given step on. It reports whether f got that far.
func crashAt(step int, f func()) (crashed bool) {
	do := durable.Do
	defer func() { durable.Do = do }()
	durable.Do = func(op, path string, run func() error) error {
		if step--; step < 0 {
			return errors.New("the process exits here")
		}
		return do(op, path, run)
	}
	f()
	return step < 0
}

// The damage precedes the addition of the second member, so the data that a salvage keeps shows a single member.
func TestSalvageIsLastResortInCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		put(t, first.Member, "/kept", "1")
		put(t, first.Member, "/lost", salvageValue(0))
		added := kernel.Member{ID: 2, PeerURLs: []string{"http://n2:2380"}}
		require.NoError(t, first.initializer().propose(t.Context(), &kernel.AddMember{Member: added}))
		second := start(t, c.growingConfig(2))
		eventually(t, "a second voter", func() bool { return first.isVoter(added.ID) && second.isVoter(added.ID) })
		first.closeOnce(t)
		memberFiles{t: t, dir: c.data(1)}.flipValue(0)

		err := startError(t, c.growingConfig(1))
		require.ErrorContains(t, err, "add it again")
		require.NotContains(t, err.Error(), "--salvage")
		_, err = c.openSalvage(c.data(1))
		require.ErrorIs(t, err, ErrMajority)
		second.closeOnce(t)
		_, err = OpenRecovery(t.Context(), c.data(1), c.memory.Host("shell"), io.Discard)
		require.ErrorContains(t, err, "recover a different member")
		require.NotContains(t, err.Error(), "--salvage")

		intact, err := c.openSalvage(c.data(2))
		require.NoError(t, err)
		require.Nil(t, intact.Damage)
		require.NoError(t, intact.Close())

		r, err := c.openSalvage(c.data(1))
		require.NoError(t, err)
		require.Equal(t, []kernel.Member{added}, r.Others)
		require.NoError(t, r.Run())
		require.NoError(t, r.Close())
		requireKeys(t, start(t, c.growingConfig(1)), "/kept")
	})
}
