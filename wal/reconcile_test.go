package wal

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// dataDir is a data directory with a log and snapshots.
type dataDir struct {
	root string
	l    *Log
	s    *Snapshots
}

func newDataDir(t testing.TB) *dataDir {
	root := t.TempDir()
	d := &dataDir{root: root}
	d.l = open(t, filepath.Join(root, "member", "log"))
	d.s = openSnaps(t, filepath.Join(root, "member", "snapshots"), 3)
	s := openStable(t, filepath.Join(root, "member", "stable"))
	require.NoError(t, s.SetUint64(curTerm, 7))
	vote(t, s, 7, "me")
	return d
}

// damage flips a bit in a snapshot's state, which List does not notice.
func (d *dataDir) damage(t testing.TB, id string) {
	edit(t, filepath.Join(d.s.dir, id, snapStateFile), flip(1000))
}

// Reconcile repairs every difference between log and snapshots, or returns an error.
func TestReconcileAlignsLogWithSnapshots(t *testing.T) {
	whole := func(from, to uint64) func(*testing.T, *dataDir) {
		return func(t *testing.T, d *dataDir) { requireContains(t, d.l, from, to, 1) }
	}
	startsAt := func(next uint64) func(*testing.T, *dataDir) {
		return func(t *testing.T, d *dataDir) {
			requireContains(t, d.l, 1, 0, 1)
			require.ErrorIs(t, d.l.StoreLogs(entries(next-1, next-1, 2)), ErrGap)
			store(t, d.l, entries(next, next, 2)...)
			requireContains(t, d.l, next, next, 2)
		}
	}
	refused := func(*testing.T, *dataDir) { panic("not reached") }
	// compacted makes the log begin after index 1.
	for name, c := range map[string]struct {
		plant func(*testing.T, *dataDir)
		err   error
		then  func(*testing.T, *dataDir)
	}{
		"no log and no snapshot": {func(*testing.T, *dataDir) {}, nil, whole(1, 0)},
		"a log alone":            {func(t *testing.T, d *dataDir) { store(t, d.l, entries(1, 50, 1)...) }, nil, whole(1, 50)},
		"a snapshot within the log": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 50, 1)...)
			snap(t, d.s, 30, 1)
		}, nil, whole(1, 50)},
		"a snapshot at the log's end": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 50, 1)...)
			snap(t, d.s, 50, 1)
		}, nil, whole(1, 50)},
		"a snapshot just before the log": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(31))
			store(t, d.l, entries(31, 50, 1)...)
			snap(t, d.s, 30, 1)
		}, nil, whole(31, 50)},
		"a snapshot and an empty log after it": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(31))
			snap(t, d.s, 30, 1)
		}, nil, startsAt(31)},
		"a snapshot and a new log": {func(t *testing.T, d *dataDir) { snap(t, d.s, 30, 1) }, nil, startsAt(31)},
		"a snapshot beyond the log": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 50, 1)...)
			snap(t, d.s, 150, 2)
		}, nil, startsAt(151)},
		"a snapshot one beyond the log": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 50, 1)...)
			snap(t, d.s, 51, 1)
		}, nil, startsAt(52)},
		"stale entries after a snapshot": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 200, 1)...)
			snap(t, d.s, 150, 2)
		}, nil, startsAt(151)},
		"a log emptied after an install": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 200, 1)...)
			snap(t, d.s, 150, 2)
			require.NoError(t, d.l.DeleteRange(1, 200))
		}, nil, startsAt(151)},
		"a log that begins after the snapshot": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(32))
			store(t, d.l, entries(32, 50, 1)...)
			snap(t, d.s, 30, 1)
		}, ErrEntriesLost, refused},
		"a log that begins late and no snapshot": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(2))
			store(t, d.l, entries(2, 50, 1)...)
		}, ErrEntriesLost, refused},
		"an empty log that begins late and no snapshot": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(31))
		}, ErrEntriesLost, refused},
		"the only snapshot damaged, the log complete": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 50, 1)...)
			d.damage(t, snap(t, d.s, 30, 1))
		}, nil, func(t *testing.T, d *dataDir) {
			whole(1, 50)(t, d)
			require.Empty(t, ids(t, d.s), "set aside")
			require.DirExists(t, filepath.Join(d.s.dir, "1-30-1"+damagedSuffix))
			require.Equal(t, "1-40-2", snap(t, openSnaps(t, d.s.dir, 1), 40, 1), "its number is not used again")
		}},
		"the only snapshot damaged, the log compacted": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(31))
			store(t, d.l, entries(31, 50, 1)...)
			d.damage(t, snap(t, d.s, 30, 1))
		}, ErrEntriesLost, refused},
		"the newest damaged, the log holds it": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(21))
			store(t, d.l, entries(21, 50, 1)...)
			snap(t, d.s, 20, 1)
			d.damage(t, snap(t, d.s, 40, 1))
		}, nil, func(t *testing.T, d *dataDir) {
			whole(21, 50)(t, d)
			require.Equal(t, []string{"1-20-1"}, ids(t, d.s))
		}},
		"the newest damaged, the log begins after it": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(41))
			store(t, d.l, entries(41, 50, 1)...)
			snap(t, d.s, 20, 1)
			d.damage(t, snap(t, d.s, 40, 1))
		}, ErrEntriesLost, refused},
		"the newest damaged and beyond the log": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 50, 1)...)
			snap(t, d.s, 40, 1)
			d.damage(t, snap(t, d.s, 60, 1))
		}, ErrEntriesLost, refused},
		"the newest damaged, the log has another term there": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 50, 1)...)
			snap(t, d.s, 20, 1)
			d.damage(t, snap(t, d.s, 40, 2))
		}, ErrEntriesLost, refused},
		"the newest without metadata": {func(t *testing.T, d *dataDir) {
			store(t, d.l, entries(1, 50, 1)...)
			os.Remove(filepath.Join(d.s.dir, snap(t, d.s, 60, 1), snapMetaFile))
		}, ErrEntriesLost, refused},
		"an older one damaged": {func(t *testing.T, d *dataDir) {
			require.NoError(t, d.l.Reset(41))
			store(t, d.l, entries(41, 50, 1)...)
			d.damage(t, snap(t, d.s, 20, 1))
			snap(t, d.s, 40, 1)
		}, nil, whole(41, 50)},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDataDir(t)
			c.plant(t, d)
			before := append(listOf(t, d.l.dir), listOf(t, d.s.dir)...)
			_, verr := Verify(d.root)
			err := Reconcile(d.l, d.s, ignoreState)
			if c.err != nil {
				require.ErrorIs(t, err, c.err)
				require.ErrorContains(t, err, "starting this member could lose")
				require.ErrorIs(t, verr, c.err)
				require.Equal(t, before, append(listOf(t, d.l.dir), listOf(t, d.s.dir)...), "a failure must not modify the files")
				return
			}
			require.NoError(t, err)
			require.NoError(t, Reconcile(d.l, d.s, ignoreState), "again")
			c.then(t, d)
		})
	}
}

