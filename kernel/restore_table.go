package kernel

import (
	"cmp"
	"iter"
	"slices"

	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"
	"holdfast/kernel/tree"

	"github.com/cespare/xxhash/v2"
)

// PlanTable returns the steps that replace a table with the items of a backup, which must be in the order of
// [TableItem.Compare]. The deletions come last. The view determines rule.NewCluster. The caller must not stage
// the items that the rule protects, because a [Swap] would restore them.
func (v *View) PlanTable(table string, items iter.Seq[*TableItem], rule repair.Rule) iter.Seq[repair.Step] {
	return newTablePlanner(&v.tree, v.V3, rule).steps(table, items)
}

// tablePlanner compares a table with its backup.
type tablePlanner struct {
	nodes *tree.Tree
	v3    V3
	rule  repair.Rule
}

func newTablePlanner(nodes *tree.Tree, v3 V3, rule repair.Rule) tablePlanner {
	rule.NewCluster = onlyRestored(v3.Keys.History())
	return tablePlanner{nodes: nodes, v3: v3, rule: rule}
}

// onlyRestored reports whether a store has no other past than the creation of keys by table restores. All members agree
// on that, because only compacted events are trimmed. In a cluster that is in use, it reads at most the restored keys.
func onlyRestored(history mvcc.History) bool {
	if history.Compacted > 1 {
		return false
	}
	for e := range history.Events(mvcc.All, 0) {
		by := e.KV.Stamp.Author
		if e.Prev != nil || by == nil || by.Kind != author.TableRestore {
			return false
		}
	}
	return true
}

// steps implements [View.PlanTable].
func (p tablePlanner) steps(table string, items iter.Seq[*TableItem]) iter.Seq[repair.Step] {
	return func(yield func(repair.Step) bool) {
		leases := map[int64]lease.Lease{}
		expiringDirs := map[string]bool{} // in the backup
		savedNodes := map[*tree.Node]bool{}
		savedKeys := map[*mvcc.KeyValue]bool{}
		for item := range items {
			step := repair.Step{Key: item.Name(), V2: item.Node != nil}
			switch {
			case item.Lease != nil:
				leases[item.Lease.ID] = *item.Lease
				continue
			case item.Node != nil:
				current := p.nodes.Get(step.Key)
				savedNodes[current] = true
				expires := item.Node.Deadline != 0 || expiringDirs[tree.Parent(step.Key)]
				if expires && item.Node.Dir {
					expiringDirs[step.Key] = true
				}
				step.From = p.currentNode(current)
				step.To = &repair.Version{Value: item.Node.Value, Dir: item.Node.Dir, Expires: expires}
			default:
				current := p.v3.Keys.Get(step.Key)
				savedKeys[current] = true
				step.From = repair.VersionOf(current)
				step.To = repair.VersionOf(item.Key)
				if saved, ok := leases[item.Key.Lease]; ok && !hasLease(p.v3.Leases, saved.ID, saved) {
					step.To.LeaseMissing = true
					step.To.LeaseTTL = saved.TTL
				}
			}
			if !yield(p.rule.Plan(step)) {
				return
			}
		}

		for n := range tableNodes(p.nodes, table) {
			if !savedNodes[n] && !yield(p.rule.Plan(repair.Step{Key: n.Path, V2: true, From: p.currentNode(n)})) {
				return
			}
		}
		for kv := range tableKeys(p.v3.Keys, table) {
			if !savedKeys[kv] && !yield(p.rule.Plan(repair.Step{Key: kv.Key, From: repair.VersionOf(kv)})) {
				return
			}
		}
	}
}

// currentNode returns the contents of a node in the store, which may be nil.
func (p tablePlanner) currentNode(n *tree.Node) *repair.Version {
	if n == nil {
		return nil
	}
	version := &repair.Version{Value: n.Value, Dir: n.Dir}
	for path := n.Path; path != "/" && !version.Expires; path = tree.Parent(path) {
		version.Expires = p.nodes.Get(path).Deadline != 0
	}
	return version
}

// hasLease reports whether the lease with an ID exists and matches a saved one. Any user can grant a lease with any ID.
func hasLease(leases *lease.Table, id int64, saved lease.Lease) bool {
	current, exists := leases.Get(id)
	return exists && current.TTL == saved.TTL && current.Owner == saved.Owner
}

