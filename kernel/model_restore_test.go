package kernel

import (
	"bytes"
	"fmt"
	"maps"
	"strings"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// archived is a snapshot with what the naive model had then.
type archived struct {
	snapshot []byte
	nodes    map[string]tree.Node
	index    tree.Index
	now      clustertime.Time
}

// Archive saves a snapshot, to be restored later.
func (x *machine) Archive(t *rapid.T) {
	sn := x.l.s.Snapshot()
	sn.WithoutRestore()
	var b bytes.Buffer
	_, err := sn.WriteTo(&b)
	require.NoError(t, err)
	x.archives = append(x.archives, archived{
		snapshot: b.Bytes(),
		nodes:    maps.Clone(x.m.nodes),
		index:    x.m.index,
		now:      x.m.now,
	})
}

// RestoreArchive puts an archive, or a table of it, in place of the current one.
func (x *machine) RestoreArchive(t *rapid.T) {
	if len(x.archives) == 0 {
		return
	}
	a := rapid.SampledFrom(x.archives).Draw(t, "archive")
	table := rapid.SampledFrom([]string{"", "", "a", "b", "a!", "_h", RootTable}).Draw(t, "table")
	overwrite := rapid.Bool().Draw(t, "overwrite")
	includeLeased := rapid.Bool().Draw(t, "include leased")
	interrupted := rapid.Bool().Draw(t, "interrupted")
	x.restores++
	var swap Command
	s := NewStager(fmt.Sprint("restore-", x.restores), func(c Command) error {
		x.m.pass(x.l.session, x.l.elapsed)
		if _, ok := c.(*CommitRestore); ok {
			swap = c
			return nil
		}
		for range 2 { // a repeated chunk changes nothing
			require.Equal(t, Result{}, x.l.do(c))
		}
		if interrupted {
			x.Restore(t)
		}
		return nil
	})
	nodes := map[string]tree.Node{}
	w := Swap{}
	if table == "" {
		var err error
		w, err = s.Snapshot(bytes.NewReader(a.snapshot))
		require.NoError(t, err)
	} else {
		w = Swap{Table: table, Overwrite: overwrite, IncludeLeased: includeLeased, Index: a.index, Now: a.now}
		restored(t, a.snapshot).tree.Scan(func(_ string, n *tree.Node) bool {
			if tableOf(*n) == table {
				nodes[n.Path] = *n
				require.NoError(t, s.Item(&TableItem{Node: n}))
			}
			return true
		})
	}
	require.NoError(t, s.Swap(w))
	x.m.pass(x.l.session, x.l.elapsed)
	x.changed = true
	r := x.l.do(swap)
	if table != "" && !x.m.restoreTable(w, nodes) {
		require.Equal(t, CodeNodeExist, r.Err.Code)
		return
	}
	require.Nil(t, r.Err)
	if table == "" {
		x.m.restoreAll(a)
	}
	require.Equal(t, x.m.index, r.Event.Index)
	require.Equal(t, Result{}, x.l.do(swap), "a repeated swap changes nothing")
	if rapid.Bool().Draw(t, "reopened") && table == "" {
		session := ClockSession{Term: x.l.session.Term, ArchiveRestores: x.m.session.ArchiveRestores}
		x.l.open(session)
		x.m.open(session, wall+int64(x.m.now))
	}
}

// tableOf returns the name of a node's table.
func tableOf(n tree.Node) string {
	name, below, _ := strings.Cut(n.Path[1:], "/")
	if below == "" && !n.Dir {
		return RootTable
	}
	return name
}

func (m *naive) restoreAll(a archived) {
	m.wall += int64(m.now - m.base)
	m.nodes = maps.Clone(a.nodes)
	m.now = a.now
	m.base = a.now
	m.session = ClockSession{ArchiveRestores: m.session.ArchiveRestores + 1}
	m.index = max(m.index, a.index) + 1
	m.recent = nil
}

// restoreTable reports whether the table may be replaced, and does it.
func (m *naive) restoreTable(swap Swap, nodes map[string]tree.Node) bool {
	table := swap.Table
	for path, n := range m.nodes {
		_, both := nodes[path]
		if tableOf(n) == table && !swap.Overwrite || tableOf(n) != table && both {
			return false
		}
	}
	for path, n := range nodes {
		if n.Deadline != 0 && !swap.Overwrite && !swap.IncludeLeased {
			maps.DeleteFunc(nodes, func(other string, _ tree.Node) bool { return strings.HasPrefix(other+"/", path+"/") })
		}
	}
	before := maps.Clone(m.nodes)
	maps.DeleteFunc(m.nodes, func(_ string, n tree.Node) bool { return tableOf(n) == table })
	event := &tree.Event{Action: tree.ActionInternal}
	if len(m.nodes) < len(before) || len(nodes) > 0 {
		event.Table = table
	}
	for path, n := range nodes {
		if old := before[path]; n.Deadline != 0 && old.Deadline != 0 && old.Dir == n.Dir && old.Value == n.Value {
			n = old
		} else if n.Deadline != 0 {
			n.Deadline = max(m.now+max(n.Deadline-swap.Now, 0), 1)
		}
		m.nodes[path] = n
	}
	m.happened(event)
	return true
}
