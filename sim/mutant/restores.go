package mutant

import "holdfast/sim/patch"

// restores are faults that show only if clients restore snapshots.
var restores = []Mutant{
	{
		ID:    "M89",
		Fault: "a restore keeps the old ring of events, so watches go on as if nothing had happened",
		Known: "our own, against watches across a restore",
		Edits: []patch.Edit{
			{
				File: "kernel/swap.go",
				Old:  "	s.eventHistory = newEventHistory(s.settings, s.index+1)\n",
				New:  "",
			},
			{
				File: "kernel/apply.go",
				Old:  "		if c.Op != OpSwap {\n			s.eventHistory.add(ev)\n		}\n",
				New:  "		s.eventHistory.add(ev)\n",
			},
		},
	},
	{
		ID:    "M91",
		Fault: "a restore whose last command is repeated, because its outcome is unknown, takes place twice",
		Known: "our own, against repeated commands",
		Edits: []patch.Edit{
			{
				File: "kernel/swap.go",
				Old:  "	if s.swapped.id == c.Path {\n		return nil, nil\n	}\n	st := s.staging\n",
				New:  "	if s.swapped.id == c.Path {\n		s.staging = done\n	}\n	st := s.staging\n	done = st\n",
			},
			{
				File: "kernel/swap.go",
				Old:  "// swapStore replaces",
				New:  "var done *staging\n\n// swapStore replaces",
			},
		},
	},
	{
		ID:    "M92",
		Fault: "the clock session goes on after a restore, so the time since its opening is added to that of the archive, and keys expire early",
		Known: "our own, against times to live in archives",
		Edits: []patch.Edit{{
			File: "kernel/time.go",
			Old:  "	c.session = ClockSession{ArchiveRestores: c.session.ArchiveRestores + 1}\n",
			New:  "",
		}},
	},
}
