package replica

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"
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
		ID: r.cfg.ID, ClusterID: r.cfg.ClusterID, Name: r.cfg.Name, LeaderID: memberID(leader),
		State: strings.ToLower(rf.State().String()), Term: rf.CurrentTerm(),
		Applied: kernel.LogIndex(r.state.appliedIndex.Load()), Commit: kernel.LogIndex(rf.CommitIndex()),
		Started: r.started, Ready: r.checkServing() == nil, Diverged: r.diverged.Load() != nil,
	}
	if leader != "" {
		s.LeaderSince = r.leaderInfo.lastChange()
	}
	return s
}

// Servers returns the members of the latest configuration, whether or not they vote.
func (r *Replica) Servers() []Server {
	return serversOf(r.currentRaft().GetConfiguration().Configuration().Servers)
}

// Voters returns the voters of the latest configuration.
func (r *Replica) Voters() []Server {
	return serversOf(votersOf(r.currentRaft().GetConfiguration().Configuration()))
}

func votersOf(c raft.Configuration) []raft.Server {
	return slices.DeleteFunc(slices.Clone(c.Servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

func serversOf(servers []raft.Server) []Server {
	var list []Server
	for _, s := range servers {
		list = append(list, Server{ID: memberID(s.ID), Addr: string(raftrpc.HostPort(s.Address))})
	}
	return list
}

// Cluster returns what this member has applied of the cluster's own state, whether or not it serves
// clients.
func (r *Replica) Cluster() (members []kernel.Member, version string, settings kernel.Settings) {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	k := r.state.kernel
	return k.Members(), k.ClusterVersion(), k.Settings()
}

// Applied returns what this member has applied, whether or not it serves clients. After a start it may be
// older than what the member has served before.
func (r *Replica) Applied() *kernel.View { return r.state.view() }

// Usage returns the size and the quota of the applied state. Unlike Applied, it does not make later writes copy pages.
func (r *Replica) Usage() kernel.Usage {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.kernel.Usage()
}
