package mutant

import "holdfast/sim/patch"

// unseen are faults that no run showed before goroutines could be interrupted between two statements, clients sent every
// request, every field and promise of an answer was checked, excuses had an end, and goroutines went on during an fsync.
var unseen = []Mutant{
	{
		ID:    "M100",
		Fault: "a watch joins the others after it has released the lock under which it read its index",
		Known: "our own, against a switch between two statements",
		Edits: []patch.Edit{{
			File: "kernel/replica/watcher.go",
			Old:  "	if err := r.hub.add(w, s.kernel.Access()); err != nil {\n",
			New: `	access := s.kernel.Access()
	s.mu.Unlock()
	err := r.hub.add(w, access)
	s.mu.Lock()
	if err != nil {
`,
		}},
	},
	{
		ID:    "M101",
		Fault: "a read takes its content from one view and its headers from the next",
		Known: "our own, against a switch between two statements",
		Edits: []patch.Edit{{
			File: "httpd/keys.go",
			Old:  "	setIndices(&ctx.Response.Header, view.Index, view.AppliedIndex, view.Term)\n	w := lister{view: view.View,",
			New: `	shown := view
	if next, err := s.replica.Local(); err == nil {
		shown = next
	}
	setIndices(&ctx.Response.Header, shown.Index, shown.AppliedIndex, shown.Term)
	w := lister{view: view.View,`,
		}},
	},
	{
		ID:    "M102",
		Fault: "a renewal with a condition loses the value",
		Known: "our own, against requests that no workload sent",
		Edits: []patch.Edit{{
			File: "kernel/keys.go",
			Old:  "	n.Modified = s.nextIndex()\n	n.Deadline = s.deadline(c)\n	if !c.Refresh {\n",
			New:  "	n.Modified = s.nextIndex()\n	n.Deadline = s.deadline(c)\n	if c.Refresh || !c.Refresh {\n",
		}},
	},
	{
		ID:    "M103",
		Fault: "a write with prevExist=true forgets its other conditions",
		Known: "our own, against requests that no workload sent",
		Edits: []patch.Edit{{
			File: "httpd/keys_request.go",
			Old:  "	compares := c.PrevIndex > 0 || c.PrevValue != \"\"\n",
			New:  "	compares := !q.prevExist && (c.PrevIndex > 0 || c.PrevValue != \"\")\n",
		}},
	},
	{
		ID:    "M104",
		Fault: "a change whose connection to the leader broke is answered as not done",
		Known: "our own, against promises in texts",
		Edits: []patch.Edit{{
			File: "kernel/replica/forwarder.go",
			Old:  "(lost the connection to the leader)\", ErrUnknown)",
			New:  "(lost the connection to the leader)\", ErrNoLeader)",
		}},
	},
	{
		ID:    "M105",
		Fault: "the expiration in answers is cut to whole seconds",
		Known: "our own, against fields that nobody read",
		Edits: []patch.Edit{{
			File: "httpd/json.go",
			Old:  "clock.UnixNano(n.Deadline)).UTC()",
			New:  "clock.UnixNano(n.Deadline)).Truncate(time.Second).UTC()",
		}},
	},
	{
		ID:    "M106",
		Fault: "a leader whose command to expire keys has failed makes no other one",
		Known: "our own, against a checker that took the silence of the cluster for an excuse",
		Edits: []patch.Edit{{
			File: "kernel/replica/batcher.go",
			Old:  "	b.expiring = false\n	b.mu.Unlock()\n	if applied",
			New:  "	b.expiring = !applied\n	b.mu.Unlock()\n	if applied",
		}},
	},
	{
		ID:    "M107",
		Fault: "a listing of a directory whose nodes are all hidden panics, which the client sees as an internal error",
		Known: "our own, against a checker that excused each answer with status 500",
		Edits: []patch.Edit{{
			File: "httpd/listing.go",
			Old:  "		if child.Hidden() ||",
			New:  "		if child.Hidden() && child.Dir {\n			panic(\"planted\")\n		}\n		if child.Hidden() ||",
		}},
	},
	{
		ID:    "M108",
		Fault: "a leader whose disk hangs keeps its followers quiet, and the cluster takes no writes",
		Known: "hashicorp/raft#503, and Holdfast itself, until an fsync no longer stopped the whole process in a run",
		Edits: []patch.Edit{{
			File: "kernel/replica/replica.go",
			Old:  "return r.pendingStore.check(r.cfg.ElectionTimeout) }",
			New:  "return nil }",
		}},
	},
	{
		ID:    "M109",
		Fault: "the same, because only the entries are held back and not the heartbeats",
		Known: "the same",
		Edits: []patch.Edit{{
			File: "transport/raftrpc/instance_transport.go",
			Old:  "	if err := t.cfg.CheckAppend(); err != nil {\n",
			New:  "	if err := t.cfg.CheckAppend(); err != nil && class == ClassAppend {\n",
		}},
	},
	{
		ID:    "M110",
		Fault: "a view is kept for later readers after the deferred release of its lock, when it may be old already",
		Known: "our own, against a switch between two statements",
		Edits: []patch.Edit{{
			File: "kernel/replica/state.go",
			Old:  "	s.mu.Lock()\n	defer s.mu.Unlock()\n	v := s.cachedView.Load()\n	if v == nil {\n		v = s.kernel.View()\n		s.cachedView.Store(v)\n	}\n",
			New: `	v := func() *kernel.View {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.kernel.View()
	}()
	s.cachedView.Store(v)
`,
		}},
	},
	{
		ID:    "M111",
		Fault: "a full disk is not fatal: entries that did not fit count as stored",
		Known: "our own, against error paths that differed under WebAssembly",
		Edits: []patch.Edit{{
			Module: "github.com/tidwall/wal", File: "wal.go",
			Old: "func (l *Log) writeBatch(b *Batch) error {\n",
			New: `func (l *Log) writeBatch(b *Batch) error {
	err := l.writeAll(b)
	if err != nil && strings.HasSuffix(err.Error(), "space left on device") {
		l.lastIndex = b.entries[len(b.entries)-1].index
		b.Clear()
		return nil
	}
	return err
}

func (l *Log) writeAll(b *Batch) error {
`,
		}},
	},
	{
		ID:    "M112",
		Fault: "a failed fdatasync is repeated, and then counts as done",
		Known: "PostgreSQL until 2018; against error paths that differed under WebAssembly",
		Edits: []patch.Edit{{
			File: "wal/sync.go",
			Old:  "!errors.Is(failed, syscall.EINTR) {",
			New:  "!errors.Is(failed, syscall.EINTR) && !errors.Is(failed, syscall.EIO) {",
		}},
	},
}
