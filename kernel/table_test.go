package kernel

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// sampleTables has v3 keys at the boundaries of tables, and the table of each.
var sampleTables = map[string]string{
	"/a/": "a", "/a/x": "a", "/a/x/y": "a", "a/x": "a", "a//": "a", "/a-b/x": "a-b", "!/x": "!", "/!/x": "!",
	"\xff/x": "\xff", "/_root/x": RootDirTable, "_root/x": RootDirTable,
	"a": RootTable, "a0": RootTable, "/a": RootTable, "/a0": RootTable, "/": RootTable, "//x": RootTable,
	"../x": RootTable, "\x00": RootTable,
}

// restoreTable restores a table from a view, and returns the result of the commit.
func (l *leader) restoreTable(from *View, swap Swap) (last EntryResult) {
	id := fmt.Sprint("restore-", l.index)
	if job := l.s.Job(); job.Running() {
		id = job.RestoreID(0)
	}
	stager := NewStager(id, func(c Command) error {
		l.s = restored(l.t, snapshotBytes(l.t, l.s)) // staged data must survive a restart
		last = l.batch(c)
		return nil
	})
	require.NoError(l.t, stager.Revision(from.V3.Keys.Revision()))
	for item := range from.TableItems(swap.Table) {
		require.NoError(l.t, DecodeTableItems(item.Append(nil), stager.Item))
	}
	swap.Now = from.Clock.Now
	require.NoError(l.t, stager.Swap(swap))
	return last
}

func TestTablesPartitionV3Keys(t *testing.T) {
	l := newLeader(t)
	for key := range sampleTables {
		l.v3(put(key, "", 0))
	}
	view := l.s.View()
	got := map[string]string{}
	for _, table := range append(slices.Compact(slices.Sorted(view.Tables())), RootTable) {
		items := slices.Collect(view.TableItems(table))
		assert.True(t, slices.IsSortedFunc(items, (*TableItem).Compare))
		for _, item := range items {
			assert.NotContains(t, got, item.Name())
			assert.True(t, item.InTable(table))
			got[item.Name()] = table
		}
	}
	assert.Equal(t, sampleTables, got)
}

func TestTableRestoreWritesOnlyDifferences(t *testing.T) {
	keys := slices.Sorted(maps.Keys(sampleTables))
	contents := rapid.MapOf(rapid.SampledFrom(keys), rapid.SampledFrom([]string{"1", "2"}))
	storeWith := func(values map[string]string) *leader {
		l := newLeader(t)
		for key, value := range values {
			l.v3(put(key, value, 0))
		}
		return l
	}
	rapid.Check(t, func(t *rapid.T) {
		saved := contents.Draw(t, "saved")
		current := contents.Draw(t, "current")
		table := sampleTables[rapid.SampledFrom(keys).Draw(t, "key")]
		want := map[string]string{}
		for _, key := range keys {
			if sampleTables[key] == table && saved[key] != current[key] {
				want[key] = saved[key]
			}
		}

		l := storeWith(current)
		before := l.s.View()
		out := l.restoreTable(storeWith(saved).s.View(), Swap{Table: table, Overwrite: true, MinIndex: 1e9, MinRevision: 1e9})
		require.Nil(t, out.Results[0].Err)
		got := map[string]string{}
		for _, change := range out.Changes {
			require.Equal(t, before.V3.Keys.Revision()+1, change.KV.Mod)
			got[change.KV.Key] = change.KV.Value
		}
		require.Equal(t, want, got)
		require.Equal(t, before.Index+1, l.s.Index())
		require.Empty(t, out.Results[0].Event.Table, "v2 watches continue")
		restored(t, snapshotBytes(t, l.s))
	})
}

// mustRestoreTables overwrites tables in one job, and calls between after each table.
func (l *leader) mustRestoreTables(from *View, between func(), tables ...string) {
	job := &RestoreJob{ID: fmt.Sprint("job-", l.index)}
	if last := l.s.Job(); last != nil {
		job.Revision = last.Revision
	}
	for _, table := range tables {
		require.Nil(l.t, l.do(job.Next(RestoreStep{Text: table})).Err)
		require.Nil(l.t, l.restoreTable(from, Swap{Table: table, Overwrite: true}).Results[0].Err)
		job = l.s.Job()
		between()
	}
	require.Nil(l.t, l.do(job.Next(RestoreStep{Ended: true})).Err)
}

func (l *leader) mustRestoreTable(from *View, table string) {
	l.mustRestoreTables(from, func() {}, table)
}

