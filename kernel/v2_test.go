package kernel

import (
	"strings"
	"testing"
	"unsafe"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The initial state of the tables below. The store index is 5:
// 1 /a = "x"; 2 /d/k = "y", which makes /d; 3 /empty, a directory;
// 4 /ttl = "t" for 100 s; 5 /td, a directory for 100 s.
func furnished(t testing.TB) *leader {
	l := newLeader(t)
	l.must(set("/a", "x"))
	l.must(set("/d/k", "y"))
	l.must(mkdir("/empty"))
	l.must(withTTL(set("/ttl", "t"), 100))
	l.must(withTTL(mkdir("/td"), 100))
	require.Equal(t, tree.Index(5), l.s.Index())
	return l
}

// TestV2EventsMatchEtcd compares the event of each operation with the response of etcd 3.4.
func TestV2EventsMatchEtcd(t *testing.T) {
	at := func(seconds uint64) clustertime.Time { return clustertime.Time(seconds) * clustertime.Second }
	a := &tree.Node{Path: "/a", Value: "x", Created: 1, Modified: 1}
	dir := &tree.Node{Path: "/d", Dir: true, Created: 2, Modified: 2}
	ttl := &tree.Node{Path: "/ttl", Value: "t", Created: 4, Modified: 4, Deadline: at(100)}
	td := &tree.Node{Path: "/td", Dir: true, Created: 5, Modified: 5, Deadline: at(100)}
	for _, test := range []struct {
		name    string
		command Command
		action  tree.Action
		node    tree.Node
		prev    *tree.Node
		refresh bool
	}{
		{
			name:    "set makes a key",
			command: set("/n", "v"),
			action:  tree.ActionSet,
			node:    tree.Node{Path: "/n", Value: "v", Created: 6, Modified: 6},
		},
		{
			name:    "set makes the directories above",
			command: set("/n/m/k", "v"),
			action:  tree.ActionSet,
			node:    tree.Node{Path: "/n/m/k", Value: "v", Created: 6, Modified: 6},
		},
		{
			name:    "set replaces a key, which is re-created",
			command: set("/a", "z"),
			action:  tree.ActionSet,
			node:    tree.Node{Path: "/a", Value: "z", Created: 6, Modified: 6},
			prev:    a,
		},
		{
			name:    "set makes a directory; its value is ignored",
			command: &KeyCommand{Op: OpSet, Path: "/n", Dir: true, Value: "v"},
			action:  tree.ActionSet,
			node:    tree.Node{Path: "/n", Dir: true, Created: 6, Modified: 6},
		},
		{
			name:    "set replaces a key with a directory",
			command: mkdir("/a"),
			action:  tree.ActionSet,
			node:    tree.Node{Path: "/a", Dir: true, Created: 6, Modified: 6},
			prev:    a,
		},
		{
			name:    "set takes the time to live away",
			command: set("/ttl", "z"),
			action:  tree.ActionSet,
			node:    tree.Node{Path: "/ttl", Value: "z", Created: 6, Modified: 6},
			prev:    ttl,
		},
		{
			name:    "set with a time to live",
			command: withTTL(set("/a", "z"), 7),
			action:  tree.ActionSet,
			node:    tree.Node{Path: "/a", Value: "z", Created: 6, Modified: 6, Deadline: at(7)},
			prev:    a,
		},
		{
			name:    "set refreshes and keeps the value",
			command: withTTL(&KeyCommand{Op: OpSet, Path: "/ttl", Refresh: true}, 7),
			action:  tree.ActionSet,
			node:    tree.Node{Path: "/ttl", Value: "t", Created: 6, Modified: 6, Deadline: at(7)},
			prev:    ttl,
			refresh: true,
		},
		{
			name:    "create a key",
			command: create("/n", "v"),
			action:  tree.ActionCreate,
			node:    tree.Node{Path: "/n", Value: "v", Created: 6, Modified: 6},
		},
		{
			name:    "create a directory with a time to live",
			command: withTTL(&KeyCommand{Op: OpCreate, Path: "/n", Dir: true}, 7),
			action:  tree.ActionCreate,
			node:    tree.Node{Path: "/n", Dir: true, Created: 6, Modified: 6, Deadline: at(7)},
		},
		{
			name:    "create below a directory",
			command: create("/empty/k", ""),
			action:  tree.ActionCreate,
			node:    tree.Node{Path: "/empty/k", Created: 6, Modified: 6},
		},
		{
			name:    "create in order",
			command: &KeyCommand{Op: OpCreateInOrder, Path: "/d", Value: "v"},
			action:  tree.ActionCreate,
			node:    tree.Node{Path: "/d/00000000000000000006", Value: "v", Created: 6, Modified: 6},
		},
		{
			name:    "create in order at the root",
			command: &KeyCommand{Op: OpCreateInOrder, Path: "/", Value: "v"},
			action:  tree.ActionCreate,
			node:    tree.Node{Path: "/00000000000000000006", Value: "v", Created: 6, Modified: 6},
		},
		{
			name:    "create in order makes the queue",
			command: &KeyCommand{Op: OpCreateInOrder, Path: "/q", Dir: true},
			action:  tree.ActionCreate,
			node:    tree.Node{Path: "/q/00000000000000000006", Dir: true, Created: 6, Modified: 6},
		},
		{
			name:    "update a key, which keeps its creation",
			command: &KeyCommand{Op: OpUpdate, Path: "/a", Value: "z"},
			action:  tree.ActionUpdate,
			node:    tree.Node{Path: "/a", Value: "z", Created: 1, Modified: 6},
			prev:    a,
		},
		{
			name:    "update takes the time to live away",
			command: &KeyCommand{Op: OpUpdate, Path: "/ttl", Value: "z"},
			action:  tree.ActionUpdate,
			node:    tree.Node{Path: "/ttl", Value: "z", Created: 4, Modified: 6},
			prev:    ttl,
		},
		{
			name:    "update refreshes and keeps the value",
			command: withTTL(&KeyCommand{Op: OpUpdate, Path: "/ttl", Refresh: true}, 7),
			action:  tree.ActionUpdate,
			node:    tree.Node{Path: "/ttl", Value: "t", Created: 4, Modified: 6, Deadline: at(7)},
			prev:    ttl,
			refresh: true,
		},
		{
			name:    "update a directory's time to live",
			command: withTTL(&KeyCommand{Op: OpUpdate, Path: "/d", Dir: true}, 7),
			action:  tree.ActionUpdate,
			node:    tree.Node{Path: "/d", Dir: true, Created: 2, Modified: 6, Deadline: at(7)},
			prev:    dir,
		},
		{
			name:    "update takes a directory's time to live away",
			command: &KeyCommand{Op: OpUpdate, Path: "/td", Dir: true},
			action:  tree.ActionUpdate,
			node:    tree.Node{Path: "/td", Dir: true, Created: 5, Modified: 6},
			prev:    td,
		},
		{
			name:    "compare and swap by value",
			command: &KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "z", PrevValue: "x"},
			action:  tree.ActionCompareAndSwap,
			node:    tree.Node{Path: "/a", Value: "z", Created: 1, Modified: 6},
			prev:    a,
		},
		{
			name:    "compare and swap by index",
			command: &KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "z", PrevIndex: 1},
			action:  tree.ActionCompareAndSwap,
			node:    tree.Node{Path: "/a", Value: "z", Created: 1, Modified: 6},
			prev:    a,
		},
		{
			name:    "compare and swap by both",
			command: withTTL(&KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "z", PrevValue: "x", PrevIndex: 1}, 7),
			action:  tree.ActionCompareAndSwap,
			node:    tree.Node{Path: "/a", Value: "z", Created: 1, Modified: 6, Deadline: at(7)},
			prev:    a,
		},
		{
			name:    "compare and swap takes the time to live away",
			command: &KeyCommand{Op: OpCompareAndSwap, Path: "/ttl", Value: "z", PrevIndex: 4},
			action:  tree.ActionCompareAndSwap,
			node:    tree.Node{Path: "/ttl", Value: "z", Created: 4, Modified: 6},
			prev:    ttl,
		},
		{
			name:    "compare and swap refreshes",
			command: withTTL(&KeyCommand{Op: OpCompareAndSwap, Path: "/ttl", Refresh: true, PrevValue: "t"}, 7),
			action:  tree.ActionCompareAndSwap,
			node:    tree.Node{Path: "/ttl", Value: "t", Created: 4, Modified: 6, Deadline: at(7)},
			prev:    ttl,
			refresh: true,
		},
		{
			name:    "compare nothing",
			command: &KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "z"},
			action:  tree.ActionCompareAndSwap,
			node:    tree.Node{Path: "/a", Value: "z", Created: 1, Modified: 6},
			prev:    a,
		},
		{
			name:    "delete a key",
			command: remove("/a"),
			action:  tree.ActionDelete,
			node:    tree.Node{Path: "/a", Created: 1, Modified: 6},
			prev:    a,
		},
		{
			name:    "delete a key as if a directory",
			command: &KeyCommand{Op: OpDelete, Path: "/a", Dir: true, Recursive: true},
			action:  tree.ActionDelete,
			node:    tree.Node{Path: "/a", Created: 1, Modified: 6},
			prev:    a,
		},
		{
			name:    "delete an empty directory",
			command: &KeyCommand{Op: OpDelete, Path: "/td", Dir: true},
			action:  tree.ActionDelete,
			node:    tree.Node{Path: "/td", Dir: true, Created: 5, Modified: 6},
			prev:    td,
		},
		{
			name:    "delete a directory with all in it",
			command: &KeyCommand{Op: OpDelete, Path: "/d", Recursive: true},
			action:  tree.ActionDelete,
			node:    tree.Node{Path: "/d", Dir: true, Created: 2, Modified: 6},
			prev:    dir,
		},
		{
			name:    "compare and delete by value",
			command: &KeyCommand{Op: OpCompareAndDelete, Path: "/a", PrevValue: "x"},
			action:  tree.ActionCompareAndDelete,
			node:    tree.Node{Path: "/a", Created: 1, Modified: 6},
			prev:    a,
		},
		{
			name:    "compare and delete by index",
			command: &KeyCommand{Op: OpCompareAndDelete, Path: "/ttl", PrevIndex: 4},
			action:  tree.ActionCompareAndDelete,
			node:    tree.Node{Path: "/ttl", Created: 4, Modified: 6},
			prev:    ttl,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := furnished(t)
			out := l.batch(test.command)
			require.Nil(t, out.Results[0].Err)
			clock := clustertime.Clock{WallOffset: wall}
			want := &tree.Event{
				Action:  test.action,
				Index:   6,
				Node:    &test.node,
				Prev:    test.prev,
				Refresh: test.refresh,
				Clock:   clock,
			}
			assert.Equal(t, want, out.Results[0].Event)
			assert.Equal(t, []*tree.Event{want}, out.Events)
			assert.Equal(t, tree.Index(6), l.s.Index())
			checkState(t, l.s)

			n, failure := l.s.View().Get(test.node.Path)
			if test.action.Removes() {
				require.NotNil(t, failure)
				assert.Equal(t, CodeKeyNotFound, failure.Code)
				return
			}
			stored := test.node
			if test.action == tree.ActionUpdate && stored.Dir {
				stored.Modified = test.prev.Modified // as etcd: only the response shows the new index
			}
			assert.Equal(t, &stored, n)
		})
	}
}