func TestReconcileLoadsNewestIntactSnapshot(t *testing.T) {
	d := newDataDir(t)
	store(t, d.l, entries(1, 50, 1)...)
	snap(t, d.s, 20, 1)
	d.damage(t, snap(t, d.s, 40, 1))
	var loaded []string
	require.NoError(t, Reconcile(d.l, d.s, func(r io.Reader) error {
		state, err := io.ReadAll(r)
		if err == nil {
			loaded = append(loaded, string(state))
		}
		return err
	}))
	require.Equal(t, []string{string(stateOf(20, 1))}, loaded)

	unsupported := errors.New("unsupported format")
	require.ErrorIs(t, Reconcile(d.l, d.s, func(io.Reader) error { return unsupported }), unsupported)
	require.Len(t, ids(t, d.s), 1, "an intact snapshot is not quarantined")
}

func listOf(t testing.TB, dir string) (names []string) {
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, f := range files {
		names = append(names, f.Name())
	}
	return names
}

// hashicorp/raft runs on the three stores: it restarts, compacts its log, and starts from a
// snapshot beyond the end of the log after Reconcile.
func TestRaftRestartsFromLogAndSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := fastDir(t)
		fsm := &raft.MockFSM{}
		run := func(work func(*raft.Raft)) {
			l, err := Open(filepath.Join(root, "log"), Options{SegmentBytes: 4000})
			require.NoError(t, err)
			st, err := OpenStable(filepath.Join(root, "stable"))
			require.NoError(t, err)
			sn, err := OpenSnapshots(filepath.Join(root, "snapshots"), 2)
			require.NoError(t, err)
			require.NoError(t, Reconcile(l, sn, ignoreState))
			conf := raft.DefaultConfig()
			conf.LocalID = "1"
			conf.LogLevel = "ERROR"
			conf.TrailingLogs = 10
			conf.HeartbeatTimeout = 50 * time.Millisecond
			conf.ElectionTimeout = 50 * time.Millisecond
			conf.LeaderLeaseTimeout = 50 * time.Millisecond
			addr, tr := raft.NewInmemTransport("1")
			has, err := raft.HasExistingState(l, st, sn)
			require.NoError(t, err)
			if !has {
				require.NoError(t, raft.BootstrapCluster(conf, l, st, sn, tr, raft.Configuration{
					Servers: []raft.Server{{ID: "1", Address: addr}},
				}))
			}
			r, err := raft.NewRaft(conf, fsm, l, st, sn, tr)
			require.NoError(t, err)
			<-r.LeaderCh()
			work(r)
			require.NoError(t, r.Shutdown().Error())
			require.NoError(t, l.Close())
		}
		apply := func(r *raft.Raft) {
			for range 50 {
				require.NoError(t, r.Apply(make([]byte, 100), 0).Error())
			}
		}
		run(func(r *raft.Raft) {
			apply(r)
			require.NoError(t, r.Snapshot().Error())
			apply(r)
		})
		var last uint64
		run(func(r *raft.Raft) {
			apply(r)
			require.Len(t, fsm.Logs(), 150)
			require.NoError(t, r.Snapshot().Error())
			last = r.LastIndex()
		})
		require.NoError(t, os.RemoveAll(filepath.Join(root, "log")))
		run(func(r *raft.Raft) {
			apply(r)
			require.Equal(t, last+51, r.LastIndex(), "50 entries and the new leader's")
			require.Len(t, fsm.Logs(), 200)
		})
	})
}
