package mutant

import "holdfast/sim/patch"

var snapshots = []Mutant{
	{
		ID:    "M14",
		Fault: "the log store does not declare that it forbids gaps, so a conflicting log survives a snapshot install",
		Known: "hashicorp/raft#697, PR#704",
		Edits: []patch.Edit{{
			File: "wal/log.go",
			Old:  "func (l *Log) IsMonotonic() bool { return true }\n",
			New:  "func (l *Log) IsMonotonic() bool { return false }\n",
		}},
	},
	{
		ID:    "M15",
		Fault: "a delayed duplicate of a snapshot resets a follower to an old state",
		Known: "etcd#18055, openraft PR#560; reproduced with hashicorp/raft v1.8.0",
		Edits: []patch.Edit{
			{
				File: "transport/raftrpc/install.go",
				Old:  "	if req.LastLogIndex > it.t.cfg.AppliedIndex() {\n",
				New:  "	if req.LastLogIndex > 0 {\n",
			},
			// Make the transport send delayed duplicates, as if it retried after a lost response.
			{
				File: "transport/raftrpc/install.go",
				Old:  "	err := it.closeCause(it.sendInstall(id, target, args, resp, data))\n",
				New: `	body, err := io.ReadAll(io.LimitReader(data, args.Size+1))
	if err != nil {
		return err
	}
	again := *args
	time.AfterFunc(time.Duration(500+rand.IntN(2500))*time.Millisecond, func() {
		_ = it.sendInstall(id, target, &again, new(raft.InstallSnapshotResponse), bytes.NewReader(body))
	})
	err = it.closeCause(it.sendInstall(id, target, args, resp, bytes.NewReader(body)))
`,
			},
			{
				File: "transport/raftrpc/install.go",
				Old:  "import (\n	\"errors\"\n	\"fmt\"\n	\"io\"\n",
				New:  "import (\n	\"bytes\"\n	\"errors\"\n	\"fmt\"\n	\"io\"\n	\"math/rand/v2\"\n",
			},
		},
	},
	{
		ID:    "M16",
		Fault: "snapshots omit the event history, so a member that installs one cannot serve past events to watches",
		Known: "etcd's v2 store saves its watcher hub (v3.3.27 store.go), etcd#20221",
		Edits: []patch.Edit{{
			File: "kernel/snapshot.go",
			Old:  "events: s.eventHistory.list(), members",
			New:  "members",
		}},
	},
	{
		ID:    "M42",
		Fault: "the Raft instance is not rebuilt after a snapshot below its cached last index, and rejects all later entries",
		Known: "hashicorp/raft#697",
		Hard: "The next snapshot beyond the cached index unblocks the member, which takes less than a second while clients " +
			"write. The bug is visible only if the clients stop when the faults end, and a recently deposed leader has a " +
			"log that is longer than the snapshot it receives. More seeds of this kind would help.",
		Edits: []patch.Edit{
			{
				File: "node/replica/raft.go",
				Old:  "emptied: func() { wait.Signal(r.logEmptied) },",
				New:  "emptied: func() { wait.Signal(nil) },",
			},
			// Raise the in-flight limit. Otherwise a deposed leader rarely has uncommitted entries beyond an installed
			// snapshot.
			{File: "node/replica/batcher.go", Old: "*inflightEntry, maxInflight)", New: "*inflightEntry, 64)"},
			{File: "node/replica/batcher_run.go", Old: "len(b.inflight) < maxInflight", New: "len(b.inflight) < 64"},
		},
	},
	{
		ID:    "M76",
		Fault: "a member serves a snapshot that it created for another client up to a second earlier",
		Known: "synthetic: saved snapshots that miss acknowledged writes",
		Edits: []patch.Edit{
			{
				File: "node/replica/backup.go",
				Old:  "	b.Snapshot, b.Term = s.kernel.Snapshot(), s.lastCommandTerm.Load()\n",
				New: `	if copied.Backup == nil || time.Since(copied.at) > time.Second {
		b.Snapshot, b.Term = s.kernel.Snapshot(), s.lastCommandTerm.Load()
		copied.Backup, copied.at = b, time.Now()
	}
	b.Snapshot, b.Term = copied.Snapshot, copied.Term
`,
			},
			{
				File: "node/replica/backup.go",
				Old:  "// Backup is a point-in-time",
				New:  "var copied struct {\n	*Backup\n	at time.Time\n}\n\n// Backup is a point-in-time",
			},
		},
	},
}