// A write cannot create parent directories that are much larger than itself.
func TestImplicitParentDirectoriesAreLimited(t *testing.T) {
	long := "/" + strings.Repeat("x", 11000)
	for _, half := range []struct{ first, second string }{
		{long + "/a/a/a", "/a/a/a"},
		{strings.Repeat("/a", 50), strings.Repeat("/a", 50)},
	} {
		for _, op := range []Op{OpSet, OpCreate, OpCreateInOrder} {
			c := &KeyCommand{Op: op, Path: half.first + half.second}

			l := newLeader(t)
			failure := l.do(c).Err
			require.NotNil(t, failure)
			assert.Equal(t, CodeInvalidField, failure.Code)
			assert.Zero(t, l.s.Sizes().Nodes)
			l.must(mkdir(half.first))
			l.must(c)
		}
	}
}

// TestFailedV2CommandsChangeNothing checks each error with its code, cause and index. A failed command must change
// nothing but the log index and the history hash.
func TestFailedV2CommandsChangeNothing(t *testing.T) {
	deep := "/" + strings.Repeat("n/", tree.MaxDepth-1) + "n"
	cas := func(path, value string, index tree.Index) Command {
		return &KeyCommand{Op: OpCompareAndSwap, Path: path, Value: "z", PrevValue: value, PrevIndex: index}
	}
	cad := func(path, value string, index tree.Index) Command {
		return &KeyCommand{Op: OpCompareAndDelete, Path: path, PrevValue: value, PrevIndex: index}
	}
	for _, test := range []struct {
		name    string
		command Command
		code    Code
		cause   string
	}{
		{name: "set the root", command: mkdir("/"), code: CodeRootReadOnly, cause: "/"},
		{name: "set a directory", command: set("/d", "v"), code: CodeNotFile, cause: "/d"},
		{name: "set a directory as a directory", command: mkdir("/d"), code: CodeNotFile, cause: "/d"},
		{name: "set below a key", command: set("/a/b", "v"), code: CodeNotDir, cause: "/a"},
		{name: "set far below a key", command: set("/d/k/m/n", "v"), code: CodeNotDir, cause: "/d/k"},
		{
			name:    "refresh what is not there",
			command: withTTL(&KeyCommand{Op: OpSet, Path: "/n/m", Refresh: true}, 7),
			code:    CodeKeyNotFound,
			cause:   "/n",
		},
		{
			name:    "refresh below a key",
			command: withTTL(&KeyCommand{Op: OpSet, Path: "/a/m", Refresh: true}, 7),
			code:    CodeNotDir,
			cause:   "/a",
		},
		{
			name:    "refresh a directory by set",
			command: withTTL(&KeyCommand{Op: OpSet, Path: "/td", Refresh: true}, 7),
			code:    CodeNotFile,
			cause:   "/td",
		},
		{name: "create the root", command: &KeyCommand{Op: OpCreate, Path: "/", Dir: true}, code: CodeRootReadOnly, cause: "/"},
		{name: "create what is there", command: create("/a", "v"), code: CodeNodeExist, cause: "/a"},
		{
			name:    "create a directory that is there",
			command: &KeyCommand{Op: OpCreate, Path: "/d", Dir: true},
			code:    CodeNodeExist,
			cause:   "/d",
		},
		{name: "create below a key", command: create("/a/b/c", "v"), code: CodeNotDir, cause: "/a"},
		{name: "create in order below a key", command: &KeyCommand{Op: OpCreateInOrder, Path: "/a"}, code: CodeNotDir, cause: "/a"},
		{
			name:    "create in order too deep",
			command: &KeyCommand{Op: OpCreateInOrder, Path: deep},
			code:    CodeInvalidField,
			cause:   "path too long",
		},
		{name: "update the root", command: &KeyCommand{Op: OpUpdate, Path: "/", Value: "v"}, code: CodeRootReadOnly, cause: "/"},
		{
			name:    "update what is not there",
			command: &KeyCommand{Op: OpUpdate, Path: "/d/n/m", Value: "v"},
			code:    CodeKeyNotFound,
			cause:   "/d/n",
		},
		{name: "update below a key", command: &KeyCommand{Op: OpUpdate, Path: "/a/n", Value: "v"}, code: CodeNotDir, cause: "/a"},
		{
			name:    "update a directory with a value",
			command: &KeyCommand{Op: OpUpdate, Path: "/d", Value: "v"},
			code:    CodeNotFile,
			cause:   "/d",
		},
		{name: "swap the root", command: cas("/", "x", 0), code: CodeRootReadOnly, cause: "/"},
		{name: "swap what is not there", command: cas("/n", "x", 0), code: CodeKeyNotFound, cause: "/n"},
		{name: "swap below a key", command: cas("/a/n", "x", 0), code: CodeNotDir, cause: "/a"},
		{name: "swap a directory", command: cas("/d", "", 2), code: CodeNotFile, cause: "/d"},
		{name: "swap with another value", command: cas("/a", "w", 0), code: CodeTestFailed, cause: "[w != x]"},
		{name: "swap with another index", command: cas("/a", "", 9), code: CodeTestFailed, cause: "[9 != 1]"},
		{name: "swap with the value only", command: cas("/a", "x", 9), code: CodeTestFailed, cause: "[9 != 1]"},
		{name: "swap with the index only", command: cas("/a", "w", 1), code: CodeTestFailed, cause: "[w != x]"},
		{name: "swap with neither", command: cas("/a", "w", 9), code: CodeTestFailed, cause: "[w != x] [9 != 1]"},
		{name: "delete the root", command: &KeyCommand{Op: OpDelete, Path: "/", Recursive: true}, code: CodeRootReadOnly, cause: "/"},
		{name: "delete what is not there", command: remove("/n/m"), code: CodeKeyNotFound, cause: "/n"},
		{name: "delete below a key", command: remove("/a/m"), code: CodeNotDir, cause: "/a"},
		{name: "delete a directory as a key", command: remove("/empty"), code: CodeNotFile, cause: "/empty"},
		{name: "delete a full directory as a key", command: remove("/d"), code: CodeNotFile, cause: "/d"},
		{name: "delete a full directory", command: &KeyCommand{Op: OpDelete, Path: "/d", Dir: true}, code: CodeDirNotEmpty, cause: "/d"},
		{name: "compare and delete the root", command: cad("/", "x", 0), code: CodeNotFile, cause: "/"},
		{name: "compare and delete what is not there", command: cad("/n", "x", 0), code: CodeKeyNotFound, cause: "/n"},
		{name: "compare and delete a directory", command: cad("/empty", "", 3), code: CodeNotFile, cause: "/empty"},
		{name: "compare and delete another value", command: cad("/a", "w", 0), code: CodeTestFailed, cause: "[w != x]"},
		{name: "compare and delete another index", command: cad("/a", "", 2), code: CodeTestFailed, cause: "[2 != 1]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := furnished(t)
			before := l.s.Snapshot().StateHash()
			history := l.s.HistoryHash()
			out := l.batch(test.command)
			require.Len(t, out.Results, 1)
			assert.Equal(t, Result{Err: &Error{Code: test.code, Cause: test.cause, Index: 5}}, withFullCause(out.Results[0]))
			assert.Empty(t, out.Events)
			assert.Equal(t, tree.Index(5), l.s.Index())
			assert.Equal(t, before, l.s.Snapshot().StateHash())
			assert.NotEqual(t, history, l.s.HistoryHash())
			checkState(t, l.s)
		})
	}
}

