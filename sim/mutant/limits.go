package mutant

import "holdfast/sim/patch"

// limits lists mutants that are exposed only when a run reduces a limit.
var limits = []Mutant{
	{
		ID:    "M77",
		Fault: "a watch with a full queue drops an event and continues with the next one",
		Known: "synthetic: rarely reached limits",
		Edits: []patch.Edit{{
			File: "node/watch/watcher.go",
			Old:  "		w.readHistoryFrom(shared.Index)\n		return true\n",
			New:  "		w.readHistoryFrom(shared.Index + 1)\n		return true\n",
		}},
	},
	{
		ID:    "M78",
		Fault: "a snapshot omits every node that does not fit in the current block",
		Known: "synthetic: rarely reached limits",
		Edits: []patch.Edit{{
			File: "kernel/block.go",
			Old:  "		bw.flush()\n	}\n	if len(bw.buf) == 0 {",
			New:  "		bw.flush()\n		return\n	}\n	if len(bw.buf) == 0 {",
		}},
	},
	{
		ID:    "M79",
		Fault: "when only some entries fit in a request to a follower, the leader counts all of them as replicated",
		Known: "synthetic: rarely reached limits",
		Edits: []patch.Edit{{
			File: "transport/raftrpc/instance_transport.go",
			Old:  "		args.Entries = args.Entries[:fitEntries(args.Entries)]\n",
			New: `		all := args.Entries
		defer func() { args.Entries = all }()
		args.Entries = args.Entries[:fitEntries(args.Entries)]
`,
		}},
	},
}
