package mutant

import "holdfast/sim/patch"

var reads = []Mutant{
	{
		ID:    "M01",
		Fault: "a member that believes to be the leader answers quorum reads without confirming it with the others",
		Known: "etcd 0.4.1 and Consul 2014 (aphyr.com/posts/316, hashicorp/consul#54)",
		Edits: []patch.Edit{{
			File: "kernel/replica/readindexer.go",
			Old:  "	round.setQuorum(rf.GetConfiguration().Configuration(), ri.self)\n",
			New:  "	round.setQuorum(rf.GetConfiguration().Configuration(), ri.self)\n	round.quorum = 0\n",
		}},
	},
	{
		ID:    "M41",
		Fault: "quorum reads are confirmed by raft's VerifyLeader, which counts answers to heartbeats sent before the read",
		Known: "hashicorp/raft v1.8.0, raft.go, verifyLeader; a stale read was reproduced with it",
		Hard: "This needs a follower's answer that was on its way when the read arrived, and a leader that does not notice " +
			"that it was deposed until it gets that answer. There must also be no read before the first write of the new " +
			"leader, because a waiting read delays all others. The fault stale-leader, forms 6 and 7, causes this, but a " +
			"client must read the written key through the deposed leader at that moment. More seeds would help.",
		Edits: []patch.Edit{{
			File: "kernel/replica/readindexer.go",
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
		Fault: "a follower answers a write that it forwarded before it has applied it itself",
		Known: "our own, against reading one's own writes through one member",
		Edits: []patch.Edit{{
			File: "kernel/replica/forwarder.go",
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
		Fault: "a new leader answers quorum reads before an entry of its own term is committed, so it may not know the last commits",
		Known: "our own; Raft dissertation, section 6.4, first step",
		Edits: []patch.Edit{{
			File: "kernel/replica/readindexer.go",
			Old:  "	if rf.State() != raft.Leader || ri.lastCommandTerm() != round.term {\n",
			New:  "	if rf.State() != raft.Leader {\n",
		}},
	},
	{
		ID:    "M56",
		Fault: "a leader refuses conditional writes by its local view alone, so a deposed one uses an old state",
		Known: "our own, against refusals without an entry",
		Edits: []patch.Edit{{
			File: "kernel/replica/conditions.go",
			Old: `	if index, ok := b.soleVoterIndex(); ok && b.state.appliedIndex.Load() >= uint64(index) {
		b.refuse(list, index)
		return
	}
`,
			New: `	if b.isLeading() {
		b.refuse(list, 0)
		return
	}
`,
		}},
	},
	{
		ID:    "M59",
		Fault: "a restarted member serves local reads as soon as it has applied any entry of the leader's term, even an old one",
		Known: "our own, against local reads that go back",
		Hard: "A client must read from a member in the moments after its restart, and must have seen something newer before. Runs with " +
			"more restarts would help.",
		Edits: []patch.Edit{{
			File: "kernel/replica/read.go",
			Old:  "id == \"\" || !r.caughtUp() {\n",
			New:  "id == \"\" {\n",
		}, { // the linearizable read at the start would hide the fault
			File: "kernel/replica/replica.go",
			Old:  "r.proxied.count.Store(1)",
			New:  "r.proxied.count.Store(0)",
		}},
	},
	{
		ID:    "M63",
		Fault: "a quorum read joins a confirmation round in progress, whose read index may be older than the read",
		Known: "our own; etcd#20418 reused a read index",
		Hard: "The answer is old only if a write is committed and answered within the round, and the follower that reads " +
			"has not applied it when the round ends. Both take about as long as a round, and a leader has always applied it.",
		Edits: []patch.Edit{{
			File: "kernel/replica/readindexer.go",
			Old:  "	round := ri.next\n	if round == nil {\n		round = &readRound",
			New:  "	round := ri.next\n	if round == nil {\n		round = ri.running\n	}\n	if round == nil {\n		round = &readRound",
		}},
	},
}