// TestCreateInOrderHandlesNameCollision: the next in-order name may already exist.
func TestCreateInOrderHandlesNameCollision(t *testing.T) {
	l := newLeader(t)
	l.must(set("/q/00000000000000000002", ""))
	r := l.do(&KeyCommand{Op: OpCreateInOrder, Path: "/q"})
	require.NotNil(t, r.Err)
	assert.Equal(t, Error{Code: CodeNodeExist, Cause: "/q/00000000000000000002", Index: 1}, *r.Err)
}

// TestRemoveDirectoryRemovesDescendants: all descendants are removed with a directory, and their deadlines too.
// Siblings whose names begin alike stay.
func TestRemoveDirectoryRemovesDescendants(t *testing.T) {
	l := newLeader(t)
	for _, p := range []string{"/a/b/c", "/a/b/d/e", "/a/b!/x", "/a/b-", "/a/b.x/y", "/a/b0", "/a/bb/c", "/a/b/_h/i"} {
		l.must(withTTL(set(p, ""), 10))
	}
	l.must(&KeyCommand{Op: OpDelete, Path: "/a/b", Recursive: true})
	assert.Equal(t, []string{"/a", "/a/b!", "/a/b!/x", "/a/b-", "/a/b.x", "/a/b.x/y", "/a/b0", "/a/bb", "/a/bb/c"},
		paths(l.s.View()))
	checkState(t, l.s)
	assert.Len(t, l.expire(11*clustertime.Second), 5)
}

