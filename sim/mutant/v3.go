package mutant

import "holdfast/sim/patch"

// v3 holds bugs in the v3 API that etcd has had, and bugs in its permissions.
var v3 = []Mutant{
	{
		ID:    "M160",
		Fault: "a progress notification is sent before the events that it covers",
		Known: "etcd#15220",
		Edits: []patch.Edit{{
			File: "node/watchv3/stream.go",
			Old:  "	caughtUp := true\n",
			New:  "	if err := s.notifyProgress(through, send); err != nil {\n		return err\n	}\n	caughtUp := true\n",
		}},
	},
	{
		ID:    "M161",
		Fault: "a compaction discards the deletions at the compacted revision, so a watch that starts there misses them",
		Known: "etcd#19179 and etcd#18089",
		Edits: []patch.Edit{{
			File: "node/watchv3/stream.go",
			Old:  "r.NoDelete && e.Deleted() ||",
			New:  "(r.NoDelete || e.KV.Mod == history.Compacted) && e.Deleted() ||",
		}},
	},
	{
		ID:    "M162",
		Fault: "a watch that starts at a future revision receives progress notifications for earlier revisions",
		Known: "etcd#20221",
		Edits: []patch.Edit{{
			File: "node/watchv3/stream.go",
			Old:  "w.Progress && w.quiet && w.Start <= revision {",
			New:  "w.Progress && w.quiet {",
		}},
	},
	{
		ID:    "M163",
		Fault: "after a snapshot install, watches continue at the snapshot's revision and miss the events before it",
		Known: "etcd#15271 also misplaced watches after a snapshot install",
		Edits: []patch.Edit{{
			File: "node/watchv3/hub.go",
			Old:  "// Run wakes the streams",
			New: "func (h *Hub) Skip(history mvcc.History) {\n	h.mu.Lock()\n	defer h.mu.Unlock()\n	h.Publish(history)\n	h.revision = h.Revision()\n}\n\n" +
				"// Run wakes the streams",
		}, {
			File: "node/replica/fsm.go",
			Old:  "	s.kernel, s.lastEntryTerm = k, 0\n",
			New:  "	s.kernel, s.lastEntryTerm = k, 0\n	s.v3Hub.Skip(k.V3().Keys.History())\n",
		}},
	},
	{
		ID:    "M164",
		Fault: "a new leader renews every lease",
		Known: "etcd#9888",
		Edits: []patch.Edit{{
			File: "kernel/apply.go",
			Old:  "		s.clock.open(e.session, e.wall)\n",
			New:  "		s.clock.open(e.session, e.wall)\n		for l := range s.v3.Leases.Copy().All() {\n			s.v3.Leases.Renew(l.ID, int64(s.clock.now))\n		}\n",
		}},
	},
	{
		ID:    "M165",
		Fault: "a transaction's branch is chosen before the transaction is replicated, so concurrent updates can both succeed",
		Known: "etcd#18667 also decided the result of a transaction outside the replicated state",
		Edits: []patch.Edit{{
			File: "node/v3.go",
			Old:  "	if !mvcc.ReadOnly(op) {\n",
			New: "	if txn, ok := op.(*mvcc.Txn); ok && !mvcc.ReadOnly(op) {\n" +
				"		if test, err := v.Do(ctx, &mvcc.Txn{If: txn.If}, false); err == nil && test.Succeeded {\n" +
				"			op = &mvcc.Txn{Then: txn.Then, Else: txn.Else}\n		}\n	}\n	if !mvcc.ReadOnly(op) {\n",
		}},
	},
	{
		ID:    "M166",
		Fault: "a transaction needs only the permissions for its first branch",
		Known: "synthetic: v3 permissions",
		Edits: []patch.Edit{{
			File: "kernel/v3access.go",
			Old:  "	allowed := true\n",
			New:  "	if t, ok := op.(*mvcc.Txn); ok {\n		op = &mvcc.Txn{If: t.If, Then: t.Then}\n	}\n	allowed := true\n",
		}},
	},
	{
		ID:    "M167",
		Fault: "an open v3 watch keeps the permissions with which its stream started",
		Known: "synthetic: v3 permissions",
		Edits: []patch.Edit{{
			File: "node/v3.go",
			Old:  "	if v.last.access != a {\n",
			New:  "	if v.last.access == nil || !v.last.access.Enabled {\n",
		}},
	},
	{
		ID:    "M168",
		Fault: "a lease can be renewed without the permission to write its keys",
		Known: "synthetic: v3 permissions",
		Edits: []patch.Edit{{File: "kernel/v3access.go", Old: "		ids = c.IDs\n", New: ""}},
	},
}
