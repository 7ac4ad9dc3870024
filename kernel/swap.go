package kernel

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// RootTable is the table that holds the keys directly under the root. Every other table is a top-level directory, and
// has that directory's name.
const RootTable = "_root"

// RootDirTable is the table name of the directory /_root, which would otherwise collide with RootTable.
const RootDirTable = RootTable + "/"

// Swap specifies what a [CommitRestore] replaces.
type Swap struct {
	// Table is the table to replace, or "" for the whole store.
	Table string
	// Overwrite allows replacing an existing table. It is ignored for the whole store.
	Overwrite bool
	// Index and Now are the store index and the cluster time of the source.
	Index tree.Index
	Now   clustertime.Time
	// Origin is the lineage of the source, or zero if unknown, SavedAt is its wall time in Unix microseconds, and
	// Revision is its v3 revision. They are not encoded: the proposer derives MinIndex and MinRevision from them.
	Origin   Lineage
	SavedAt  int64
	Revision int64
	// MinIndex and MinRevision are lower bounds for the store index and the v3 revision after the swap: see
	// SuccessorIndex. MinRevision is ignored for a table.
	MinIndex    tree.Index
	MinRevision tree.Index
	// HistoryEvents is the source's Settings.HistoryEvents. It is ignored for a table.
	HistoryEvents int
	// Chunks and Sum are the number of chunks and their checksum. A Stager computes them.
	Chunks uint64
	Sum    [sha256.Size]byte
}

// CommitRestore atomically replaces the store, or one table, with the staged data. Its event increments the store index
// and clears the event history, so watchers must read the store again.
//
// It fails with CodeRestoreEnded if the restore is not in progress. Any other failure aborts the restore:
// CodeInvalidField if Swap does not match the staged data, CodeNodeExist, or CodeQuotaExceeded.
type CommitRestore struct {
	Authorization
	RestoreID string
	Swap      Swap
}

func (*CommitRestore) opcode() opcode { return opCommitRestore }

func (r *CommitRestore) fields(c *codec) {
	w := &r.Swap
	number(c, &r.AccessRevision)
	c.text("restore ID", &r.RestoreID, MaxNameBytes)
	c.flags(&w.Overwrite)
	c.text("table", &w.Table, tree.MaxPathBytes)
	number(c, &w.Index)
	number(c, &w.MinIndex)
	number(c, &w.MinRevision)
	number(c, &w.Now)
	number(c, &w.HistoryEvents)
	number(c, &w.Chunks)
	c.array(w.Sum[:])
}

// problem returns why the staged data cannot be committed as w specifies, or "".
func (w *Swap) problem(st *staging) string {
	switch {
	case w.Now < 0 || w.Now > clustertime.Max:
		return "cluster time out of range"
	case w.Table == "" && (w.HistoryEvents < MinHistoryEvents || w.HistoryEvents > MaxHistoryEvents):
		return "event history capacity out of range"
	case w.Table != "" && !validTable(w.Table):
		return "invalid table name"
	case w.Chunks != st.chunks || w.Sum != st.sum:
		return "the staged chunks do not match their checksum"
	case w.Table == "" && st.nodes.Modified > w.Index:
		return "a node is newer than the store"
	case st.v3.Keys.Revision() > maxRevision:
		return "v3 revision out of range"
	}
	return ""
}

func validTable(name string) bool {
	return name == RootDirTable || !strings.Contains(name, "/") && tree.ValidPath("/"+name)
}

// tableDir returns the directory of a table other than RootTable.
func tableDir(table string) string { return "/" + strings.TrimSuffix(table, "/") }

