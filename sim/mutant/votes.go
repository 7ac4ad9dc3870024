package mutant

import (
	"holdfast/sim/patch"
)

var votes = []Mutant{
	{
		ID:    "M05",
		Fault: "the rename of the file that holds the term and vote is not synced, so a vote is acknowledged before it is durable",
		Known: "seaweedfs/raft#9, ClickHouse#111454",
		Edits: []patch.Edit{{
			File: "wal/stable.go",
			Old: `	if err := durable.ReplaceFile(s.path, rec.encode()); err != nil {
		return fmt.Errorf("write stable record: %w", err)
	}
`,
			// Sync the first records. A member with none fails to start, which would mask the bug.
			New: `	err := durable.WriteFile(s.path+durable.TempSuffix, rec.encode())
	if err == nil {
		err = durable.Rename(s.path+durable.TempSuffix, s.path)
	}
	if err == nil && rec.number <= 2 {
		err = durable.SyncDir(filepath.Dir(s.path))
	}
	if err != nil {
		return fmt.Errorf("write stable record: %w", err)
	}
`,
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
			Old: `	if err := s.put(maps.Clone(s.values)); err != nil {
`,
			New: `	kept := maps.Clone(s.values)
	delete(kept, keyLastVoteTerm)
	delete(kept, keyLastVoteCand)
	if err := s.put(kept); err != nil {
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
}
