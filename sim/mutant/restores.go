package mutant

import "holdfast/sim/patch"

// restores lists mutants that only snapshot restores expose.
var restores = []Mutant{
	{
		ID:    "M89",
		Fault: "a restore keeps the old event history, so watches continue as if nothing had changed",
		Known: "synthetic: watches across a restore",
		Edits: []patch.Edit{
			{
				File: "kernel/swap.go",
				Old:  "	s.eventHistory = newEventHistory(s.settings, s.index+1)\n",
				New:  "",
			},
		},
	},
	{
		ID:    "M91",
		Fault: "a restore is applied twice if its final command is retried after an unknown outcome",
		Known: "synthetic: retried commands",
		Edits: []patch.Edit{
			{
				File: "kernel/swap.go",
				Old:  "		return Result{} // a retry\n	}\n	st, w := s.staging, &r.Swap\n",
				New:  "		s.staging = done\n	}\n	st, w := s.staging, &r.Swap\n	done = st\n",
			},
			{
				File: "kernel/swap.go",
				Old:  "// replaceStore replaces",
				New:  "var done *staging\n\n// replaceStore replaces",
			},
		},
	},
	{
		ID:    "M92",
		Fault: "a restore does not end the clock session, so the session's age is added to the archive's time and keys expire early",
		Known: "synthetic: TTLs in archives",
		Edits: []patch.Edit{{
			File: "kernel/time.go",
			Old:  "	c.session = ClockSession{ArchiveRestores: c.session.ArchiveRestores + 1}\n",
			New:  "",
		}},
	},
}
