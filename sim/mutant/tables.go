package mutant

import "holdfast/sim/patch"

// tables lists mutants that only table backups and restores expose.
var tables = []Mutant{
	{
		ID:    "M93",
		Fault: "a table restore keeps keys that were created after the backup",
		Known: "synthetic: restores that mix two states",
		Edits: []patch.Edit{{
			File: "kernel/swap.go",
			Old:  "	for _, n := range old {\n		s.drop(n)\n	}\n",
			New:  "	for _, n := range old {\n		if st.tree.get(n.Path) != nil {\n			s.drop(n)\n		}\n	}\n",
		}},
	},
	{
		ID:    "M94",
		Fault: "a backup captures each table when it is written instead of at a single point in time",
		Known: "Antfly's backups, which capture shards at different times",
		Hard:  "A table must change in the milliseconds between two files of a backup, and then be restored. A higher write rate would help.",
		Edits: []patch.Edit{
			{
				File: "node/backup/create.go",
				Old:  "	if err := w.write(tables, func() { b.update(func(p *Progress) { p.TablesDone++ }) }); err != nil {\n",
				New:  "	if err := w.write(tables, func() {\n		if later, err := view(ctx); err == nil {\n			w.view = later\n		}\n	}); err != nil {\n",
			},
			{ // disable the check that rejects nodes newer than their backup
				File: "node/backup/shard.go",
				Old:  " || n.Modified > r.want.Index {",
				New:  " {",
			},
		},
	},
	{
		ID:    "M95",
		Fault: "only the manifest of a backup is synced, so a crash can keep the manifest and lose the tables",
		Known: "programs that rename a file before its data is durable",
		Edits: []patch.Edit{{
			File: "node/backup/directory.go",
			Old:  "	if err = write(contextWriter{ctx, f}); err == nil {\n",
			New:  "	if err = write(contextWriter{ctx, f}); err == nil && strings.HasSuffix(name, manifestSuffix) {\n",
		}},
	},
	{
		ID:    "M96",
		Fault: "keys in a restored table keep their original deadlines, so the time since the backup counts against their TTLs",
		Known: "synthetic: TTLs in backups",
		Edits: []patch.Edit{{
			File: "kernel/swap.go",
			Old:  "max(min(s.clock.now+max(n.Deadline-w.Now, 0), maxDeadline), 1)",
			New:  "max(n.Deadline, 1)",
		}},
	},
	{
		ID:    "M97",
		Fault: "a new backup directory is not synced, so a power failure loses the directory and its backups",
		Known: "Holdfast, found by the simulator",
		Edits: []patch.Edit{{
			File: "node/backup/directory.go",
			Old:  "	for name := d.path; name != \".\"; {\n",
			New:  "	for name := \".\"; name != \".\"; {\n",
		}},
	},
}
