package replica

import (
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport"
)

// Status describes a member and its view of the cluster.
type Status struct {
	// ID, LeaderID and ClusterID identify this member, the leader (0 if unknown) and the cluster.
	ID, LeaderID, ClusterID uint64
	Name                    string
	// State is "leader", "follower", "candidate" or "shutdown".
	State string
	Term  uint64
	// Applied and Commit are the indices of the last applied and last committed log entries.
	Applied, Commit kernel.LogIndex
	// Started is when this member started. LeaderSince is when it first observed the current leader, or zero if there
	// is no leader.
	Started, LeaderSince time.Time
	// Ready reports whether this member serves reads and writes.
	Ready bool
	// Stalled reports whether this member is waiting for a disk that does not respond.
	Stalled bool
	// Diverged reports whether members have different states at the same log index, with no majority.
	Diverged bool
}

// Status returns the member's role, leader and log position.
func (r *Replica) Status() Status {
	rf := r.currentRaft()
	_, leader := rf.LeaderWithID()
	s := Status{
		ID: r.cfg.ID, ClusterID: r.cfg.ClusterID, Name: r.cfg.Name, LeaderID: members.MemberID(leader),
		State: strings.ToLower(rf.State().String()), Term: rf.CurrentTerm(),
		Applied: kernel.LogIndex(r.state.appliedIndex.Load()), Commit: kernel.LogIndex(rf.CommitIndex()),
		Started: r.started, Ready: r.checkServing() == nil, Diverged: r.auditor.Diverged(),
	}
	if r.timing.Stalled() {
		s.State = "follower" // raft cannot step down until the disk responds
		s.Ready = false
		s.Stalled = true
	}
	if leader != "" {
		s.LeaderSince = r.leader.lastChange()
	}
	return s
}

// Leader returns the ID of the leader, or 0 if it is unknown, and the current term. It is cheaper than Status.
func (r *Replica) Leader() (id, term uint64) {
	rf := r.currentRaft()
	_, leader := rf.LeaderWithID()
	return members.MemberID(leader), rf.CurrentTerm()
}

// Servers returns the voters and learners in the latest configuration.
func (r *Replica) Servers() []Server {
	return members.ServersOf(members.Latest(r.currentRaft()))
}

// Voters returns the voters of the latest configuration.
func (r *Replica) Voters() []Server {
	return members.ServersOf(members.Voters(members.Latest(r.currentRaft())))
}

// Identity returns the cluster identity that this member presents to its peers.
func (r *Replica) Identity() transport.ClusterIdentity { return r.cfg.Mux.Identity() }

// RequestTimeout returns the maximum time that a request waits for the cluster.
func (r *Replica) RequestTimeout() time.Duration { return r.timing.requestTimeout() }

// Members returns the member table and the cluster version, even if this member is not ready. Until it has caught up
// they are read from the snapshot and log on disk, because raft applies nothing without a leader. Both results are
// empty if the member has never received data from its cluster.
func (r *Replica) Members() (members []kernel.Member, version string) {
	if r.caughtUp() {
		members, version, _ = r.Cluster()
		return members, version
	}
	p, _ := r.preview.get(r.catchUpTo.Load(), r.cfg.SnapshotBytes)
	return p.Members(), p.ClusterVersion()
}
