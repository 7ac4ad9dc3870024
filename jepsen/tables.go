package jepsen

import (
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
)

// A table is a directory directly below the root, or all keys there. Its restore has an event like that of
// the whole store. It puts the nodes of the table back, and leaves all others alone. Cluster time goes on,
// and the nodes have the rest of their time to live, as if no time had passed since the backup.

// The names of the table of all keys directly below the root, and of that of the directory with that name.
const (
	rootTable    = "_root"
	rootDirTable = "_root/"
)

// What a restore does with a table that exists.
const (
	failIfExists = "fail_if_exists"
	skipIfExists = "skip_if_exists"
	overwrite    = "overwrite"
)

// tableOf returns the table of a key or directory.
func tableOf(key string, dir bool) string {
	switch name, rest := cut(key); {
	case rest == "" && !dir:
		return rootTable
	case name == rootTable:
		return rootDirTable
	default:
		return name
	}
}

// replaces reports whether a restore puts back what a key or directory was.
func (e *Event) replaces(key string, dir bool) bool {
	return e.Table == "" || e.Table == tableOf(key, dir)
}

// deadlineFrom returns the deadline after a restore, at a cluster time, of a node that had another one in
// the backup.
func (e *Event) deadlineFrom(was, now int64) int64 {
	if e.Table == "" || was == 0 {
		return was
	}
	return max(now+max(was-e.ArchiveNow, 0), 1)
}

// restore puts back a state, or a table of it.
func (t *tree) restore(e *Event, now int64) {
	from := t.archives[e.Archive].clone()
	if e.Table == "" {
		t.root = *from
		return
	}
	for name, n := range t.root.children { // each is handled alone: no order matters
		if e.replaces("/"+name, n.dir) {
			delete(t.root.children, name)
		}
	}
	for name, n := range from.children {
		if e.replaces("/"+name, n.dir) {
			n.postpone(e, now)
			t.root.children[name] = n
		}
	}
}

// postpone changes the deadlines of a restored node, and of those below it.
func (n *leaf) postpone(e *Event, now int64) {
	n.deadline = e.deadlineFrom(n.deadline, now)
	for _, child := range n.children {
		child.postpone(e, now)
	}
}

// tables returns the names of the tables, in order. The keys directly below the root are always one.
func (t *tree) tables() []string {
	list := []string{rootTable}
	for name, n := range t.root.children {
		if n.dir {
			list = append(list, tableOf("/"+name, true))
		}
	}
	slices.Sort(list)
	return list
}

// hasTable reports whether a table has any node.
func (t *tree) hasTable(table string) bool {
	for name, n := range t.root.children {
		if tableOf("/"+name, n.dir) == table {
			return true
		}
	}
	return false
}

// notOneMoment returns why the backup of a restored table cannot be of its index and time; "" if it can. A
// member takes it between two entries. It adds up to a tick to the cluster time of the last one.
func (l *eventLog) inconsistentBackup(e *Event, tick time.Duration) string {
	at, next := l.at(e.Archive), l.after(e.Archive)
	switch {
	case at == nil:
		return ""
	case at.StoreIndex != e.Archive:
		return "the log entry ends at index " + uintString(at.StoreIndex) + ", so the backup captured only part of it"
	case e.ArchiveNow < at.nowAt():
		return "the archived state is from a later time, " + sec(at.nowAt())
	case next != nil && next.Action != actionRestore && e.ArchiveNow > next.nowAt()+int64(tick):
		return "the archived state had already changed at " + sec(next.nowAt())
	}
	return ""
}

// askTables checks that a backup has the tables of its moment. What is in them shows when they are restored.
func (p *replay) checkTables(o *Operation) {
	want := slices.DeleteFunc(p.tree.tables(), func(table string) bool {
		return len(o.Tables) > 0 && !slices.Contains(o.Tables, table)
	})
	if got := slices.Sorted(slices.Values(o.Saved)); !slices.Equal(got, want) {
		p.c.add(o.Key, o.Return, "%s contains the tables %s; at index %d, the tables are %s", p.r.describe(o), strings.Join(got, ", "), o.EtcdIndex, strings.Join(want, ", "))
	}
}

// caused reports whether an operation may be the cause of a restore, apart from times.
func (o *Operation) caused(e *Event) bool {
	if o.Op == RestoreTable {
		return o.Table == e.Table && (o.Mode == overwrite) == e.Overwrite && (o.Archive == e.Archive || o.Archive == 0)
	}
	return o.Op == Restore && !o.in(truncatedArchive) && e.Table == "" && o.Archive == e.Archive
}

// describeSwap fills in the event of a restore.
func (e *Event) describeSwap(s *kernel.Swapped) {
	e.Action, e.Archive, e.Table, e.Overwrite, e.ArchiveNow = actionRestore, uint64(s.From), s.Table, s.Overwrite, int64(s.FromTime)
}