// TestDirectoryDoesNotRetainMemoryOfChildPath: a directory may exist longer than the key for which it was
// created. It must not keep that key's long path in memory.
func TestDirectoryDoesNotRetainMemoryOfChildPath(t *testing.T) {
	l := newLeader(t)
	l.must(set("/d/"+strings.Repeat("k", 1000), ""))
	dir, _ := l.s.View().Get("/d")
	l.s.View().Children("/d", func(n *tree.Node) bool {
		assert.NotSame(t, unsafe.StringData(dir.Path), unsafe.StringData(n.Path))
		return true
	})
}

// TestBatchAppliesCommandsInOrder: each command of an entry sees the effects of those before it.
func TestBatchAppliesCommandsInOrder(t *testing.T) {
	l := newLeader(t)
	out := l.batch(create("/a", "1"), create("/a", "2"),
		&KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "3", PrevValue: "1"}, remove("/a"), remove("/a"))
	codes := []Code{}
	for _, r := range out.Results {
		if r.Err != nil {
			codes = append(codes, r.Err.Code)
		} else {
			codes = append(codes, 0)
		}
	}
	assert.Equal(t, []Code{0, CodeNodeExist, 0, 0, CodeKeyNotFound}, codes)
	assert.Len(t, out.Events, 3)
	assert.Equal(t, tree.Index(1), out.Results[1].Err.Index, "the index is that at the time of the error")
	assert.Equal(t, tree.Index(3), out.Results[4].Err.Index)
}

