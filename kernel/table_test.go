package kernel

import (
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
	stager := NewStager(fmt.Sprint("restore-", l.index), func(c Command) error {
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

func TestTableRestoreKeepsLeases(t *testing.T) {
	const id = 7
	revoke := &RevokeLease{ID: id}
	for _, c := range []struct {
		name          string
		afterBackup   []Command
		otherCluster  bool
		wantSameID    bool
		wantRemaining int64
	}{
		{name: "still exists", wantSameID: true, wantRemaining: 70},
		{name: "has ended", afterBackup: []Command{revoke}, wantRemaining: 90},
		{name: "other cluster", afterBackup: []Command{revoke}, otherCluster: true, wantSameID: true, wantRemaining: 90},
		{name: "ID is taken", afterBackup: []Command{revoke, &GrantLease{ID: id, TTL: 999}}, otherCluster: true, wantRemaining: 90},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLeader(t)
			l.v3(&GrantLease{ID: id, TTL: 100}, put("a/k", "", id), put("b/k", "", id))
			l.expire(10 * clustertime.Second)
			backup := l.s.View()
			l.v3(c.afterBackup...)
			l.expire(20 * clustertime.Second)
			for _, table := range []string{"a", "b"} {
				swap := Swap{Table: table, Overwrite: true}
				if c.otherCluster {
					swap.MinIndex = 1e9
				}
				require.Nil(t, l.restoreTable(backup, swap).Results[0].Err)
			}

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

func TestRestoredKeysAvoidLeaseOfAnotherOwner(t *testing.T) {
	leases := lease.New()
	leases.Add(lease.Lease{ID: 7, TTL: 100, Owner: "other"})
	id, exists := restoredLeaseID(leases, lease.Lease{ID: 7, TTL: 100, Owner: "app"}, new(Swap))
	assert.NotEqualValues(t, 7, id)
	assert.False(t, exists)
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