func (r *CommitRestore) apply(s *State) Result {
	if s.swapped.id == r.RestoreID {
		return Result{} // a retry
	}
	st := s.staging
	w := &r.Swap
	if st == nil || st.id != r.RestoreID {
		return reject(CodeRestoreEnded, r.RestoreID)
	}
	s.staging = nil
	if problem := w.problem(st); problem != "" {
		return reject(CodeInvalidField, fmt.Sprintf("swap: %s: %v", problem, ErrMalformed))
	}
	highest := w.Index
	if w.Table == "" {
		st.replaceStore(s, w)
	} else if failure := st.replaceTable(s, w); failure != nil {
		return Result{Err: failure}
	} else {
		highest = st.nodes.Modified
	}
	s.index = max(s.index, highest, w.MinIndex) + 1
	s.swapped = swapped{
		id:      st.id,
		Swapped: Swapped{Index: s.index, From: w.Index, Table: w.Table, Overwrite: w.Overwrite, FromTime: w.Now},
	}
	result := s.emit(s.event(tree.ActionInternal, s.index, nil, nil))
	s.clearHistory()
	return result
}

// replaceStore replaces all keys, leases and secrets, and adopts the source's cluster time. It replaces users and roles
// only if the source ever had any; otherwise an old archive would disable authentication.
func (st *staging) replaceStore(s *State, w *Swap) {
	// Skip every revision that a client may have seen, and the next one, at which a watch would resume.
	revision := max(s.v3.Keys.Revision(), st.v3.Keys.Revision()) + indexStep
	s.v3 = st.v3
	s.v3.Keys.ResetHistory(max(revision, int64(min(w.MinRevision, maxRevision))))
	s.tree = st.nodes.Tree
	s.secrets = st.secrets
	if st.access != nil {
		s.access = s.access.Successor(*st.access)
	}
	s.updateOtherSize()
	s.settings.HistoryEvents = w.HistoryEvents // the quota is not restored, because it depends on this cluster's memory
	s.logins.Shift(w.Now - s.clock.now)
	s.clock.restart(w.Now)
}

// replaceTable replaces one table. TTLs resume as if no time had passed since the backup.
func (st *staging) replaceTable(s *State, w *Swap) *Error {
	old := tableNodes(&s.tree, w.Table)
	problem := ""
	if len(old) > 0 && !w.Overwrite {
		return s.newError(CodeNodeExist, w.Table)
	}
	replaced := make(map[string]bool, len(old))
	for _, n := range old {
		replaced[n.Path] = true
	}
	st.nodes.Tree.Scan(func(path string, n *tree.Node) bool {
		switch {
		case !inTable(n, w.Table):
			problem = path + " is not in table " + w.Table
		case s.tree.Get(path) != nil && !replaced[path]:
			problem = path + " belongs to another table" // a key and a directory have the same name
		}
		return problem == ""
	})
	if problem != "" {
		return s.newError(CodeNodeExist, problem)
	}
	if failure := s.checkGrowth(st.nodes.Tree.Size() - nodesSize(old)); failure != nil {
		return failure
	}
	for _, n := range old {
		s.tree.Delete(n.Path)
	}
	st.nodes.Tree.Scan(func(_ string, n *tree.Node) bool {
		if n.Deadline != 0 {
			shifted := *n
			shifted.Deadline = max(min(s.clock.now+max(n.Deadline-w.Now, 0), clustertime.MaxDeadline), 1)
			n = &shifted
		}
		s.tree.Put(n)
		return true
	})
	return nil
}

func inTable(n *tree.Node, table string) bool {
	if table == RootTable {
		return !n.Dir && tree.Parent(n.Path) == "/"
	}
	dir := tableDir(table)
	return tree.Below(n.Path, dir) || n.Dir && n.Path == dir
}

// tableNodes returns the nodes of a table, or nil if it does not exist.
func tableNodes(t *tree.Tree, table string) (list []*tree.Node) {
	if table == RootTable {
		t.Children("/", "", func(n *tree.Node) bool {
			if !n.Dir {
				list = append(list, n)
			}
			return true
		})
		return list
	}
	dir := t.Get(tableDir(table))
	if dir == nil || !dir.Dir {
		return nil
	}
	return append(t.ListDescendants(dir.Path), dir)
}