// replaceTable replaces one table with the staged data, except for the keys that [repair.Rule] leaves alone. On failure,
// the state is unchanged.
func (st *staging) replaceTable(s *State, swap *Swap) Result {
	if !swap.Overwrite && tableSize(&s.tree, s.v3.Keys, swap.Table) > 0 {
		return reject(CodeNodeExist, swap.Table)
	}
	if conflict := st.tableConflict(s, swap.Table); conflict != "" {
		return reject(CodeNodeExist, conflict)
	}

	planner := newTablePlanner(&s.tree, s.v3, repair.Rule{IncludeLeased: swap.IncludeLeased || swap.Overwrite})
	leases := s.v3.Leases.Copy()
	var growth int64
	var skippedNodes []string
	var ops []mvcc.Op
	var queued []*mvcc.Put
	for step := range planner.steps(swap.Table, tableItems(&st.nodes.Tree, st.v3, swap.Table)) {
		growth += step.Growth()
		switch {
		case step.V2 && step.Action == repair.Skip:
			skippedNodes = append(skippedNodes, step.Key)
		case step.V2 || !step.Action.Writes():
		case step.To == nil:
			ops = append(ops, &mvcc.Delete{Span: mvcc.Span{Key: step.Key}})
		default:
			put := &mvcc.Put{Key: step.Key, Value: step.To.Value, Lease: step.To.Lease}
			if step.To.LeaseMissing {
				put.Lease = st.restoreLease(s, swap, leases, put.Lease, planner.rule)
			}
			if step.JoinsQueue() {
				queued = append(queued, put)
			} else {
				ops = append(ops, put)
			}
		}
	}
	growth += int64(leases.Len()-s.v3.Leases.Len()) * lease.SizeBytes
	if failure := s.checkGrowth(growth); failure != nil {
		return Result{Err: failure}
	}

	s.v3.Leases = leases
	st.writeKeys(s, ops, queued)
	for _, path := range skippedNodes {
		st.nodes.Tree.Delete(path)
	}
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

// restoreLease adds a staged lease to leases, with the time that it had left in the backup, and returns its ID there.
func (st *staging) restoreLease(s *State, swap *Swap, leases *lease.Table, savedID int64, rule repair.Rule) int64 {
	restored, _ := st.v3.Leases.Get(savedID)
	_, taken := leases.Get(savedID)
	if !rule.NewCluster || taken && !hasLease(leases, savedID, restored) {
		restored.ID = st.newLeaseID(s.job, leases, restored)
	}
	if !hasLease(leases, restored.ID, restored) {
		restored.Revision = s.v3.Keys.Revision()
		restored.Deadline = int64(resumeDeadline(clustertime.Time(restored.Deadline), swap.Now, s.clock.now))
		leases.Add(restored)
	}
	return restored.ID
}

// idsPerLease exceeds the number of steps in a job.
const idsPerLease = 1 << 16

// newLeaseID returns the ID of the lease that replaces a saved one, which may already exist. A job derives a range of IDs
// from each saved lease, and each of its steps has its own ID in that range. Tables that shared a lease therefore still
// do, but a lease that ends between two tables does not return.
func (st *staging) newLeaseID(job *RestoreJob, leases *lease.Table, saved lease.Lease) int64 {
	if !job.Running() {
		job = &RestoreJob{ID: st.id}
	}
	for attempt := int64(0); ; attempt++ {
		hash := xxhash.Sum64(appendNumbers([]byte(job.ID), saved.ID, attempt))
		first := max(int64(hash>>1)/idsPerLease, 1) * idsPerLease // positive, like the IDs that members assign
		existing := int64(0)
		for l := range leases.From(first) {
			existing = l.ID
			break
		}
		if existing/idsPerLease != first/idsPerLease {
			return first + int64(job.Revision%idsPerLease)
		}
		if hasLease(leases, existing, saved) {
			return existing
		}
	}
}

// writeKeys executes ops in one revision, and then adds the queued keys to their locks; see [repair.Step.JoinsQueue].
func (st *staging) writeKeys(s *State, ops []mvcc.Op, queued []*mvcc.Put) {
	env := s.envOf(author.Author{Kind: author.TableRestore})
	s.changes = append(s.changes, s.v3.Keys.Write(ops, env)...)
	slices.SortStableFunc(queued, func(a, b *mvcc.Put) int {
		return cmp.Compare(st.v3.Keys.Get(a.Key).Create, st.v3.Keys.Get(b.Key).Create)
	})
	for _, put := range queued {
		s.changes = append(s.changes, s.v3.Keys.Write([]mvcc.Op{put}, env)...)
	}
}

// replaceNodes replaces the v2 nodes of a table with the staged ones, and emits the event of the restore. A node with a
// TTL that already has the saved value stays as it is, because its program relies on the current deadline.
func (st *staging) replaceNodes(s *State, swap *Swap) Result {
	oldNodes := slices.Collect(tableNodes(&s.tree, swap.Table))
	hasNodes := st.nodes.Tree.Len() > 0
	if len(oldNodes) == 0 && !hasNodes {
		return s.emitInternal()
	}
	before := s.tree.View()
	for _, n := range oldNodes {
		s.tree.Delete(n.Path)
	}
	st.nodes.Tree.Scan(func(path string, n *tree.Node) bool {
		old := before.Get(path)
		if old != nil && old.Deadline != 0 && n.Deadline != 0 && old.Dir == n.Dir && old.Value == n.Value {
			s.tree.Put(old)
		} else {
			s.tree.Put(resumeTTL(n, swap.Now, s.clock.now))
		}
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
