package metrics

import "github.com/prometheus/client_golang/prometheus"

// raftStates lists the Raft states, named as in node.Status.
var raftStates = []string{"follower", "candidate", "leader", "shutdown"}

var raftFamilies = []family{
	{
		name: "holdfast_raft_state", help: "Raft state of this member: 1 for the current state, otherwise 0.",
		kind: prometheus.GaugeValue, labels: []string{"state"},
		collect: func(s *scrape, emit emit) {
			for _, state := range raftStates {
				emit(boolValue(s.member.State == state), state)
			}
		},
	},
	{
		name: "holdfast_raft_has_leader", help: "Whether this member has a leader (1) or not (0).", kind: prometheus.GaugeValue,
		collect: func(s *scrape, emit emit) { emit(boolValue(s.member.LeaderID != 0)) },
	},
	{
		name:    "holdfast_ready",
		help:    "Whether this member is ready to serve clients (1) or not (0).",
		kind:    prometheus.GaugeValue,
		collect: func(s *scrape, emit emit) { emit(boolValue(s.member.Ready && s.member.NotReady == nil)) },
	},
	{
		name:    "holdfast_diverged",
		help:    "Whether members' state hashes differ without a majority for any hash (1) or not (0).",
		kind:    prometheus.GaugeValue,
		collect: func(s *scrape, emit emit) { emit(boolValue(s.member.Diverged)) },
	},
	gauge("holdfast_raft_term", "Current Raft term.", func(s *scrape) uint64 { return s.member.Term }),
	gauge("holdfast_raft_commit_index", "Highest log index known to be committed.", func(s *scrape) uint64 {
		return uint64(s.member.Commit)
	}),
	gauge("holdfast_raft_applied_index", "Highest log index applied by this member.", func(s *scrape) uint64 {
		return uint64(s.member.Applied)
	}),
	gauge("holdfast_raft_last_log_index", "Highest log index stored by this member.", func(s *scrape) uint64 {
		return s.member.LastLogIndex
	}),
	gauge("holdfast_raft_snapshot_index", "Log index of the latest snapshot, or 0.", func(s *scrape) uint64 {
		return s.member.SnapshotIndex
	}),
	counter("holdfast_raft_leader_changes_total", "Number of leader changes seen, including the first election.",
		func(s *scrape) uint64 { return s.member.LeaderChanges }),
	{
		name: "holdfast_raft_last_contact_seconds",
		help: "Time since the last contact with the leader. 0 on the leader; absent before the first contact.",
		kind: prometheus.GaugeValue,
		collect: func(s *scrape, emit emit) {
			if s.member.LastContact >= 0 {
				emit(s.member.LastContact.Seconds())
			}
		},
	},
	counter("holdfast_raft_snapshots_taken_total", "Number of Raft snapshots created by this member.",
		func(s *scrape) uint64 { return s.member.SnapshotsTaken }),
	counter("holdfast_raft_snapshots_failed_total", "Number of failed attempts to create a Raft snapshot.",
		func(s *scrape) uint64 { return s.member.SnapshotsFailed }),
	counter("holdfast_raft_snapshots_installed_total", "Number of Raft snapshots installed from a leader.",
		func(s *scrape) uint64 { return s.member.SnapshotsInstalled }),
	counter("holdfast_raft_rebuilds_total", "Number of in-process Raft restarts after installing a snapshot.",
		func(s *scrape) uint64 { return s.member.RaftRestarts }),
}
