package kernel

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func leaderWithQuota(t *testing.T, quota int64) *leader {
	l := newLeader(t)
	l.must(&SetQuota{Bytes: quota})
	return l
}

// A store above its quota rejects exactly the commands that would grow it, also after a restart.
func TestQuotaRejectsOnlyWritesThatIncreaseSize(t *testing.T) {
	full := leaderWithQuota(t, 1<<20)
	full.must(set("/d/k", "value"))
	full.must(set("/large", strings.Repeat("v", 2000)))
	full.must(sealed("s", "value"))
	full.must(&AddMember{Member: Member{ID: 1}})
	full.must(&SetQuota{Bytes: MinQuotaBytes})
	saved := snapshotBytes(t, full.s)
	apply := func(c Command) (*leader, Result) {
		l := *full
		l.s = restored(t, saved)
		require.Equal(t, full.s.Usage(), l.s.Usage())
		return &l, l.do(c)
	}
	for _, c := range []Command{
		set("/new", ""), mkdir("/new"), create("/new", ""), set("/d/k", "value+"), sealed("t", "v"), sealed("s", "value+"),
		&KeyCommand{Op: OpCreateInOrder, Path: "/d"},
		&KeyCommand{Op: OpCreate, Path: "/new", Refresh: true, HasTTL: true, TTLSeconds: 1},
		&KeyCommand{Op: OpUpdate, Path: "/d/k", Value: "value+"},
		&KeyCommand{Op: OpUpdate, Path: "/d/k", Value: "value+", Dir: true},
		&KeyCommand{Op: OpCompareAndSwap, Path: "/d/k", Value: "value+", PrevValue: "value", Dir: true},
	} {
		l, r := apply(c)
		require.NotNil(t, r.Err, "%+v", c)
		assert.Equal(t, CodeQuotaExceeded, r.Err.Code, "%+v", c)
		assert.Equal(t, full.s.Index(), r.Err.Index)
		assert.Equal(t, full.s.Snapshot().StateHash(), l.s.Snapshot().StateHash())
	}
	for _, c := range []Command{
		withTTL(set("/d/k", "equal"), 9),
		set("/d/k", ""),
		mkdir("/d/k"),
		remove("/d/k"),
		sealed("s", "equal"),
		&SetQuota{Bytes: 1 << 20},
		&SetLabel{Member: 1, Name: "rack", Value: "a"},
		withTTL(&KeyCommand{Op: OpSet, Path: "/d/k", Refresh: true}, 9),
		withTTL(&KeyCommand{Op: OpUpdate, Path: "/d", Dir: true}, 9),
		withTTL(&KeyCommand{Op: OpCompareAndSwap, Path: "/d/k", Refresh: true, PrevValue: "value"}, 9),
		&KeyCommand{Op: OpDelete, Path: "/d", Recursive: true},
		&DeleteSecret{Name: "s"},
		&AddMember{Member: Member{ID: 2}},
		&RemoveMember{ID: 1},
	} {
		l, r := apply(c)
		assert.Nil(t, r.Err, "%+v", c)
		assert.LessOrEqual(t, l.s.Usage().Size, full.s.Usage().Size)
		assert.Equal(t, restored(t, snapshotBytes(t, l.s)).Usage(), l.s.Usage(), "%+v", c)
	}
}

// Implicit directories count, the quota can be filled exactly, and expiry frees it.
func TestQuotaCanBeFilledExactly(t *testing.T) {
	const nodes = int64(3*tree.ItemOverheadBytes + len("/a") + len("/a/b") + len("/a/b/c"))
	l := leaderWithQuota(t, nodes+1000)
	assert.NotNil(t, l.do(set("/a/b/c", strings.Repeat("v", 1001))).Err)
	l.must(withTTL(set("/a/b/c", strings.Repeat("v", 1000)), 1))
	assert.Equal(t, Usage{Size: nodes + 1000, Quota: nodes + 1000}, l.s.View().Usage)
	assert.NotNil(t, l.do(set("/x", "")).Err)
	l.expire(2 * clustertime.Second)
	l.must(set("/x", ""))
}

