package kernel

import (
	"errors"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestApplyIsDeterministic: two states that apply the same entries have the same results,
// hashes and snapshots after every entry.
func TestApplyIsDeterministic(t *testing.T) {
	a := newLeader(t)
	b := newLeader(t)
	for _, c := range someCommands() {
		a.advance(clustertime.Second)
		b.advance(clustertime.Second)
		require.Equal(t, a.batch(c, &Expire{}), b.batch(c, &Expire{}))
		require.Equal(t, a.s.HistoryHash(), b.s.HistoryHash())
		require.Equal(t, snapshotBytes(t, a.s), snapshotBytes(t, b.s))
	}
}

func TestHistoryHashIgnoresWordingOfErrors(t *testing.T) {
	hash := func(text string) uint64 {
		results := []Result{
			{Err: &Error{Code: CodeKeyNotFound, Cause: text, Index: 1}},
			{V3: &V3Result{Err: errors.New(text)}},
		}
		return new(historyHasher).next(New(), nil, &EntryResult{Results: results})
	}
	assert.Equal(t, hash("in one release"), hash("in the next"))
}

// TestHistoryHashDetectsAnyDifference: any difference in an entry, its log index or its effects changes the hash,
// then and for all later entries.
func TestHistoryHashDetectsAnyDifference(t *testing.T) {
	base := func() *leader {
		l := newLeader(t)
		l.must(withTTL(set("/k", "v"), 60))
		return l
	}
	same := base()
	require.Equal(t, base().s.HistoryHash(), same.s.HistoryHash())
	step := func(l *leader) uint64 {
		l.batch(&KeyCommand{Op: OpUpdate, Path: "/k", Value: "w"}, remove("/nothing"))
		return l.s.HistoryHash()
	}
	want := step(base())
	require.Equal(t, want, step(same))

	for name, change := range map[string]func(*leader){
		"another log index": func(l *leader) { l.index++ },
		"another entry":     func(l *leader) { l.elapsed++ },
		"an entry more":     func(l *leader) { l.batch() },
		"another past":      func(l *leader) { l.s.historyHash++ },
		"another store index": func(l *leader) {
			l.s.index++
			l.s.history = tree.NewHistory(tree.HistoryLimits{Events: 9}, l.s.index)
		},
		"another clock":      func(l *leader) { l.s.clock.now++ },
		"another wall clock": func(l *leader) { l.s.clock.wall++ },
		"another error":      func(l *leader) { l.s.tree.Put(&tree.Node{Path: "/nothing", Dir: true}) },
		"another success":    func(l *leader) { l.s.tree.Put(&tree.Node{Path: "/nothing"}) },
		"another old value": func(l *leader) {
			l.s.tree.Put(with(l, "/k", func(n *tree.Node) { n.Value = "x" }))
		},
		"another creation": func(l *leader) {
			l.s.tree.Put(with(l, "/k", func(n *tree.Node) { n.Created = 9 }))
		},
		"another old index": func(l *leader) {
			l.s.tree.Put(with(l, "/k", func(n *tree.Node) { n.Modified = 9 }))
		},
		"another old deadline": func(l *leader) {
			l.s.tree.Put(with(l, "/k", func(n *tree.Node) { n.Deadline = 9 }))
		},
		"another kind": func(l *leader) {
			l.s.tree.Put(with(l, "/k", func(n *tree.Node) {
				n.Dir = true
				n.Value = ""
			}))
		},
	} {
		l := base()
		change(l)
		assert.NotEqual(t, want, step(l), name)
	}
	assert.Equal(t, want, step(base()))
	after := base()
	after.index++
	step(after)
	step(same)
	assert.NotEqual(t, same.s.HistoryHash(), after.s.HistoryHash(), "a difference is never forgotten")
}

// with returns a changed copy of a node, as a memory fault would leave it.
func with(l *leader, path string, change func(*tree.Node)) *tree.Node {
	n := *l.s.tree.Get(path)
	change(&n)
	return &n
}

// TestStateHashCoversOnlyVisibleState: the hash covers what clients see. It does not depend on the order of writes,
// the log, the event history or the members.
func TestStateHashCoversOnlyVisibleState(t *testing.T) {
	a := newLeader(t)
	b := newLeader(t)
	a.must(set("/x", "1"))
	a.must(set("/y", "2"))
	b.must(set("/x", "1"))
	b.batch()
	b.do(remove("/nothing"))
	b.must(set("/y", "2"))
	hash := func(l *leader) string { return l.s.Snapshot().StateHash() }
	assert.Equal(t, hash(a), hash(b))
	assert.NotEqual(t, a.s.HistoryHash(), b.s.HistoryHash())
	b.must(&AddMember{Member: Member{ID: 1}})
	assert.Equal(t, hash(a), hash(b))
	before := hash(b)
	b.must(set("/x", "1"))
	assert.NotEqual(t, before, hash(b), "indices count")
	a.resize(5)
	assert.Equal(t, before, hash(a), "a restore does not change the settings")
}
