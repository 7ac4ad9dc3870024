package mutant

import "holdfast/sim/patch"

var reads = []Mutant{
	{
		ID:    "M01",
		Fault: "a leader serves quorum reads without confirming its leadership with the other members",
		Known: "etcd 0.4.1 and Consul 2014 (aphyr.com/posts/316, hashicorp/consul#54)",
		Edits: []patch.Edit{{
			File: "node/replica/readindexer.go",
			Old:  "	round.setQuorum(rf.GetConfiguration().Configuration(), ri.self)\n",
			New:  "	round.setQuorum(rf.GetConfiguration().Configuration(), ri.self)\n	round.quorum = 0\n",
		}},
	},
	{
		ID:    "M41",
		Fault: "quorum reads are confirmed with raft's VerifyLeader, which counts responses to heartbeats sent before the read",
		Known: "hashicorp/raft v1.8.0, raft.go, verifyLeader; a stale read was reproduced with it",
		Hard: "A follower's response must be in flight when the read arrives, and the leader must not detect that it was " +
			"deposed before it receives that response. No read may arrive before the new leader's first write, because a " +
			"pending read delays all others. Variants 6 and 7 of the stale-leader fault create these conditions, but a " +
			"client must also read the written key through the deposed leader at that moment. More seeds would help.",
		Edits: []patch.Edit{{
			File: "node/replica/readindexer.go",
			Old: `		ri.raft().VerifyLeader()
		if err := ri.awaitQuorum(round); err != nil {
			if errors.Is(err, ErrNoLeader) {
				ri.notifyReached(ProbeReadAcrossElection)
			}
			return err
		}
`,
			New: `		if rf := ri.raft().(*raftInstance); rf.await(rf.VerifyLeader()) != nil {
			ri.notifyReached(ProbeReadAcrossElection)
			return errors.Join(ErrNoLeader)
		}
`,
		}},
	},
	{
		ID:    "M50",
		Fault: "a follower responds to a forwarded write before applying it locally",
		Known: "synthetic: read-your-writes consistency on one member",
		Edits: []patch.Edit{{
			File: "node/replica/forwarder.go",
			Old: `	if err := f.state.waitApplied(ctx, result.LogIndex); err != nil && !errors.Is(err, ErrRemoved) {
		// The command is committed, but this member has not applied it in time.
		return ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, err)
	}
`,
			New: "",
		}},
	},
	{
		ID:    "M55",
		Fault: "a new leader serves quorum reads before committing an entry of its own term, so it may miss the latest commits",
		Known: "synthetic; Raft dissertation, section 6.4, step 1",
		Edits: []patch.Edit{{
			File: "node/replica/readindexer.go",
			Old:  "	if rf.State() != raft.Leader || ri.lastCommandTerm() != round.term {\n",
			New:  "	if rf.State() != raft.Leader {\n",
		}},
	},
	{
		ID:    "M56",
		Fault: "a leader rejects conditional writes based only on its local state, which is stale if it has been deposed",
		Known: "synthetic: rejections that bypass the log",
		Edits: []patch.Edit{{
			File: "node/replica/conditions.go",
			Old: `	if index, ok := b.soleVoterIndex(); ok && b.state.appliedIndex.Load() >= uint64(index) {
		b.reject(list, index)
		return
	}
`,
			New: `	if b.isLeading() {
		b.reject(list, 0)
		return
	}
`,
		}},
	},
	{
		ID:    "M59",
		Fault: "a restarted member serves local reads as soon as it has applied any entry of the leader's term, however old",
		Known: "synthetic: monotonic local reads",
		Hard: "A client that has already seen newer data must read from a member right after that member restarts. Runs with " +
			"more restarts would help.",
		Edits: []patch.Edit{{
			File: "node/replica/serving.go",
			Old:  "id == \"\" || !g.caughtUp() {\n",
			New:  "id == \"\" {\n",
		}, { // the linearizable read at startup would mask the bug
			File: "node/replica/serving.go",
			Old:  "g.proxied.count.Store(1)",
			New:  "g.proxied.count.Store(0)",
		}},
	},
	{
		ID:    "M63",
		Fault: "a quorum read joins a confirmation round in progress, whose read index may be older than the read",
		Known: "synthetic; etcd#20418 reused a read index",
		Hard: "The response is stale only if a write is committed and acknowledged during the round, and the follower " +
			"serving the read has not applied it by the end of the round. Each step takes about as long as a round, and a " +
			"leader has always applied the write.",
		Edits: []patch.Edit{{
			File: "node/replica/readindexer.go",
			Old:  "	round := ri.next\n	if round == nil {\n		round = &readRound",
			New:  "	round := ri.next\n	if round == nil {\n		round = ri.running\n	}\n	if round == nil {\n		round = &readRound",
		}},
	},
}