// TestStatsCountV2Operations checks the counts of successful and failed operations.
func TestStatsCountV2Operations(t *testing.T) {
	l := furnished(t)
	for _, c := range []Command{
		set("/a", "y"),
		set("/d", "y"),
		create("/n", ""),
		create("/n", ""),
		&KeyCommand{Op: OpCreateInOrder, Path: "/q"},
		&KeyCommand{Op: OpUpdate, Path: "/a"},
		&KeyCommand{Op: OpUpdate, Path: "/m"},
		&KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "1"},
		&KeyCommand{Op: OpCompareAndSwap, Path: "/a", PrevValue: "2"},
		&KeyCommand{Op: OpCompareAndDelete, Path: "/a", PrevValue: "2"},
		&KeyCommand{Op: OpCompareAndDelete, Path: "/a"},
		remove("/n"),
		remove("/n"),
		&AddMember{Member: Member{ID: 1}},
	} {
		l.do(c)
	}
	l.expire(101 * clustertime.Second)
	want := Stats{
		Sets:           Count{Success: 6, Fail: 1},
		Creates:        Count{Success: 2, Fail: 1},
		Updates:        Count{Success: 1, Fail: 1},
		Deletes:        Count{Success: 1, Fail: 1},
		Swaps:          Count{Success: 1, Fail: 1},
		CompareDeletes: Count{Success: 2, Fail: 0},
		Expired:        2,
	}
	assert.Equal(t, want, l.s.Stats())
	assert.Zero(t, restored(t, snapshotBytes(t, l.s)).Stats(), "counters are a member's own")
}

