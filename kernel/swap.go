package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
)

// RootTable is the table of the keys directly below the root. All other tables are the directories
// there, under their names.
const RootTable = "_root"

// RootDirTable is the table of the directory that has the name of RootTable.
const RootDirTable = RootTable + "/"

// Swap says what an OpSwap replaces. Its encoding is the Value of the command.
type Swap struct {
	// Table is the table that is replaced, or "" for the whole store.
	Table string
	// Overwrite allows that the table exists. The whole store is always replaced.
	Overwrite bool
	// Index and Now are the store index and the cluster time of the state that the nodes come from.
	Index StoreIndex
	Now   Time
	// Origin is the lineage of that state, zero if it is unknown, and SavedAt its wall time in Unix microseconds. They are
	// not encoded: the proposer derives MinIndex from them.
	Origin  Lineage
	SavedAt int64
	// MinIndex is a lower bound for the store index after the swap: see SuccessorIndex. A value other than 0
	// requires RecoveryLevel.
	MinIndex StoreIndex
	// HistoryEvents is the setting of that state. Only a swap of the whole store uses it.
	HistoryEvents int
	// Chunks and Sum are the number of chunks and their checksum. A Stager computes them.
	Chunks uint64
	Sum    [sha256.Size]byte
}

const (
	swapOverwrite = 1
	swapMinIndex  = 2
	swapFlagsEnd  = 4
	// maxSwapBytes is the length of the longest encoded Swap.
	maxSwapBytes = MaxPathBytes + 128
)

func (w *Swap) encode() string {
	flags := byte(0)
	if w.Overwrite {
		flags = swapOverwrite
	}
	b := []byte{flags}
	if w.MinIndex != 0 {
		b = binary.AppendUvarint([]byte{flags | swapMinIndex}, uint64(w.MinIndex))
	}
	b = appendString(b, w.Table)
	b = binary.AppendUvarint(b, uint64(w.Index))
	b = binary.AppendUvarint(b, uint64(w.Now))
	b = binary.AppendUvarint(b, uint64(w.HistoryEvents))
	b = binary.AppendUvarint(b, w.Chunks)
	return string(append(b, w.Sum[:]...))
}

func decodeSwap(value string) (w Swap, err error) {
	r := reader{b: []byte(value)}
	flags := r.byte()
	w.Overwrite = flags&swapOverwrite != 0
	if flags&swapMinIndex != 0 {
		w.MinIndex = StoreIndex(r.uvarint())
	}
	w.Table = r.string(MaxPathBytes, true)
	w.Index, w.Now = StoreIndex(r.uvarint()), r.time(maxTime)
	w.HistoryEvents = int(r.uvarint())
	w.Chunks = r.uvarint()
	if flags >= swapFlagsEnd || len(r.b) < len(w.Sum) || w.Table == "" && (w.HistoryEvents < MinHistoryEvents || w.HistoryEvents > MaxHistoryEvents) {
		r.fail("a swap")
	}
	r.b = r.b[copy(w.Sum[:], r.b):]
	if w.Table != "" && !validTable(w.Table) {
		r.fail("the name of a table")
	}
	if err := r.end(); err != nil {
		return Swap{}, fmt.Errorf("swap: %w", err)
	}
	return w, nil
}

// validTable reports whether a name can be that of a table.
func validTable(name string) bool {
	return name == RootDirTable || !strings.Contains(name, "/") && ValidPath("/"+name)
}

// tableDir returns the directory of a table other than RootTable.
func tableDir(table string) string { return "/" + strings.TrimSuffix(table, "/") }

