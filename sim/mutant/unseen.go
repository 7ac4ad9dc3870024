package mutant

import (
	"holdfast/sim/patch"
)

// unseen lists mutants that earlier versions of the simulator missed. They require preemption between statements, full
// request coverage, strict response checks, or concurrency during an fsync.
var unseen = []Mutant{
	{
		ID:    "M100",
		Fault: "a watch is registered after releasing the lock under which it read its index",
		Known: "synthetic: preemption between two statements",
		Edits: []patch.Edit{{
			File: "node/watch/watcher.go",
			Old:  "	if err := h.add(w, k.Access()); err != nil {\n",
			New: `	access := k.Access()
	h.store.Release()
	err := h.add(w, access)
	h.store.Acquire()
	if err != nil {
`,
		}},
	},
	{
		ID:    "M101",
		Fault: "a read takes its content from one view and its headers from the next",
		Known: "synthetic: preemption between two statements",
		Edits: []patch.Edit{{
			File: "httpd/etcdv2/keys.go",
			Old:  "	setIndices(&ctx.Response.Header, view.Index, view.AppliedIndex, view.Term)\n	w := lister{view: view.View,",
			New: `	shown := view
	if next, err := r.Member.Get(context.Background(), node.Embedder(), node.Query{Path: "/"}, false); err == nil {
		shown = &next.View
	}
	setIndices(&ctx.Response.Header, shown.Index, shown.AppliedIndex, shown.Term)
	w := lister{view: view.View,`,
		}},
	},
	{
		ID:    "M102",
		Fault: "a conditional refresh discards the value",
		Known: "synthetic: requests that no workload sent",
		Edits: []patch.Edit{{
			File: "kernel/keys.go",
			Old:  "	n.Modified = s.nextIndex()\n	n.Deadline = s.deadline(c)\n	if !c.Refresh {\n",
			New:  "	n.Modified = s.nextIndex()\n	n.Deadline = s.deadline(c)\n	if c.Refresh || !c.Refresh {\n",
		}},
	},
	{
		ID:    "M103",
		Fault: "a write with prevExist=true ignores its other conditions",
		Known: "synthetic: requests that no workload sent",
		Edits: []patch.Edit{{
			File: "httpd/etcdv2/keys_request.go",
			Old:  "	compares := c.PrevIndex > 0 || c.PrevValue != \"\"\n",
			New:  "	compares := !q.prevExist && (c.PrevIndex > 0 || c.PrevValue != \"\")\n",
		}},
	},
	{
		ID:    "M104",
		Fault: "a write whose connection to the leader broke is reported as not applied",
		Known: "synthetic: guarantees stated in error messages",
		Edits: []patch.Edit{{
			File: "node/replica/forwarder.go",
			Old:  "(lost the connection to the leader)\", ErrUnknown)",
			New:  "(lost the connection to the leader)\", ErrNoLeader)",
		}},
	},
	{
		ID:    "M105",
		Fault: "the expiration time in responses is truncated to whole seconds",
		Known: "synthetic: fields that no checker read",
		Edits: []patch.Edit{{
			File: "httpd/etcdv2/json.go",
			Old:  "clock.UnixNano(n.Deadline)).UTC()",
			New:  "clock.UnixNano(n.Deadline)).Truncate(time.Second).UTC()",
		}},
	},
	{
		ID:    "M106",
		Fault: "a leader does not retry after its command to expire keys fails",
		Known: "synthetic: a checker that tolerated late expiration in an idle cluster",
		Edits: []patch.Edit{{
			File: "node/replica/batcher.go",
			Old:  "	b.expiring = false\n	b.mu.Unlock()\n	if applied",
			New:  "	b.expiring = !applied\n	b.mu.Unlock()\n	if applied",
		}},
	},
	{
		ID:    "M107",
		Fault: "listing a directory that contains only hidden nodes panics, and the client receives an internal error",
		Known: "synthetic: a checker that tolerated every response with status 500",
		Edits: []patch.Edit{{
			File: "httpd/etcdv2/listing.go",
			Old:  "		if child.Hidden() ||",
			New:  "		if child.Hidden() && child.Dir {\n			panic(\"planted\")\n		}\n		if child.Hidden() ||",
		}},
	},
	{
		ID:    "M108",
		Fault: "a leader with a hung disk keeps its followers from starting an election, so the cluster accepts no writes",
		Known: "hashicorp/raft#503; Holdfast, until a simulated fsync no longer blocked the whole process",
		Edits: []patch.Edit{{
			File: "node/replica/timing.go",
			Old:  "		return errStalled\n",
			New:  "		return nil\n",
		}},
	},
	{
		ID:    "M109",
		Fault: "a leader with a hung disk holds back entries but keeps sending heartbeats, so the cluster accepts no writes",
		Known: "same as the previous mutant",
		Edits: []patch.Edit{{
			File: "transport/raftrpc/instance_transport.go",
			Old:  "	if err := t.cfg.CheckAppend(); err != nil {\n",
			New:  "	if err := t.cfg.CheckAppend(); err != nil && class == ClassAppend {\n",
		}},
	},
	{
		ID:    "M110",
		Fault: "a view is cached for later readers after its lock is released, when it may already be stale",
		Known: "synthetic: preemption between two statements",
		Edits: []patch.Edit{{
			File: "node/replica/state.go",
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
		Fault: "a full disk is not fatal, and entries that did not fit are treated as stored",
		Known: "synthetic: error paths that differed under WebAssembly",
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
		Fault: "a failed fdatasync is retried, and the retry is treated as a success",
		Known: "PostgreSQL until 2018; error paths that differed under WebAssembly",
		Edits: []patch.Edit{{
			File: "wal/sync.go",
			Old:  "!errors.Is(failed, syscall.EINTR) {",
			New:  "!errors.Is(failed, syscall.EINTR) && !errors.Is(failed, syscall.EIO) {",
		}},
	},
}
