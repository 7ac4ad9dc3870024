package kernel

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// stageInto returns a Stager whose commands a leader applies, and the last one.
func stageInto(t *testing.T, l *leader, id string) (*Stager, *Command) {
	last := new(Command)
	return NewStager(id, func(c Command) error {
		*last = c
		if r := l.do(c); r.Err != nil {
			return r.Err
		}
		return nil
	}), last
}

// A store that was restored in another cluster has the same state hash. Its members are those of that
// cluster, its index is above both, and watches from earlier indices are told to read again.
func TestRestoreIntoAnotherClusterPreservesData(t *testing.T) {
	from := newLeader(t)
	to := newLeader(t)
	large := strings.Repeat("v", tree.MaxValueBytes)
	for i := range 5 {
		from.must(set(fmt.Sprintf("/large/%d", i), large))
	}
	from.advance(100 * clustertime.Second)
	from.must(withTTL(set("/short", "x"), 30))
	from.advance(10 * clustertime.Second)
	from.must(set("/last", ""))
	from.must(sealed("a", "from"))
	from.must(sealed("b", "from"))

	to.must(&AddMember{Member: Member{ID: 7}})
	to.must(sealed("old", "to"))
	for range 20 {
		to.must(set("/old", ""))
	}
	s, _ := stageInto(t, to, "r1")
	before := to.s.Snapshot().StateHash()
	w, err := s.Snapshot(bytes.NewReader(snapshotBytes(t, from.s)))
	require.NoError(t, err)
	assert.Equal(t, before, to.s.Snapshot().StateHash(), "staged nodes are hidden")
	assert.Equal(t, Restoring{ID: "r1", Chunks: 6, Nodes: 6}, to.s.View().Restoring, "the rest is in the stager")
	halfway := snapshotBytes(t, to.s)
	to.s = restored(t, halfway)
	assert.Equal(t, halfway, snapshotBytes(t, to.s), "what is staged is in a snapshot")
	require.NoError(t, s.Swap(w))

	assert.Equal(t, from.s.Snapshot().StateHash(), to.s.Snapshot().StateHash())
	assert.EqualValues(t, 22, to.s.Index())
	assert.Equal(t, from.s.View().Secrets, to.s.View().Secrets)
	assert.Len(t, to.s.Members(), 1)
	assert.Zero(t, to.s.View().Restoring)
	nothing := func(*tree.Event) bool { t.Fatal("there are no events"); return false }
	assert.Equal(t, CodeEventCleared, to.s.Replay(22, nothing).Code)
	assert.Nil(t, to.s.Replay(23, nothing))

	// The time to live goes on with the leader's next session, not with the old one.
	assert.Empty(t, to.expire(1000*clustertime.Second))
	to.open(ClockSession{Term: 1})
	assert.Empty(t, to.expire(1000*clustertime.Second), "a session from before the restore")
	to.open(ClockSession{Term: 1, ArchiveRestores: to.s.ClockSession().ArchiveRestores})
	assert.Empty(t, to.expire(19*clustertime.Second))
	assert.Len(t, to.expire(1*clustertime.Second), 1)
}

// A deposed leader may still be loading the initial data when the cluster begins to serve clients.
func TestInitialRestoreEndsWithSetup(t *testing.T) {
	l := newLeader(t)
	l.must(&RaiseFeatureLevel{Level: InitialRestoreLevel, Lineage: Lineage{1}})
	commands := restoreCommands(t, InitialRestoreID, New(), Swap{})
	chunk, commit := commands[0], commands[1]
	l.must(chunk)
	l.must(&SetClusterVersion{Version: "3.7.0"})
	l.must(set("/acknowledged", "v"))
	before := l.s.Snapshot().StateHash()
	for _, late := range []Command{commit, chunk, commit} {
		assert.Equal(t, CodeRestoreEnded, l.do(late).Err.Code)
		assert.Zero(t, l.s.View().Restoring)
	}
	assert.Equal(t, before, l.s.Snapshot().StateHash())
}

