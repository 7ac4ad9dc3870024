package kernel

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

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
// cluster, its index is above both, and watches from earlier indices are told to read anew.
func TestRestoreIntoAnotherCluster(t *testing.T) {
	from, to := newLeader(t), newLeader(t)
	large := strings.Repeat("v", MaxValueBytes)
	for i := range 5 {
		from.must(set(fmt.Sprintf("/large/%d", i), large))
	}
	from.advance(100 * Second)
	from.must(withTTL(set("/short", "x"), 30))
	from.advance(10 * Second)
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
	assert.Equal(t, Restoring{"r1", 6, 6}, to.s.View().Restoring, "the rest is in the stager")
	halfway := snapshotBytes(t, to.s)
	to.s = restored(t, halfway)
	assert.Equal(t, halfway, snapshotBytes(t, to.s), "what is staged is in a snapshot")
	require.NoError(t, s.Swap(w))

	assert.Equal(t, from.s.Snapshot().StateHash(), to.s.Snapshot().StateHash())
	assert.EqualValues(t, 22, to.s.Index())
	assert.Equal(t, from.s.View().Secrets, to.s.View().Secrets)
	assert.Len(t, to.s.Members(), 1)
	assert.Zero(t, to.s.View().Restoring)
	nothing := func(*Event) bool { t.Fatal("there are no events"); return false }
	assert.Equal(t, CodeEventCleared, to.s.Replay(22, nothing).Code)
	assert.Nil(t, to.s.Replay(23, nothing))

	// The time to live goes on with the leader's next session, not with the old one.
	assert.Empty(t, to.expire(1000*Second))
	to.open(ClockSession{Term: 1})
	assert.Empty(t, to.expire(1000*Second), "a session from before the restore")
	to.open(ClockSession{Term: 1, ArchiveRestores: to.s.ClockSession().ArchiveRestores})
	assert.Empty(t, to.expire(19*Second))
	assert.Len(t, to.expire(1*Second), 1)
}

// Whatever ends a restore before its swap leaves the store as it was.
func TestRestoreRefused(t *testing.T) {
	good := string(appendRecord(nil, Node{Path: "/a", Dir: true, Created: 1, Modified: 1}))
	stage := func(id string, number uint64, value string) Command {
		return &StageChunk{RestoreID: id, Number: number, Records: value}
	}
	swap := func(w Swap) Command {
		w.HistoryEvents = 10
		return &CommitRestore{RestoreID: "r", Swap: w}
	}
	sum := nextSum([32]byte{}, []byte(good))
	for _, c := range []struct {
		name  string
		last  Command
		code  Code
		cause string
	}{
		{"another restore", stage("other", 1, good), CodeRestoreRunning, "r"},
		{"a later chunk of another restore", stage("other", 2, good), CodeRestoreEnded, "other"},
		{"a chunk is missing", stage("r", 3, good), CodeRestoreEnded, "r"},
		{"the same node again", stage("r", 2, good), CodeInvalidField, "order of nodes"},
		{"a node without its directory", stage("r", 2, string(appendRecord(nil, Node{Path: "/b/c", Created: 1, Modified: 1}))), CodeInvalidField, "without its directory"},
		{"no record", stage("r", 2, "\x01E"), CodeInvalidField, "record 'E'"},
		{"bytes that mean nothing", stage("r", 2, "\xff\xff"), CodeInvalidField, "bad"},
		{"a swap of other chunks", swap(Swap{Chunks: 1}), CodeInvalidField, "do not match"},
		{"a swap of fewer chunks", swap(Swap{Chunks: 2, Sum: sum}), CodeInvalidField, "do not match"},
		{"a node newer than its store", swap(Swap{Chunks: 1, Sum: sum}), CodeInvalidField, "newer than the store"},
		{"no table", swap(Swap{Chunks: 1, Sum: sum, Index: 1, Table: "a/b"}), CodeInvalidField, "invalid table name"},
		{"nodes of another table", swap(Swap{Chunks: 1, Sum: sum, Index: 1, Table: "b"}), CodeNodeExist, "/a is not in table b"},
		{"a negative time", swap(Swap{Chunks: 1, Sum: sum, Index: 1, Now: -1}), CodeInvalidField, "cluster time"},
		{"no history capacity", &CommitRestore{RestoreID: "r", Swap: Swap{Chunks: 1, Sum: sum, Index: 1}}, CodeInvalidField, "capacity"},
		{"a swap without chunks", &CommitRestore{RestoreID: "other"}, CodeRestoreEnded, "other"},
		{"another restore is given up", &AbortRestore{RestoreID: "other"}, CodeRestoreEnded, "other"},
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
func TestRestoreTheDirectoryRoot(t *testing.T) {
	for _, table := range []string{RootTable, RootDirTable} {
		t.Run(table, func(t *testing.T) {
			l := newLeader(t)
			l.must(set("/_root/old", ""))
			l.must(set("/old", ""))
			s, _ := stageInto(t, l, "r")
			want := []string{"/_root", "/_root/old", "/new"}
			if table == RootTable {
				require.NoError(t, s.Node(&Node{Path: "/new", Created: 1, Modified: 1}))
			} else {
				require.NoError(t, s.Node(&Node{Path: "/_root", Dir: true, Created: 1, Modified: 1}))
				require.NoError(t, s.Node(&Node{Path: "/_root/new", Created: 1, Modified: 1}))
				want = []string{"/_root", "/_root/new", "/old"}
			}
			require.NoError(t, s.Swap(Swap{Table: table, Overwrite: true}))
			assert.Equal(t, want, paths(l.s.View()))
		})
	}
}

// The age of staged data is replicated: neither a new leader nor a snapshot resets it, but a chunk does.
func TestStagingIdle(t *testing.T) {
	l := newLeader(t)
	l.expire(5 * Second)
	require.Zero(t, l.s.StagingIdle())
	l.must(&StageChunk{RestoreID: "r", Number: 1})
	l.expire(100 * Second)
	l.s = restored(t, snapshotBytes(t, l.s))
	l.open(ClockSession{Term: 2})
	l.expire(20 * Second)
	require.Equal(t, 120*Second, l.s.StagingIdle())
	l.must(&StageChunk{RestoreID: "r", Number: 2})
	require.Zero(t, l.s.StagingIdle())
}

func appendRecord(b []byte, n Node) []byte {
	return appendString(b, string(AppendNode([]byte{recordNode}, &n)))
}
