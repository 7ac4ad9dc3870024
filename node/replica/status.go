package replica

import (
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport"
)

// Status is what a member knows about itself and its cluster.
type Status struct {
	// ID is this member's, LeaderID the leader's (0: unknown), ClusterID the cluster's.
	ID, LeaderID, ClusterID uint64
	Name                    string
	// State is "leader", "follower", "candidate" or "shutdown".
	State string
	Term  uint64
	// Applied and Commit are log indices.
	Applied, Commit kernel.LogIndex
	// Started is when this member started. LeaderSince is when it first heard of the current leader, zero
	// without one.
	Started, LeaderSince time.Time
	// Ready reports whether this member serves reads and writes.
	Ready bool
	// Diverged reports that members have different states at one log index, and that no majority agrees.
	Diverged bool
}

// Status returns what this member knows about itself and its cluster.
func (r *Replica) Status() Status {
	rf := r.currentRaft()
	_, leader := rf.LeaderWithID()
	s := Status{
		ID: r.cfg.ID, ClusterID: r.cfg.ClusterID, Name: r.cfg.Name, LeaderID: members.MemberID(leader),
		State: strings.ToLower(rf.State().String()), Term: rf.CurrentTerm(),
		Applied: kernel.LogIndex(r.state.appliedIndex.Load()), Commit: kernel.LogIndex(rf.CommitIndex()),
		Started: r.started, Ready: r.checkServing() == nil, Diverged: r.auditor.Diverged(),
	}
	if leader != "" {
		s.LeaderSince = r.leader.lastChange()
	}
	return s
}

// Servers returns the members of the latest configuration, whether or not they vote.
func (r *Replica) Servers() []Server {
	return members.ServersOf(members.Latest(r.currentRaft()))
}

// Voters returns the voters of the latest configuration.
func (r *Replica) Voters() []Server {
	return members.ServersOf(members.Voters(members.Latest(r.currentRaft())))
}

// NeedsProxy reports whether other members should answer the clients of this one: it has not caught
// up, and as far as it knows the others belong to its cluster and agree on its log. Without a
// lineage it cannot tell them from the members of another cluster with the same ID.
func (r *Replica) NeedsProxy() bool {
	return !r.Ready() && r.conflict.Load() == nil && r.Identity().Lineage != [16]byte{}
}

// Identity returns what this member tells other members about its cluster.
func (r *Replica) Identity() transport.ClusterIdentity { return r.cfg.Mux.Identity() }

// RequestTimeout returns the longest time that a request waits for the cluster.
func (r *Replica) RequestTimeout() time.Duration { return r.cfg.RequestTimeout() }

// Members returns the members and the version of the cluster, whether or not this member serves
// clients. Until it has caught up they come from its snapshot and log on disk, since raft does not
// apply the log before there is a leader. Both results are empty on a member that has never heard
// from its cluster.
func (r *Replica) Members() (members []kernel.Member, version string) {
	if r.caughtUp() {
		members, version, _ = r.Cluster()
		return members, version
	}
	p, _ := r.preview.get(r.catchUpTo.Load(), r.cfg.SnapshotBytes)
	return p.Members(), p.ClusterVersion()
}