// TestStatsCountFailedCommands: like etcd, the counters count some failed operations as successes.
// jepsen/conform compares them with the real server.
func TestStatsCountFailedCommands(t *testing.T) {
	for _, c := range []struct {
		command Command
		want    Stats
	}{
		{set("/", "y"), Stats{Sets: Count{Fail: 1}}},
		{set("/a/b", "y"), Stats{Sets: Count{Fail: 1}}},
		{create("/", "y"), Stats{Creates: Count{Fail: 1}}},
		{create("/a", "y"), Stats{Creates: Count{Fail: 1}}},
		{create("/a/b", "y"), Stats{Creates: Count{Fail: 1}, Sets: Count{Fail: 1}}},
		{&KeyCommand{Op: OpCreateInOrder, Path: "/a"}, Stats{Creates: Count{Fail: 1}, Sets: Count{Fail: 1}}},
		{&KeyCommand{Op: OpUpdate, Path: "/", Value: "y"}, Stats{Updates: Count{Success: 1}}},
		{&KeyCommand{Op: OpUpdate, Path: "/d", Value: "y"}, Stats{Updates: Count{Success: 1}}},
		{&KeyCommand{Op: OpUpdate, Path: "/m"}, Stats{Updates: Count{Fail: 1}}},
		{&KeyCommand{Op: OpCompareAndSwap, Path: "/", PrevValue: "y"}, Stats{Swaps: Count{Success: 1}}},
		{&KeyCommand{Op: OpCompareAndSwap, Path: "/d", PrevValue: "y"}, Stats{Swaps: Count{Fail: 1}}},
		{&KeyCommand{Op: OpCompareAndSwap, Path: "/a", PrevValue: "y"}, Stats{Swaps: Count{Fail: 1}}},
		{remove("/"), Stats{Deletes: Count{Success: 1}}},
		{remove("/d"), Stats{Deletes: Count{Fail: 1}}},
		{remove("/m"), Stats{Deletes: Count{Fail: 1}}},
		{&KeyCommand{Op: OpCompareAndDelete, Path: "/", PrevValue: "y"}, Stats{CompareDeletes: Count{Success: 1}}},
		{&KeyCommand{Op: OpCompareAndDelete, Path: "/d", PrevValue: "y"}, Stats{CompareDeletes: Count{Success: 1}}},
		{&KeyCommand{Op: OpCompareAndDelete, Path: "/a", PrevValue: "y"}, Stats{CompareDeletes: Count{Success: 1}}},
		{&KeyCommand{Op: OpCompareAndDelete, Path: "/m", PrevValue: "y"}, Stats{CompareDeletes: Count{Fail: 1}}},
	} {
		l := furnished(t)
		l.s.stats = Stats{}
		r := l.do(c.command)
		require.NotNil(t, r.Err, "%+v", c.command)
		assert.Equal(t, c.want, l.s.Stats(), "%+v", c.command)
	}
}

