package mutant

import (
	"holdfast/sim/patch"
)

var replication = []Mutant{
	{
		ID:    "M09",
		Fault: "a leader commits an entry from an earlier term as soon as a majority stores it, before committing an entry of its own term",
		Known: "the Raft paper's figure 8, LogCabin#44, canonical/raft 524f735",
		Hard: "A new leader must hold entries that are not on a majority, and apply one of them before it replicates an " +
			"entry of its own term. The short-leaderships fault produces such sequences. More seeds would help.",
		Edits: []patch.Edit{
			{
				Module: moduleRaft, File: "commitment.go",
				Old: "	if quorumMatchIndex > c.commitIndex && quorumMatchIndex >= c.startIndex {\n",
				New: "	if quorumMatchIndex > c.commitIndex {\n",
			},
			// Send one entry per message, because a batch nearly always includes an entry of the leader's own term.
			{
				File: "node/replica/raft.go",
				Old:  "	c.MaxAppendEntries = 16\n",
				New:  "	c.MaxAppendEntries = 1\n",
			},
		},
	},
	{
		ID:    "M11",
		Fault: "AppendEntries truncates the log after the request's entries even if the log already contains them",
		Known: "akka-entity-replication#151, RedisLabs/raft#49",
		Edits: []patch.Edit{
			{
				Module: moduleRaft, File: "raft.go",
				Old: "			if entry.Term != storeEntry.Term {\n				r.logger.Warn(\"clearing log suffix\"",
				New: "			if entry.Index <= lastLogIdx {\n				r.logger.Warn(\"clearing log suffix\"",
			},
			// Make the transport send delayed duplicates, as if it retried after a lost response.
			{
				File: "transport/raftrpc/instance_transport.go",
				Old:  "	took, err := it.call(req)\n	if req.class == ClassAppend {\n",
				New: `	if req.class == ClassAppend && len(args.Entries) > 0 && rand.IntN(4) == 0 {
		again := *args
		again.Entries = slices.Clone(args.Entries)
		late := req
		late.encode = func(b []byte, e envelope) []byte { return appendAppendRequest(b, e, &again) }
		late.decode = func([]byte) error { return nil }
		time.AfterFunc(time.Duration(100+rand.IntN(900))*time.Millisecond, func() { _, _ = it.call(late) })
	}
	took, err := it.call(req)
	if req.class == ClassAppend {
`,
			},
			{
				File: "transport/raftrpc/instance_transport.go",
				Old:  "	\"io\"\n",
				New:  "	\"io\"\n	\"math/rand/v2\"\n",
			},
		},
	},
	{
		ID:    "M13",
		Fault: "the log cache keeps truncated entries and returns them instead of their replacements",
		Known: "cockroachdb/cockroach#63302",
		Edits: []patch.Edit{{
			File: "wal/truncate.go",
			Old:  "	l.cache.clear()\n",
			New:  "",
		}},
	},
	{
		ID:    "M22",
		Fault: "a forwarded write that gets no response is retried, so it may be applied twice",
		Known: "RedisLabs/redisraft#52, Raft dissertation section 6.3",
		Edits: []patch.Edit{{
			File: "node/replica/forwarder.go",
			Old:  "			return frame{}, fmt.Errorf(\"%w (lost the connection to the leader)\", ErrUnknown)\n",
			// The caller retries on ErrNoLeader, which means that the write was not applied.
			New: "			return frame{}, fmt.Errorf(\"%w (lost the connection to the leader)\", ErrNoLeader)\n",
		}},
	},
	{
		ID:    "M24",
		Fault: "a compare-and-swap is evaluated before it is proposed instead of when it is applied",
		Known: "the register test of aphyr.com/posts/316",
		Edits: []patch.Edit{
			{
				File: "kernel/keys.go",
				Old:  "	return (c.PrevValue == \"\" || c.PrevValue == n.Value) && (c.PrevIndex == 0 || c.PrevIndex == n.Modified)\n",
				New:  "	return true\n",
			},
			{
				File: "node/keys.go",
				Old:  "		mayRead, err := m.authorizeWrite(a, c, command, asDir)\n",
				New: `		mayRead, err := m.authorizeWrite(a, c, command, asDir)
		if err == nil {
			if failed := m.compareHere(command); failed != nil {
				return Result{}, failed
			}
		}
`,
			},
			{
				File: "node/keys.go",
				Old:  "// authorizeWrite checks",
				New: `func (m *Member) compareHere(c *kernel.KeyCommand) error {
	if c.Op != kernel.OpCompareAndSwap && c.Op != kernel.OpCompareAndDelete {
		return nil
	}
	v, err := m.replica.Local()
	if err != nil {
		return err
	}
	n, refused := v.Get(c.Path)
	if refused != nil {
		return refused
	}
	cause := ""
	if c.PrevValue != "" && c.PrevValue != n.Value {
		cause = "[" + c.PrevValue + " != " + n.Value + "]"
	}
	if c.PrevIndex != 0 && c.PrevIndex != n.Modified {
		cause += "[prevIndex]"
	}
	if cause != "" {
		return &kernel.Error{Code: kernel.CodeTestFailed, Cause: cause, Index: v.Index}
	}
	return nil
}

// authorizeWrite checks`,
			},
		},
	},
	{
		ID:    "M65",
		Fault: "when a write has conditions on both the value and the index, only the value is compared",
		Known: "synthetic: prevValue and prevIndex in one request",
		Edits: []patch.Edit{{
			File: "kernel/keys.go",
			Old:  "	return (c.PrevValue == \"\" || c.PrevValue == n.Value) && (c.PrevIndex == 0 || c.PrevIndex == n.Modified)\n",
			New:  "	if c.PrevValue != \"\" {\n		return c.PrevValue == n.Value\n	}\n	return c.PrevIndex == 0 || c.PrevIndex == n.Modified\n",
		}},
	},
	{
		ID:    "M66",
		Fault: "a leader backs off after each failed request to an unreachable member instead of holding the request, and returning members do not announce themselves",
		Known: "hashicorp/raft v1.8.0, replication.go, replicateTo; Holdfast, until it held such requests",
		Edits: []patch.Edit{
			{
				File: "node/replica/replica.go",
				Old:  "		Replicates:       r.raft.replicates,\n",
				New:  "",
			},
			{
				File: "node/replica/raft.go",
				Old:  "		r.transport.AnnounceStart(r.knownPeers(rf))\n",
				New:  "",
			},
		},
	},
}
