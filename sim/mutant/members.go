package mutant

import "holdfast/sim/patch"

var members = []Mutant{
	{
		ID:    "M34",
		Fault: "a leader starts a membership change before the previous change, or any entry of its own term, is committed",
		Known: "Ongaro on raft-dev in 2015, copycat#23, hydro#3192",
		Hard:  "Two membership changes must coincide with a leader change, which is rare in a 14-second run. Longer runs would help.",
		Edits: []patch.Edit{
			{
				Module: moduleRaft, File: "raft.go",
				Old: `	if r.configurations.latestIndex == r.configurations.committedIndex &&
		r.getCommitIndex() >= r.leaderState.commitment.startIndex {
		return r.configurationChangeCh
	}
	return nil
`,
				New: "	return r.configurationChangeCh\n",
			},
			{
				File: "node/members/reconciler.go",
				Old:  "\n		current, err := r.roster.Committed()\n		if err != nil {\n",
				New:  "\n		current, err := &Configuration{Servers: Latest(rf)}, error(nil)\n		if err != nil {\n",
			},
			{
				File: "node/members/reconciler.go",
				Old:  "		if err := r.changeConfiguration(rf, step, current); err != nil {\n",
				New: `		made := make(chan error, 1)
		go func() { made <- r.changeConfiguration(rf, step, current) }()
		select {
		case err = <-made:
		case <-time.After(pollInterval):
		}
		if err != nil {
`,
			},
		},
	},
	{
		ID:    "M35",
		Fault: "a member keeps using the configuration from an entry that it truncated because of a conflict with the leader's log",
		Known: "camunda/camunda#57393, scylladb/scylladb#30936, canonical/raft#323",
		Edits: []patch.Edit{{
			Module: moduleRaft, File: "raft.go",
			Old: `				if entry.Index <= r.configurations.latestIndex {
					r.setLatestConfiguration(r.configurations.committed, r.configurations.committedIndex)
				}
`,
			New: "",
		}},
	},
	{
		ID:    "M85",
		Fault: "a membership change with an unknown outcome is reported as successful",
		Known: "synthetic: responses of the members API",
		Edits: []patch.Edit{{
			File: "node/member.go",
			Old:  "	if err == nil && result.Err != nil {",
			New:  "	if errors.Is(err, ErrUnknown) {\n		return nil\n	}\n	if err == nil && result.Err != nil {",
		}},
	},
	{
		ID:    "M86",
		Fault: "a leader removes a member even if the remaining reachable members do not form a majority",
		Known: "synthetic: the quorum check before a membership change",
		Edits: []patch.Edit{{
			File: "node/members/quorum.go",
			Old:  "	return missingQuorum(\"without this member,\", others, len(others), responded)\n",
			New:  "	return \"\"\n",
		}},
	},
	{
		ID:    "M87",
		Fault: "the state machine does not record the IDs of removed members, so they are never notified of their removal",
		Known: "synthetic: removed members that return",
		Edits: []patch.Edit{{
			File: "kernel/members.go",
			Old:  "	t.removed = append(slices.Clip(t.removed[max(0, len(t.removed)+1-MaxRemovedMembers):]), id)\n",
			New:  "",
		}},
	},
	{
		ID:    "M88",
		Fault: "a removed member exits immediately, without responding to requests that it has already read",
		Known: "Holdfast, until the simulator tested membership changes",
		Hard: "A request must arrive at the moment of the removal, and few 14-second runs remove a member. Longer runs would " +
			"help.",
		Edits: []patch.Edit{{
			File: "node/node.go",
			Old:  "n.cfg.Fatal == nil || errors.Is(err, replica.ErrRemoved)",
			New:  "n.cfg.Fatal == nil",
		}},
	},
	{
		ID:    "M120",
		Fault: "a leader accepts a membership change although only half of the resulting voters are reachable",
		Known: "synthetic: an off-by-one error in the quorum check",
		Edits: []patch.Edit{{
			File: "node/members/quorum.go",
			Old:  "responding <= size/2 {",
			New:  "responding < size/2 {",
		}},
	},
	{
		ID:    "M121",
		Fault: "a learner is promoted before it has published its client URLs",
		Known: "synthetic: promotion of new members",
		Edits: []patch.Edit{{
			File: "node/members/plan.go",
			Old:  "len(table[i].ClientURLs) > 0 && caughtUp(&s):",
			New:  "caughtUp(&s):",
		}},
	},
	{
		ID:    "M122",
		Fault: "a membership change with an unknown outcome is reported as not applied",
		Known: "synthetic: responses of the members API",
		Edits: []patch.Edit{{
			File: "httpd/etcdv2/errors.go",
			Old:  "sendMessage(ctx, fasthttp.StatusInternalServerError, node.ErrUnknown.Error())",
			New:  "sendMessage(ctx, fasthttp.StatusServiceUnavailable, node.ErrNoLeader.Error())",
		}},
	},
}
