package etcdv2

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/etcdv3"
	"holdfast/kernel"
)

// In v2, a table is a top-level directory or the set of top-level keys. Restoring a table produces a single event and
// leaves other tables unchanged. Cluster time is unaffected, and restored nodes keep the TTL that remained at the time
// of the backup. Nodes with a TTL are restored only in the mode overwrite or into an empty store, and only if they do not
// already exist with a TTL and the saved value.

// rootTable is the table of top-level keys. rootDirTable is the table of a directory that is itself named "_root".
const (
	rootTable    = "_root"
	rootDirTable = "_root/"
)

// Restore modes, which determine how an existing table is handled.
const (
	failIfExists = "fail_if_exists"
	skipIfExists = "skip_if_exists"
	overwrite    = "overwrite"
)

// tableOf returns the table that contains a key or directory.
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

// replaces reports whether the restore event e covers the given key or directory.
func replaces(e *jepsen.Event, key string, dir bool) bool {
	return e.Table == "" || e.Table == tableOf(key, dir)
}

// interrupts reports whether e is a restore that a watch of the given path cannot continue past.
func interrupts(e *jepsen.Event, path string) bool {
	if e.Action != jepsen.ActionRestore {
		return false
	}
	overlaps := path == "/" || replaces(e, path, false) || replaces(e, path, true)
	return e.Table == "" || e.ReplacesNodes && overlaps
}

// inRing returns an event as it appears in a member's event ring, which omits the source of a restore.
func inRing(e jepsen.Event) jepsen.Event {
	if e.Action == jepsen.ActionRestore {
		e.DescribeSwap(new(kernel.Swapped))
		e.Action = jepsen.ActionInternal
	}
	return e
}

// deadlineFrom returns the new deadline of a node restored at cluster time now, given its deadline in the backup.
func deadlineFrom(e *jepsen.Event, was, now int64) int64 {
	if e.Table == "" || was == 0 {
		return was
	}
	return max(now+max(was-e.ArchiveNow, 0), 1)
}

// skipsTTLs reports whether the restore event e omits the nodes with a TTL, and their descendants.
func skipsTTLs(e *jepsen.Event) bool { return e.Table != "" && !e.Overwrite && !e.IncludeLeased }

// restore applies a restore of the whole store or of one table.
func (t *modelTree) restore(e *jepsen.Event, now int64) {
	from := t.archives[e.Archive].clone()
	if e.Table == "" {
		t.root = *from
		return
	}
	current := maps.Clone(t.root.children)
	maps.DeleteFunc(t.root.children, func(name string, n *treeNode) bool { return replaces(e, "/"+name, n.dir) })
	maps.DeleteFunc(from.children, func(name string, n *treeNode) bool { return !replaces(e, "/"+name, n.dir) })
	from.restoreTTLs(e, current, now)
	maps.Copy(t.root.children, from.children)
}

// restoreTTLs applies the rules for TTLs to the descendants of a saved directory. current holds the children that the
// directory has in the store.
func (n *treeNode) restoreTTLs(e *jepsen.Event, current map[string]*treeNode, now int64) {
	for name, child := range n.children { // iteration order does not matter
		old := cmp.Or(current[name], new(treeNode))
		switch {
		case child.deadline == 0:
		case skipsTTLs(e):
			delete(n.children, name)
		case old.deadline != 0 && old.dir == child.dir && old.value == child.value:
			child.created = old.created
			child.modified = old.modified
			child.deadline = old.deadline
		default:
			child.deadline = deadlineFrom(e, child.deadline, now)
		}
		child.restoreTTLs(e, old.children, now)
	}
}

// checkIncludeLeased checks that a restore includes the nodes with a TTL only if it may have started in an empty store,
// unless it overwrites. It must be called before each event is applied.
func (p *replay) checkIncludeLeased(g *loggedEvent) {
	if len(p.tree.root.children) == 0 {
		p.emptyUntil = g.At
	}
	mayHaveFoundEmpty := func(o jepsen.Operation) bool {
		return caused(&o, g.Event) && o.Call <= p.emptyUntil && (o.Outcome == jepsen.Unknown || o.Return >= g.At)
	}
	if g.IncludeLeased && !g.Overwrite && p.r.Complete && !slices.ContainsFunc(p.r.History, mayHaveFoundEmpty) {
		p.c.Add(anomaly.IncorrectRestore, "", g.At,
			"event %d (%s) includes the keys with a TTL, but overwriting was not requested and the store was not empty", g.Index, g)
	}
}

// tables returns the sorted table names, which always include rootTable.
func (t *modelTree) tables() []string {
	list := []string{rootTable}
	for name, n := range t.root.children {
		if n.dir {
			list = append(list, tableOf("/"+name, true))
		}
	}
	slices.Sort(list)
	return list
}

// hasTable reports whether a table contains any nodes of the tree whose root is n.
func (n *treeNode) hasTable(table string) bool {
	for name, child := range n.children {
		if tableOf("/"+name, child.dir) == table {
			return true
		}
	}
	return false
}

// inconsistentBackup returns the reason why the index and time of a restored backup contradict the log, or "" if they
// do not. A backup is taken between two entries, at most one tick after the cluster time of the first.
func (l *eventLog) inconsistentBackup(e *jepsen.Event, tick time.Duration) string {
	at := l.at(e.Archive)
	next := l.after(e.Archive)
	switch {
	case at == nil:
		return ""
	case at.StoreIndex != e.Archive:
		return "the log entry ends at index " + uintString(at.StoreIndex) + ", so the backup captured only part of it"
	case e.ArchiveNow < at.nowAt():
		return "the archived state is from a later time, " + jepsen.Seconds(at.nowAt())
	case next != nil && next.Action != jepsen.ActionRestore && e.ArchiveNow > next.nowAt()+int64(tick):
		return "the archived state had already changed at " + jepsen.Seconds(next.nowAt())
	}
	return ""
}

// checkTables checks that a backup lists the v2 tables that existed at its index. Their contents are checked when they are
// restored.
func (p *replay) checkTables(o *jepsen.Operation) {
	want := slices.DeleteFunc(p.tree.tables(), func(table string) bool {
		return len(o.Tables) > 0 && !slices.Contains(o.Tables, table)
	})
	got := slices.Sorted(slices.Values(o.Saved))
	if len(p.r.V3) > 0 {
		got = slices.DeleteFunc(got, etcdv3.IsTable)
	}
	if !slices.Equal(got, want) {
		p.c.Add(anomaly.InconsistentBackup, o.Key, o.Return, "%s contains the tables %s; at index %d, the tables are %s",
			p.r.Describe(o), strings.Join(got, ", "), o.EtcdIndex, strings.Join(want, ", "))
	}
}

// caused reports whether o may have caused the restore event e, ignoring timing.
func caused(o *jepsen.Operation, e *jepsen.Event) bool {
	if o.Op == jepsen.RestoreTable {
		return o.Table == e.Table && (o.Mode == overwrite) == e.Overwrite && (o.Archive == e.Archive || o.Archive == 0)
	}
	return o.Op == jepsen.Restore && !hasVariant(o, truncatedArchive) && e.Table == "" && o.Archive == e.Archive
}