func TestTableRestoreKeepsLeases(t *testing.T) {
	const id = 7
	revoke := &RevokeLease{ID: id}
	for _, c := range []struct {
		name          string
		otherCluster  bool
		beforeRestore []Command
		wantSameID    bool
		wantRemaining int64
	}{
		{name: "still exists", wantSameID: true, wantRemaining: 70},
		{name: "has ended", beforeRestore: []Command{revoke}, wantRemaining: 90},
		{name: "ID is taken", beforeRestore: []Command{revoke, &GrantLease{ID: id, TTL: 999}}, wantRemaining: 90},
		{name: "new cluster", otherCluster: true, wantSameID: true, wantRemaining: 90},
		{name: "ID is taken in a new cluster", otherCluster: true, beforeRestore: []Command{&GrantLease{ID: id, TTL: 999}}, wantRemaining: 90},
		{name: "other cluster in use", otherCluster: true, beforeRestore: []Command{put("a/old", "", 0)}, wantRemaining: 90},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLeader(t)
			l.v3(&GrantLease{ID: id, TTL: 100}, put("a/k", "", id), put("b/k", "", id))
			l.expire(10 * clustertime.Second)
			backup := l.s.View()
			if c.otherCluster {
				l = newLeader(t)
			}
			l.v3(c.beforeRestore...)
			l.expire(20 * clustertime.Second)
			l.mustRestoreTables(backup, func() {}, "a", "b")

			got, exists := l.s.v3.Leases.Get(l.s.v3.Keys.Get("a/k").Lease)
			require.True(t, exists)
			assert.Equal(t, got.ID, l.s.v3.Keys.Get("b/k").Lease)
			assert.Equal(t, c.wantSameID, got.ID == id)
			assert.Equal(t, c.wantRemaining, got.Remaining(int64(l.s.Now())))
			l.expire(91 * clustertime.Second)
			assert.Zero(t, l.s.v3.Keys.Len())
		})
	}
}

// The ID of an ended lease returns neither with the next table of a job nor with the next job.
func TestTableRestoreNeverReturnsEndedLease(t *testing.T) {
	source := newLeader(t)
	source.v3(&GrantLease{ID: 7, TTL: 100}, put("a/k", "", 7), put("b/k", "", 7), put("c/k", "", 7))
	l := newLeader(t)
	ended := map[int64]bool{}
	revoke := func() {
		leases := slices.Collect(l.s.v3.Leases.All())
		require.Len(t, leases, 1)
		require.NotContains(t, ended, leases[0].ID)
		ended[leases[0].ID] = true
		l.v3(&RevokeLease{ID: leases[0].ID})
	}
	for range 2 {
		l.mustRestoreTables(source.s.View(), revoke, "a", "b", "c")
		l.v3(&Compact{Revision: l.s.v3.Keys.Revision()})
	}
	assert.Contains(t, ended, int64(7), "the cluster was new")
}

func TestRestoredKeysAvoidLeaseOfAnotherOwner(t *testing.T) {
	saved := lease.Lease{ID: 7, TTL: 100, Owner: "app"}
	st := &staging{id: "restore"}
	leases := lease.New()
	for _, id := range []int64{saved.ID, st.newLeaseID(nil, leases, saved)} {
		leases.Add(lease.Lease{ID: id, TTL: 100, Owner: "other"})
		assert.False(t, hasLease(leases, id, saved))
		assert.NotEqual(t, id, st.newLeaseID(nil, leases, saved))
	}
}

// A program that has written the saved value again keeps its key, with the lease or the deadline that it relies on.
func TestTableRestoreLeavesRenewedKeys(t *testing.T) {
	l := newLeader(t)
	l.v3(&GrantLease{ID: 1, TTL: 10}, put("a/leader", "one", 1))
	l.must(withTTL(set("/a/leader", "one"), 10))
	l.expire(9 * clustertime.Second)
	backup := l.s.View()
	l.v3(&RevokeLease{ID: 1}, &GrantLease{ID: 2, TTL: 10}, put("a/leader", "one", 2))
	node := l.must(withTTL(set("/a/leader", "one"), 10)).Node
	key := l.s.v3.Keys.Get("a/leader")

	l.mustRestoreTable(backup, "a")
	l.expire(5 * clustertime.Second)
	assert.Equal(t, key, l.s.v3.Keys.Get("a/leader"))
	assert.Equal(t, node, l.s.tree.Get("/a/leader"))
	assert.Equal(t, 1, l.s.v3.Leases.Len())
}

// queue returns the keys of the lock a/lock, oldest first, and checks that their order is unambiguous.
func (l *leader) queue() (keys []string) {
	list := slices.SortedFunc(l.s.v3.Keys.Current(mvcc.Prefix("a/lock/")), func(a, b *mvcc.KeyValue) int {
		return cmp.Compare(a.Create, b.Create)
	})
	for i, kv := range list {
		require.True(l.t, i == 0 || list[i-1].Create < kv.Create)
		require.Equal(l.t, fmt.Sprintf("a/lock/%x", kv.Lease), kv.Key)
		keys = append(keys, kv.Key)
	}
	return keys
}

