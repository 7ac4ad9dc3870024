package mutant

import (
	"holdfast/sim/patch"
)

var votes = []Mutant{
	{
		ID:    "M05",
		Fault: "the term and vote are not synced, so a vote is acknowledged before it is durable",
		Known: "seaweedfs/raft#9, ClickHouse#111454",
		Edits: []patch.Edit{{
			File: "wal/stable.go",
			Old:  "	if err := durable.WriteFile(filepath.Join(s.dir, stableFiles[s.unsynced]), data); err != nil {\n",
			New:  "	if err := writeWithoutSync(filepath.Join(s.dir, stableFiles[s.unsynced]), data); err != nil {\n",
		}},
	},
	{
		ID:    "M06",
		Fault: "a vote's term is persisted before its candidate, so a crash in between pairs the new term with an old candidate",
		Known: "hashicorp/raft#661",
		Edits: []patch.Edit{{
			File: "wal/stable.go",
			Old: `	if name == keyLastVoteTerm {
		s.pendingVoteTerm = append([]byte{}, val...)
		return nil
	}
`,
			New: "",
		}},
	},
	{
		ID:    "M07",
		Fault: "the vote is lost at startup, when the term and vote record is rewritten",
		Known: "RedisLabs/raft 46a6ad0, where rewriting the log lost the term and vote",
		Edits: []patch.Edit{{
			File: "wal/stable.go",
			Old: `	s.values = rec.values
`,
			New: `	delete(rec.values, keyLastVoteTerm)
	delete(rec.values, keyLastVoteCand)
	s.values = rec.values
`,
		}},
	},
	{
		ID:    "M08",
		Fault: "heartbeats are handled outside raft's main loop, which may then continue as leader in another leader's term",
		Known: "hashicorp/raft#695, NuRaft#293",
		Edits: []patch.Edit{
			{
				File: "transport/raftrpc/instance_transport.go",
				Old:  "SetHeartbeatHandler(handler func(raft.RPC)) {}\n",
				New:  "SetHeartbeatHandler(handler func(raft.RPC)) { fastPath.Store(&handler) }\n\nvar fastPath atomic.Pointer[func(raft.RPC)]\n",
			},
			{
				File: "transport/raftrpc/instance_transport.go",
				Old:  "	\"io\"\n",
				New:  "	\"io\"\n	\"sync/atomic\"\n",
			},
			{
				File: "transport/raftrpc/server.go",
				Old:  "	resp, err := it.dispatch(raft.RPC{Command: rpc.command}, rpc.to.timeout)\n",
				New: `	if fast := fastPath.Load(); fast != nil && rpc.class == ClassHeartbeat {
		answered := make(chan raft.RPCResponse, 1)
		(*fast)(raft.RPC{Command: rpc.command, RespChan: answered})
		select {
		case r := <-answered:
			return t.respond(rc, f, r.Response, r.Error)
		case <-it.ctx.Done():
			return t.respondError(rc, f, ErrNoRaft)
		}
	}
	resp, err := it.dispatch(raft.RPC{Command: rpc.command}, rpc.to.timeout)
`,
			},
		},
	},
	{
		ID:    "M39",
		Fault: "a follower rejects a pre-vote request from its current leader",
		Known: "hashicorp/raft#606, PR#605",
		Hard: "The follower drops its leader after at most one election timeout, so elections take longer but no guarantee " +
			"is violated. A bound on the time without a leader would help.",
		Edits: []patch.Edit{{
			Module: moduleRaft, File: "raft.go",
			Old: `leaderAddr != "" && leaderAddr != candidate {
		r.logger.Warn("rejecting pre-vote request since we have a leader",
`,
			New: `leaderAddr != "" {
		r.logger.Warn("rejecting pre-vote request since we have a leader",
`,
		}},
	},
	{
		ID:    "M170",
		Fault: "a member that was added as a learner becomes a voter without being promoted",
		Known: "Holdfast, until it was tested with standby members",
		Edits: []patch.Edit{{
			File: "kernel/members.go",
			Old:  "	if a.Member.Learner {\n		return opAddLearner\n	}\n",
			New:  "",
		}},
	},
	{
		ID:    "M169",
		Fault: "timeouts do not grow with the latency, so members on slow disks or a slow network never elect a leader",
		Known: "Holdfast, until some runs stayed slow through the quiet period",
		Edits: []patch.Edit{{
			File: "transport/latency/estimator.go",
			Old:  "	return second\n",
			New:  "	return 0 * second\n",
		}},
	},
}
