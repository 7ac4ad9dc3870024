package replica

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/node/internal/members"
	"holdfast/transport/raftrpc"
	"holdfast/wal"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An unreadable, unapplied entry stops the member with an error, since raft would panic. For an applied entry, the
// error is only returned.
func TestUnreadableEntryIsFatal(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	l, err := wal.Open(dir, wal.Options{})
	require.NoError(t, err)
	for index := range uint64(9) {
		require.NoError(t, l.StoreLog(&raft.Log{Index: index + 1, Term: 1, Data: []byte("entry")}))
	}
	require.NoError(t, l.Close())
	l, err = wal.Open(dir, wal.Options{}) // reopen to drop cached entries
	require.NoError(t, err)
	owner := &fakeOwner{applied: 4}
	s := logStore{Log: l, owner: owner}
	require.ErrorIs(t, s.GetLog(10, new(raft.Log)), raft.ErrLogNotFound)
	require.NoError(t, owner.failure, "a missing entry is not fatal")

	segments, err := filepath.Glob(filepath.Join(dir, "0*"))
	require.NoError(t, err)
	require.Len(t, segments, 1)
	require.NoError(t, os.Rename(segments[0], segments[0]+".away"))
	require.ErrorIs(t, s.GetLog(4, new(raft.Log)), fs.ErrNotExist)
	require.NoError(t, owner.failure)
	require.ErrorIs(t, s.GetLog(5, new(raft.Log)), fs.ErrNotExist)
	require.ErrorIs(t, owner.failure, fs.ErrNotExist)
	assert.ErrorContains(t, owner.failure, "read committed log entry: read entry 5: ")

	owner.failure = nil
	require.NoError(t, os.Rename(segments[0]+".away", segments[0]))
	require.NoError(t, l.Close())
	require.ErrorIs(t, s.GetLog(5, new(raft.Log)), wal.ErrClosed)
	require.NoError(t, owner.failure)
}

// A deposed leader whose log starts right after its snapshot with uncommitted entries can follow a new leader that has
// no newer snapshot. Regression test for simulator seed 0x79100000: raft looked up the snapshot's last entry in the
// log, and rejected every request.
func TestUncommittedEntriesAfterSnapshotAreReplaced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil) // no automatic snapshots
		old := c.leader()
		c.put(c.live[old], "/k", "before")
		last, err := c.live[old].stores.log.LastIndex()
		require.NoError(t, err)
		for _, r := range c.live {
			c.eventually("applied", func() bool { return r.state.appliedIndex.Load() == last })
			r.currentRaft().reconfigure(func(c *raft.Config) { c.TrailingLogs = 0 })
			require.NoError(t, r.currentRaft().Snapshot().Error())
			end, err := r.stores.log.LastIndex()
			require.NoError(t, err)
			require.Zero(t, end, "all of the log is in the snapshot")
		}
		term := c.live[old].currentRaft().CurrentTerm()
		end := c.live[old].stores.newestSnapshotIndex()
		c.stop(old)
		lead := c.leader()
		require.Greater(t, c.live[lead].currentRaft().CurrentTerm(), term)
		c.extend(old, term, end, end+2)
		c.start(old)
		c.eventually("it follows", func() bool {
			return c.live[old].state.appliedIndex.Load() > end
		})
		require.Equal(t, end, c.live[lead].stores.newestSnapshotIndex(), "a newer snapshot would hide the bug")
		c.put(c.live[lead], "/k", "after")
		c.eventually("replication continues", func() bool {
			v, err := c.live[old].Local()
			return err == nil && value(v, "/k") == "after"
		})
	})
}

// The log store returns a placeholder for the newest snapshot's compacted last entry, but not for index 1 or any other
// index.
func TestLogStoreReturnsSnapshotTerm(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		last, err := r.stores.log.LastIndex()
		require.NoError(t, err)
		for end, want := range map[uint64]error{
			0:        raft.ErrLogNotFound,
			1:        raft.ErrLogNotFound,
			last + 7: nil,
			last + 8: raft.ErrLogNotFound,
		} {
			s := r.newLogStore(noRaft())
			s.owner = &fakeOwner{snapshot: members.LogPosition{Index: end, Term: 4}}
			e := raft.Log{}
			require.ErrorIs(t, s.GetLog(last+7, &e), want, end)
			if want == nil {
				assert.Equal(t, raft.Log{Index: end, Term: 4, Type: raftrpc.TermOnly}, e)
			}
			require.NoError(t, s.GetLog(1, &e))
			assert.Equal(t, raft.LogConfiguration, e.Type, "an existing entry is read from the log")
		}
		s := r.newLogStore(noRaft())
		s.owner = &fakeOwner{snapshot: members.LogPosition{Index: 1, Term: 1}}
		require.NoError(t, r.stores.log.DeleteRange(1, last))
		require.ErrorIs(t, s.GetLog(1, new(raft.Log)), raft.ErrLogNotFound)
	})
}