// swap applies an OpSwap. If it was applied before, nothing happens. Its event has a store index, but is
// not in the event history, which is empty afterwards: clients that watch from an earlier index have to
// read the store anew.
func (s *State) swap(c *Command) (*Event, *Error) {
	if s.swapped.id == c.Path {
		return nil, nil
	}
	st := s.staging
	if st == nil || st.id != c.Path {
		return nil, s.newError(CodeRestoreEnded, c.Path)
	}
	w, err := decodeSwap(c.Value)
	if err == nil && (w.Chunks != st.chunks || w.Sum != st.sum) {
		err = fmt.Errorf("swap: the chunks are not those that were sent: %w", ErrMalformed)
	}
	if err == nil && w.Table == "" && st.modified > w.Index {
		err = fmt.Errorf("swap: a node is newer than the store: %w", ErrMalformed)
	}
	if err != nil {
		s.staging = nil
		return nil, s.newError(CodeInvalidField, err.Error())
	}
	highest := w.Index
	if w.Table == "" {
		s.swapStore(&w)
	} else if failure := s.swapTable(&w); failure != nil {
		s.staging = nil
		return nil, failure
	} else {
		highest = st.modified
	}
	s.index = max(s.index, highest, w.MinIndex) + 1
	s.eventHistory = newEventHistory(s.settings, s.index+1)
	s.staging, s.swapped = nil, swapped{st.id, Swapped{s.index, w.Index, w.Table, w.Overwrite, w.Now}}
	return s.event(ActionInternal, s.index, nil, nil), nil
}

// swapStore replaces all nodes and secrets, and continues with their cluster time. It replaces users and
// roles if the other state ever had any: otherwise an old archive would open the store to everybody.
func (s *State) swapStore(w *Swap) {
	s.tree, s.deadlines, s.secrets = s.staging.tree, s.staging.deadlines, s.staging.secrets
	if next := s.staging.access; next != nil {
		replaced := *next
		replaced.Revision = s.access.Revision + 1
		s.access = &replaced
	}
	s.updateOtherSize()
	s.settings.HistoryEvents = w.HistoryEvents // the quota stays: it depends on the memory of these members
	s.clock.restart(w.Now)
}

// swapTable replaces a table. The times to live of its nodes go on as if no time had passed since the
// backup.
func (s *State) swapTable(w *Swap) *Error {
	old, wrong := s.tableNodes(w.Table), ""
	if len(old) > 0 && !w.Overwrite {
		return s.newError(CodeNodeExist, w.Table)
	}
	replaced := make(map[string]bool, len(old))
	for _, n := range old {
		replaced[n.Path] = true
	}
	s.staging.tree.nodes.Scan(func(path string, n *Node) bool {
		switch {
		case !inTable(n, w.Table):
			wrong = path + " is not of table " + w.Table
		case s.tree.get(path) != nil && !replaced[path]:
			wrong = path + " is of another table" // a key has the name of a directory, or the reverse
		}
		return wrong == ""
	})
	if wrong != "" {
		return s.newError(CodeNodeExist, wrong)
	}
	if failure := s.checkGrowth(s.staging.tree.size - nodesSize(old)); failure != nil {
		return failure
	}
	for _, n := range old {
		s.drop(n)
	}
	s.staging.tree.nodes.Scan(func(_ string, n *Node) bool {
		if n.Deadline != 0 {
			shifted := *n
			shifted.Deadline = max(min(s.clock.now+max(n.Deadline-w.Now, 0), maxDeadline), 1)
			n = &shifted
		}
		s.put(n, nil)
		return true
	})
	return nil
}

// inTable reports whether a node belongs to a table.
func inTable(n *Node, table string) bool {
	if table == RootTable {
		return !n.Dir && parentOf(n.Path) == "/"
	}
	dir := tableDir(table)
	return Below(n.Path, dir) || n.Dir && n.Path == dir
}

// tableNodes returns the nodes of a table. There are none if it does not exist.
func (s *State) tableNodes(table string) (list []*Node) {
	if table == RootTable {
		v := View{tree: s.tree}
		v.Children("/", func(n *Node) bool {
			if !n.Dir {
				list = append(list, n)
			}
			return true
		})
		return list
	}
	dir := s.tree.get(tableDir(table))
	if dir == nil || !dir.Dir {
		return nil
	}
	return append(s.below(dir.Path), dir)
}
