package mutant

import "holdfast/sim/patch"

var members = []Mutant{
	{
		ID:    "M34",
		Fault: "a leader makes the next change of members before the last one is committed, also before any entry of its term is",
		Known: "Ongaro on raft-dev in 2015, copycat#23, hydro#3192",
		Hard:  "Two changes of members must meet a change of leaders, and few runs of fourteen seconds have that. Longer ones would help.",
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
				File: "kernel/replica/memberchanges.go",
				Old:  "		current, err := r.committedConfiguration()\n",
				New:  "		current, err := &committedConfiguration{servers: rf.GetConfiguration().Configuration().Servers}, error(nil)\n",
			},
			{
				File: "kernel/replica/memberchanges.go",
				Old:  "		if err := r.changeConfiguration(rf, step, current); err != nil {\n",
				New: `		made := make(chan error, 1)
		go func() { made <- r.changeConfiguration(rf, step, current) }()
		select {
		case err = <-made:
		case <-time.After(alignPause):
		}
		if err != nil {
`,
			},
		},
	},
	{
		ID:    "M35",
		Fault: "a member goes on with the configuration of an entry that it has deleted, because its leader has another one there",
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
		Fault: "a change of members without a known outcome is answered as done",
		Known: "our own, against the answers of the members API",
		Hard: "An operator must ask a leader that is deposed before any other member has the change. Only one run in six changes members. " +
			"With `--faults add-member,remove-member,replace-member,stale-leader` the second seed from 0x26900000 caught it.",
		Edits: []patch.Edit{{
			File: "httpd/member_changes.go",
			Old:  "	case err != nil:\n		sendChangeError(ctx, err)\n	case answer.Err == nil && c.Op == kernel.OpMemberAdd:\n",
			New:  "	case err != nil && !errors.Is(err, replica.ErrUnknown):\n		sendChangeError(ctx, err)\n	case answer.Err == nil && c.Op == kernel.OpMemberAdd:\n",
		}},
	},
	{
		ID:    "M86",
		Fault: "a leader removes a member although the others that answer are no majority then",
		Known: "our own, against the check before a change of members",
		Edits: []patch.Edit{{
			File: "kernel/replica/memberchecks.go",
			Old:  "	return missingQuorum(\"without this member,\", others, len(others), responded)\n",
			New:  "	return \"\"\n",
		}},
	},
	{
		ID:    "M87",
		Fault: "the state machine forgets the ids of removed members, so nobody tells them that they were removed",
		Known: "our own, against members that come back",
		Edits: []patch.Edit{{
			File: "kernel/members.go",
			Old:  "		s.rememberRemoved(c.Member.ID)\n",
			New:  "",
		}},
	},
	{
		ID:    "M88",
		Fault: "a member that was removed ends at once, without answering what it has read",
		Known: "Holdfast itself, until the simulator changed members",
		Hard: "Only a request that arrives in the moment of the removal shows it, and few runs of fourteen seconds remove a member. Longer " +
			"ones would help.",
		Edits: []patch.Edit{{
			File: "httpd/agent/agent.go",
			Old:  "		if errors.Is(err, replica.ErrRemoved) {",
			New:  "		if errors.Is(err, replica.ErrRemoved) && cfg.Logf == nil {",
		}},
	},
}