// raft may delete all entries except committed ones that are in no snapshot.
func TestLogStoreKeepsCommittedEntries(t *testing.T) {
	for _, tt := range []struct {
		name                          string
		covered, committed, from, end uint64 // the log has ten entries; from and end are the range to delete
		kept                          uint64 // expected last index after the deletion
		rejected                      bool
	}{
		{name: "an uncommitted suffix", committed: 6, from: 7, end: 10, kept: 6},
		{name: "a suffix with a committed entry", committed: 7, from: 7, end: 10, kept: 10, rejected: true},
		{name: "all of it, committed", committed: 10, from: 1, end: 10, kept: 10, rejected: true},
		{name: "all of it, behind a snapshot of all", covered: 10, committed: 10, from: 1, end: 10},
		{name: "all of it, behind a snapshot of what is committed", covered: 8, committed: 8, from: 1, end: 10},
		{name: "all of it, behind a snapshot of less", covered: 5, committed: 8, from: 1, end: 10, kept: 10},
		{name: "a prefix behind a snapshot", covered: 5, committed: 8, from: 1, end: 5, kept: 10},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, nil)
				r := c.live[0]
				require.NoError(t, r.stores.log.Reset(1))
				for i := range uint64(10) {
					require.NoError(t, r.stores.log.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
				}
				s := r.newLogStore(noRaft())
				owner := &fakeOwner{snapshot: members.LogPosition{Index: tt.covered, Term: 1}, committed: tt.committed}
				s.owner = owner
				err := s.DeleteRange(tt.from, tt.end)
				last, lastErr := r.stores.log.LastIndex()
				require.NoError(t, lastErr)
				require.Equal(t, tt.kept, last)
				if tt.rejected {
					require.ErrorIs(t, err, ErrCommitted)
					require.Equal(t, err, owner.conflict)
					return
				}
				require.NoError(t, err)
				require.NoError(t, owner.conflict)
			})
		})
	}
}

// If a leader tries to delete committed entries, the member stops serving clients but keeps running.
func TestConflictWithCommittedEntriesStopsServing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		require.NoError(t, r.gate.checkServing())
		require.ErrorIs(t, r.newLogStore(noRaft()).DeleteRange(1, 1<<60), ErrCommitted)
		require.ErrorIs(t, r.gate.checkServing(), ErrNotReady)
		require.ErrorIs(t, r.gate.checkServing(), ErrCommitted)
		_, err := r.Local()
		require.ErrorIs(t, err, ErrNotReady)
		r.noteConflict(nil) // the legitimate leader resumes replication
		require.NoError(t, r.gate.checkServing())
	})
}

// A disk can damage a snapshot as it is written. raft then compacts the log, which is denied, but is no conflict with a leader.
func TestDamagedNewSnapshotDoesNotStopService(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		first, err := r.stores.log.FirstIndex()
		require.NoError(t, err)
		last := r.currentRaft().LastIndex()
		sink, err := r.stores.snapshots.Create(raft.SnapshotVersionMax, last, 1, raft.Configuration{Servers: r.raft.servers()}, 1, nil)
		require.NoError(t, err)
		require.NoError(t, sink.Close())
		require.NoError(t, os.Truncate(filepath.Join(r.cfg.Dir, "snapshots", sink.ID(), "meta"), 0))

		require.ErrorIs(t, r.newLogStore(noRaft()).DeleteRange(first, last), ErrCommitted)
		require.NoError(t, r.gate.checkServing())
		c.put(r, "/k", "after the compaction")
	})
}

func TestConfigurationIsNotReadFromOlderSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		for _, key := range []string{"/older", "/newer"} {
			c.put(c.live[0], key, "v")
			require.NoError(t, c.live[0].currentRaft().Snapshot().Error())
		}
		c.stop(0)
		c.start(0)
		c.leader()
		r := c.live[0]
		snapshots, err := r.stores.snapshots.List()
		require.NoError(t, err)
		require.Len(t, snapshots, 2)
		require.NoError(t, os.Truncate(filepath.Join(r.cfg.Dir, "snapshots", snapshots[0].ID, "meta"), 0))

		r.state.configuration.Store(nil) // as before its first use
		_, err = r.stores.committedConfiguration()
		require.ErrorIs(t, err, wal.ErrCorrupt)

		c.put(r, "/newest", "v")
		require.NoError(t, r.currentRaft().Snapshot().Error())
		configuration, err := r.stores.committedConfiguration()
		require.NoError(t, err)
		require.Equal(t, r.raft.servers(), configuration.Servers)
	})
}

// raft compacts the log after its own snapshot while another goroutine installs a newer snapshot from the leader.
func TestCompactionDuringInstallIsNoConflict(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		require.NoError(t, r.currentRaft().Snapshot().Error())
		own := r.stores.newestSnapshotEnd()
		c.put(r, "/k", "after the snapshot")

		configuration := raft.Configuration{Servers: r.raft.servers()}
		received, err := r.stores.snapshots.Create(raft.SnapshotVersionMax, own.index+100, own.term, configuration, 1, nil)
		require.NoError(t, err)
		require.NoError(t, received.Close())
		require.Equal(t, own.index+100, r.stores.newestSnapshotIndex())

		s := r.newLogStore(noRaft())
		require.NoError(t, s.DeleteRange(1, own.index))
		require.NoError(t, r.gate.checkServing())
		require.ErrorIs(t, s.DeleteRange(own.index+1, own.index+100), ErrCommitted, "the new snapshot may still fail to load")
	})
}
