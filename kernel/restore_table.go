package kernel

import (
	"slices"

	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/cespare/xxhash/v2"
)

// replaceTable replaces one table with the staged data. On failure, the state is unchanged.
func (st *staging) replaceTable(s *State, swap *Swap) Result {
	oldSize := tableSize(&s.tree, s.v3.Keys, swap.Table)
	if oldSize > 0 && !swap.Overwrite {
		return reject(CodeNodeExist, swap.Table)
	}
	if conflict := st.tableConflict(s, swap.Table); conflict != "" {
		return reject(CodeNodeExist, conflict)
	}
	leases, newIDs := st.mergeLeases(s, swap)
	newLeases := int64(leases.Len() - s.v3.Leases.Len())
	newSize := st.nodes.Tree.Size() + st.v3.Keys.Size() + newLeases*lease.SizeBytes
	if failure := s.checkGrowth(newSize - oldSize); failure != nil {
		return Result{Err: failure}
	}

	s.v3.Leases = leases
	st.replaceKeys(s, swap.Table, newIDs)
	return st.replaceNodes(s, swap)
}

// tableConflict describes a staged key that is outside the table or would replace a node of another table. It returns
// "" if there is none.
func (st *staging) tableConflict(s *State, table string) (conflict string) {
	for owner, kv := range topLevelKeys(st.v3.Keys) {
		if owner != table {
			return kv.Key + " is not in table " + table
		}
	}
	st.nodes.Tree.Children("/", "", func(n *tree.Node) bool {
		if tableOfNode(n) != table {
			conflict = n.Path + " is not in table " + table
		} else if existing := s.tree.Get(n.Path); existing != nil && existing.Dir != n.Dir {
			conflict = n.Path + " belongs to another table"
		}
		return conflict == ""
	})
	return conflict
}

// mergeLeases returns a copy of the state's leases that includes the staged ones, and the ID that each staged lease has
// in it. A lease that still exists is unchanged. The others get the time that they had left in the backup.
func (st *staging) mergeLeases(s *State, swap *Swap) (leases *lease.Table, newIDs map[int64]int64) {
	leases = s.v3.Leases.Copy()
	newIDs = make(map[int64]int64, st.v3.Leases.Len())
	for saved := range st.v3.Leases.All() {
		id, exists := restoredLeaseID(leases, saved, swap)
		newIDs[saved.ID] = id
		if !exists {
			restored := saved
			restored.ID = id
			restored.Revision = s.v3.Keys.Revision()
			restored.Deadline = int64(resumeDeadline(clustertime.Time(saved.Deadline), swap.Now, s.clock.now))
			leases.Add(restored)
		}
	}
	return leases, newIDs
}

// restoredLeaseID returns the ID for a saved lease, and whether that lease already exists.
//
// If the backup has this cluster's lineage, a missing lease has expired or was revoked. It gets a new ID, because its
// holder may have lost a lock in another table, and must not be able to renew it. A lease from another lineage keeps
// its ID if that is unused, so that its holder can move to this cluster. A new ID is derived from the backup, so that
// tables that shared a lease still do.
func restoredLeaseID(leases *lease.Table, saved lease.Lease, swap *Swap) (id int64, exists bool) {
	fromThisCluster := swap.MinIndex == 0
	id = saved.ID
	for attempt := int64(0); ; attempt++ {
		current, taken := leases.Get(id)
		if taken && current.TTL == saved.TTL && current.Owner == saved.Owner {
			return id, true
		}
		hasEnded := fromThisCluster && id == saved.ID
		if !taken && !hasEnded {
			return id, false
		}
		hash := xxhash.Sum64(appendNumbers(nil, saved.ID, int64(swap.Now), attempt))
		id = max(int64(hash>>1), 1) // positive, like the IDs that members assign
	}
}

// replaceKeys makes the v3 keys of a table equal to the staged ones, in at most one revision. Keys that are already
// equal are not written.
func (st *staging) replaceKeys(s *State, table string, newLeaseIDs map[int64]int64) {
	var ops []mvcc.Op
	for current := range tableKeys(s.v3.Keys, table) {
		if st.v3.Keys.Get(current.Key) == nil {
			ops = append(ops, &mvcc.Delete{Span: mvcc.Span{Key: current.Key}})
		}
	}
	for saved := range st.v3.Keys.All() {
		leaseID := newLeaseIDs[saved.Lease]
		current := s.v3.Keys.Get(saved.Key)
		if current == nil || current.Value != saved.Value || current.Lease != leaseID {
			ops = append(ops, &mvcc.Put{Key: saved.Key, Value: saved.Value, Lease: leaseID})
		}
	}
	env := s.envOf(author.Author{Kind: author.TableRestore})
	s.changes = append(s.changes, s.v3.Keys.Write(ops, env)...)
}

// replaceNodes replaces the v2 nodes of a table with the staged ones, and emits the event of the restore.
func (st *staging) replaceNodes(s *State, swap *Swap) Result {
	oldNodes := slices.Collect(tableNodes(&s.tree, swap.Table))
	hasNodes := st.nodes.Tree.Len() > 0
	if len(oldNodes) == 0 && !hasNodes {
		return s.emitInternal()
	}
	for _, n := range oldNodes {
		s.tree.Delete(n.Path)
	}
	st.nodes.Tree.Scan(func(_ string, n *tree.Node) bool {
		s.tree.Put(resumeTTL(n, swap.Now, s.clock.now))
		return true
	})

	// The nodes keep their indices, which may be those of another cluster.
	if minIndex := max(st.nodes.Modified, swap.MinIndex); hasNodes && minIndex > s.index {
		s.index = minIndex
		s.clearHistory() // its indices must be consecutive
	}
	event := s.event(tree.ActionInternal, s.nextIndex(), nil, nil)
	event.Table = swap.Table
	return s.emit(event)
}

// resumeTTL returns a node that has as much time left at now as n had at savedAt, the time of its backup.
func resumeTTL(n *tree.Node, savedAt, now clustertime.Time) *tree.Node {
	if n.Deadline == 0 {
		return n // it has no TTL
	}
	resumed := *n
	resumed.Deadline = resumeDeadline(n.Deadline, savedAt, now)
	return &resumed
}

// resumeDeadline moves a deadline from the time of a backup to now. It never returns 0, which would mean never.
func resumeDeadline(deadline, savedAt, now clustertime.Time) clustertime.Time {
	remaining := min(max(deadline-savedAt, 0), clustertime.MaxDeadline-now)
	return max(now+remaining, 1)
}