func TestSetQuotaIsValidatedAndAuthorized(t *testing.T) {
	l := newLeader(t)
	assert.NotNil(t, l.do(&SetQuota{Bytes: MinQuotaBytes - 1}).Err)
	assert.NotNil(t, l.do(&SetQuota{Bytes: MaxQuotaBytes + 1}).Err)
	l.must(&SetQuota{Bytes: 2000})
	assert.EqualValues(t, 2000, l.s.Usage().Quota)

	l.must(NewReplaceAccess((&access.Access{Enabled: true, Users: []access.User{{Name: access.RootName}}, Roles: []access.Role{{Name: access.GuestRole}}})))
	assert.Zero(t, l.s.Usage().Size, "root and guest are free")
	assert.Equal(t, CodeAccessChanged, l.do(&SetQuota{Bytes: 3000}).Err.Code, "a change must be authorized")
	l.must(NewReplaceAccess(l.s.Access().WithUser(access.User{Name: "app", Password: "hash"})))
	assert.EqualValues(t, tree.ItemOverheadBytes+len("app"), l.s.Usage().Size)
}

// Overwriting one large key does not grow the store, so only its own limit bounds the history.
func TestHistoryIsLimitedInBytes(t *testing.T) {
	l := leaderWithQuota(t, 128<<20)
	for range 12 {
		l.must(set("/k", strings.Repeat("v", tree.MaxValueBytes)))
	}
	assert.Equal(t, 7, l.s.Sizes().Events, "an eighth of the quota")
	l.must(&SetQuota{Bytes: 2 * tree.MaxValueBytes})
	assert.Equal(t, 1, l.s.Sizes().Events, "the minimum")
	assert.Equal(t, CodeEventCleared, l.s.Replay(9, nil).Code)
	assert.Equal(t, l.s.Sizes(), restored(t, snapshotBytes(t, l.s)).Sizes())
}

func TestRestoreRespectsQuota(t *testing.T) {
	value := strings.Repeat("v", 1000)
	restoreStore := func(to *leader, keys int) error {
		from := leaderWithQuota(t, 1<<20)
		for i := range keys {
			from.must(set(fmt.Sprint("/k", i), value))
		}
		s, _ := stageInto(t, to, fmt.Sprint("store", keys))
		w, err := s.Snapshot(bytes.NewReader(snapshotBytes(t, from.s)))
		require.NoError(t, err)
		return s.Swap(w)
	}
	restoreTable := func(to *leader, table string) error {
		s, _ := stageInto(t, to, table)
		require.NoError(t, s.Item(&TableItem{Node: &tree.Node{Path: "/" + table, Dir: true, Created: 1, Modified: 1}}))
		require.NoError(t, s.Item(&TableItem{Node: &tree.Node{Path: "/" + table + "/k", Value: value, Created: 1, Modified: 1}}))
		return s.Swap(Swap{Table: table, Overwrite: true})
	}
	l := leaderWithQuota(t, 2500)
	l.must(set("/a/k", value))
	before := l.s.Snapshot().StateHash()
	assert.ErrorContains(t, restoreStore(l, 3), "larger than the quota of 2500 bytes")
	assert.ErrorContains(t, restoreTable(l, "b"), "its quota is 2500 bytes")
	assert.Equal(t, before, l.s.Snapshot().StateHash())
	assert.Zero(t, l.s.Restoring())

	require.NoError(t, restoreTable(l, "a"), "what is replaced does not count")
	require.NoError(t, restoreStore(l, 2))
	assert.Equal(t, Usage{Size: int64(2 * (tree.ItemOverheadBytes + len("/k0") + len(value))), Quota: 2500}, l.s.Usage())
}