func (l *leader) enqueue(leases ...int64) {
	for _, id := range leases {
		l.v3(&GrantLease{ID: id, TTL: 100}, put(fmt.Sprintf("a/lock/%x", id), "", id))
	}
}

func TestTableRestoreLeavesQueuesOfLiveClients(t *testing.T) {
	l := newLeader(t)
	l.enqueue(3, 1, 2)
	backup := l.s.View()
	l.v3(&RevokeLease{ID: 3}, &V3Write{Op: &mvcc.Delete{Span: mvcc.Span{Key: "a/lock/1"}}})
	l.enqueue(4)
	revision := l.s.v3.Keys.Revision()

	l.mustRestoreTable(backup, "a")
	assert.Equal(t, []string{"a/lock/2", "a/lock/4"}, l.queue())
	assert.Equal(t, revision, l.s.v3.Keys.Revision())
	assert.Equal(t, 3, l.s.v3.Leases.Len())

	l.v3(&RevokeLease{ID: 1}, &RevokeLease{ID: 2}, &RevokeLease{ID: 4})
	l.mustRestoreTable(backup, "a")
	assert.Empty(t, l.queue(), "an empty cluster is not a new one")
}

func TestTableRestoreIntoNewClusterKeepsOrderOfQueues(t *testing.T) {
	source := newLeader(t)
	source.enqueue(3, 1, 2)
	source.v3(put("a/plain", "", 0), put("b/plain", "", 0))
	l := newLeader(t)
	for range 2 {
		l.mustRestoreTables(source.s.View(), func() {}, "b", "a")
		assert.Equal(t, []string{"a/lock/3", "a/lock/1", "a/lock/2"}, l.queue())
	}
	restored(t, snapshotBytes(t, l.s))
}

// Skipped keys, and the contents of a directory with a TTL, need no space.
func TestTableRestoreSkipsLeasedKeys(t *testing.T) {
	large := string(make([]byte, 2*MinQuotaBytes))
	source := newLeader(t)
	source.v3(&GrantLease{ID: 1, TTL: 100}, put("a/leased", large, 1), put("a/plain", "", 0))
	source.must(withTTL(mkdir("/a/session"), 100))
	source.must(set("/a/session/deep/key", large))
	source.must(set("/a/session-name", ""))
	source.must(withTTL(set("/a/ttl", large), 100))
	l := newLeader(t)
	l.must(&SetQuota{Bytes: 12 * MinQuotaBytes})
	l.must(set("/other", string(make([]byte, 10*MinQuotaBytes))))

	require.Nil(t, l.restoreTable(source.s.View(), Swap{Table: "a"}).Results[0].Err)
	var names []string
	for item := range l.s.View().TableItems("a") {
		names = append(names, item.Name())
	}
	assert.Equal(t, []string{"/a", "/a/session-name", "a/plain"}, names)
	assert.Zero(t, l.s.v3.Leases.Len())
}

func TestRejectedTableRestoreChangesNothing(t *testing.T) {
	source := newLeader(t)
	source.v3(&GrantLease{ID: 1, TTL: 100}, put("a/k", string(make([]byte, 600)), 1))
	l := newLeader(t)
	l.must(&SetQuota{Bytes: MinQuotaBytes})
	l.v3(put("a/old", "", 0), put("b/k", "", 0))
	before := l.s.Snapshot().StateHash()

	assert.Equal(t, CodeNodeExist, l.restoreTable(source.s.View(), Swap{Table: "a"}).Results[0].Err.Code)
	assert.Equal(t, CodeQuotaExceeded, l.restoreTable(source.s.View(), Swap{Table: "a", Overwrite: true}).Results[0].Err.Code)
	assert.Equal(t, before, l.s.Snapshot().StateHash())
}

func FuzzDecodeTableItems(f *testing.F) {
	f.Add((&TableItem{Lease: &lease.Lease{ID: 1, TTL: 2, Owner: "app"}}).Append(nil))
	f.Add((&TableItem{Key: &mvcc.KeyValue{Key: "a", Value: "b"}}).Append(nil))
	f.Add([]byte{1, recordNode})
	f.Fuzz(func(t *testing.T, encoded []byte) {
		err := DecodeTableItems(encoded, func(item *TableItem) error {
			again := DecodeTableItems(item.Append(nil), func(decoded *TableItem) error {
				require.Equal(t, item, decoded)
				return io.EOF
			})
			require.Equal(t, io.EOF, again)
			return nil
		})
		if err != nil {
			require.ErrorIs(t, err, ErrMalformed)
		}
	})
}