// checkState checks that a state is consistent: each node has its directory, the deadlines are
// those of the nodes, and the events of the history are consecutive up to the store index.
func checkState(t require.TestingT, s *State) {
	deadlines := s.tree.Deadlines().Copy()
	s.tree.Scan(func(path string, n *tree.Node) bool {
		require.Equal(t, path, n.Path)
		require.True(t, tree.ValidPath(path))
		require.LessOrEqual(t, n.Modified, s.index)
		if parent := tree.Parent(path); parent != "/" {
			p := s.tree.Get(parent)
			require.NotNil(t, p, "above %s", path)
			require.True(t, p.Dir, "above %s", path)
		}
		if n.Deadline != 0 {
			require.True(t, deadlines.Remove(path, n.Deadline), "deadline of %s", path)
		}
		return true
	})
	require.Zero(t, deadlines.Len())
	require.Equal(t, nodesSize(s.tree.ListDescendants("/")), s.tree.Size())
	require.LessOrEqual(t, s.history.Len(), s.history.Limits().Events)
	require.Equal(t, s.index, s.history.Last())
	for i, e := range s.history.All() {
		require.Equal(t, s.history.First()+tree.Index(i), e.Index)
	}
}

func nodesSize(list []*tree.Node) (size int64) {
	for _, n := range list {
		size += n.Size()
	}
	return size
}

// withFullCause returns r with the error that a client receives.
func withFullCause(r Result) Result {
	if r.Err != nil {
		r.Err = &Error{Code: r.Err.Code, Cause: r.Err.FullCause(), Index: r.Err.Index}
	}
	return r
}