// Whatever ends a restore before its swap leaves the store as it was.
func TestRestoreRejectsInvalidCommands(t *testing.T) {
	good := string(appendNodeRecord(nil, tree.Node{Path: "/a", Dir: true, Created: 1, Modified: 1}))
	stage := func(id string, number uint64, value string) Command {
		return &StageChunk{RestoreID: id, Number: number, Records: value}
	}
	swap := func(w Swap) Command {
		return &CommitRestore{RestoreID: "r", Swap: w}
	}
	sum := nextSum([32]byte{}, []byte(good))
	for _, c := range []struct {
		name  string
		last  Command
		code  Code
		cause string
	}{
		{name: "another restore", last: stage("other", 1, good), code: CodeRestoreRunning, cause: "r"},
		{name: "a later chunk of another restore", last: stage("other", 2, good), code: CodeRestoreEnded, cause: "other"},
		{name: "a chunk is missing", last: stage("r", 3, good), code: CodeRestoreEnded, cause: "r"},
		{name: "the same node again", last: stage("r", 2, good), code: CodeInvalidField, cause: "order of nodes"},
		{
			name:  "a node without its directory",
			last:  stage("r", 2, string(appendNodeRecord(nil, tree.Node{Path: "/b/c", Created: 1, Modified: 1}))),
			code:  CodeInvalidField,
			cause: "without its directory",
		},
		{name: "no record", last: stage("r", 2, "\x01E"), code: CodeInvalidField, cause: "record 'E'"},
		{name: "bytes that mean nothing", last: stage("r", 2, "\xff\xff"), code: CodeInvalidField, cause: "bad"},
		{name: "a swap of other chunks", last: swap(Swap{Chunks: 1}), code: CodeInvalidField, cause: "do not match"},
		{name: "a swap of fewer chunks", last: swap(Swap{Chunks: 2, Sum: sum}), code: CodeInvalidField, cause: "do not match"},
		{name: "a node newer than its store", last: swap(Swap{Chunks: 1, Sum: sum}), code: CodeInvalidField, cause: "newer than the store"},
		{
			name:  "no table",
			last:  swap(Swap{Chunks: 1, Sum: sum, Index: 1, Table: "a/b"}),
			code:  CodeInvalidField,
			cause: "invalid table name",
		},
		{
			name:  "nodes of another table",
			last:  swap(Swap{Chunks: 1, Sum: sum, Index: 1, Table: "b"}),
			code:  CodeNodeExist,
			cause: "/a is not in table b",
		},
		{name: "a negative time", last: swap(Swap{Chunks: 1, Sum: sum, Index: 1, Now: -1}), code: CodeInvalidField, cause: "cluster time"},
		{name: "a swap without chunks", last: &CommitRestore{RestoreID: "other"}, code: CodeRestoreEnded, cause: "other"},
		{name: "another restore is given up", last: &AbortRestore{RestoreID: "other"}, code: CodeRestoreEnded, cause: "other"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLeader(t)
			l.must(set("/x", "y"))
			before := l.s.Snapshot().StateHash()
			require.Nil(t, l.do(stage("r", 1, good)).Err)
			r := l.do(c.last)
			require.NotNil(t, r.Err)
			assert.Equal(t, c.code, r.Err.Code)
			assert.Contains(t, r.Err.Cause, c.cause)
			assert.Equal(t, before, l.s.Snapshot().StateHash())
			assert.EqualValues(t, 1, l.s.Index())
			if c.code == CodeInvalidField || c.code == CodeNodeExist {
				assert.Zero(t, l.s.View().Restoring, "the memory is free again")
				return
			}
			assert.Nil(t, l.do(&AbortRestore{RestoreID: "r"}).Err)
			assert.Nil(t, l.do(stage("other", 1, good)).Err)
		})
	}
}

// The directory /_root and the keys directly below the root are different tables.
func TestRestoreDistinguishesRootTableFromDirectoryOfSameName(t *testing.T) {
	for _, table := range []string{RootTable, RootDirTable} {
		t.Run(table, func(t *testing.T) {
			l := newLeader(t)
			l.must(set("/_root/old", ""))
			l.must(set("/old", ""))
			s, _ := stageInto(t, l, "r")
			want := []string{"/_root", "/_root/old", "/new"}
			if table == RootTable {
				require.NoError(t, s.Item(&TableItem{Node: &tree.Node{Path: "/new", Created: 1, Modified: 1}}))
			} else {
				require.NoError(t, s.Item(&TableItem{Node: &tree.Node{Path: "/_root", Dir: true, Created: 1, Modified: 1}}))
				require.NoError(t, s.Item(&TableItem{Node: &tree.Node{Path: "/_root/new", Created: 1, Modified: 1}}))
				want = []string{"/_root", "/_root/new", "/old"}
			}
			require.NoError(t, s.Swap(Swap{Table: table, Overwrite: true}))
			assert.Equal(t, want, paths(l.s.View()))
		})
	}
}

// The age of staged data is replicated: neither a new leader nor a snapshot resets it, but a chunk does.
func TestAgeOfPendingRestoreSurvivesLeaderChangeAndSnapshot(t *testing.T) {
	l := newLeader(t)
	l.expire(5 * clustertime.Second)
	require.Zero(t, l.s.StagingIdle())
	l.must(&StageChunk{RestoreID: "r", Number: 1})
	l.expire(100 * clustertime.Second)
	l.s = restored(t, snapshotBytes(t, l.s))
	l.open(ClockSession{Term: 2})
	l.expire(20 * clustertime.Second)
	require.Equal(t, 120*clustertime.Second, l.s.StagingIdle())
	l.must(&StageChunk{RestoreID: "r", Number: 2})
	require.Zero(t, l.s.StagingIdle())
}

func appendNodeRecord(b []byte, n tree.Node) []byte {
	return wire.AppendString(b, string(tree.AppendNode([]byte{recordNode}, &n)))
}
