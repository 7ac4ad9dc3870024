package replica

import (
	"context"
	"errors"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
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
	// Ready reports whether this member accepts requests, as [Replica.Ready] does.
	Ready bool
	// DiskOverdue reports whether this member is waiting for a disk that does not respond.
	DiskOverdue bool
	// Diverged reports whether members have different states at the same log index, with no majority.
	Diverged bool
}

// Status returns the member's role, leader and log position.
func (r *Replica) Status() Status {
	rf := r.currentRaft()
	_, leader := rf.LeaderWithID()
	s := Status{
		ID:          r.cfg.ID,
		ClusterID:   r.cfg.ClusterID,
		Name:        r.cfg.Name,
		LeaderID:    members.MemberID(leader),
		State:       strings.ToLower(rf.State().String()),
		Term:        rf.CurrentTerm(),
		Applied:     kernel.LogIndex(r.state.appliedIndex.Load()),
		Commit:      kernel.LogIndex(max(rf.CommitIndex(), r.appliedIndex())), // raft starts at 0
		Started:     r.started,
		Ready:       r.gate.checkServing() == nil,
		DiskOverdue: r.timing.Overdue(),
		Diverged:    r.auditor.Diverged(),
	}
	if r.timing.Withdrawn() {
		s.State = "follower" // raft cannot step down until the disk responds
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
func (r *Replica) Servers() []members.Peer {
	return members.PeersOf(members.Latest(r.currentRaft()))
}

// Voters returns the voters of the latest configuration.
func (r *Replica) Voters() []members.Peer {
	return members.PeersOf(members.Voters(members.Latest(r.currentRaft())))
}

// Identity returns the cluster identity that this member presents to its peers.
func (r *Replica) Identity() transport.ClusterIdentity { return r.cfg.Mux.Identity() }

// RequestTimeout returns the maximum time that a request waits for the cluster.
func (r *Replica) RequestTimeout() time.Duration { return r.Assessment().Timeouts.Request }

// Latency returns the duration of the slowest kind of step on this member or its peers: a disk write, a round trip, or
// a wait for the CPU.
func (r *Replica) Latency() time.Duration { return r.Assessment().Latency }

// Members returns the member table and the cluster version, even if this member is not ready. Until it has caught up
// they are read from the snapshot and log on disk, because the last entries are not applied without a leader. Both
// results are empty if the member has never received data from its cluster.
func (r *Replica) Members() (members []kernel.Member, version string) {
	if r.gate.caughtUp() {
		members, version, _ = r.Cluster()
		return members, version
	}
	preview, _ := r.preview.get(r.gate.catchUpTo.Load())
	return preview.Members(), preview.ClusterVersion()
}

// Ready reports whether this member serves client requests locally.
func (r *Replica) Ready() bool { return r.gate.isOpen() || r.gate.checkServing() == nil }

// CatchingUp reports whether this member does not serve clients yet, but may do so later. It returns false for a member
// that is leaving, removed or stopped.
func (r *Replica) CatchingUp() bool {
	return !r.gate.isOpen() && !r.gate.retired.Load() && errors.Is(r.gate.checkServing(), ErrNotReady)
}

// StopServing rejects further client requests, because this member is about to leave the cluster. Requests in
// progress are completed.
func (r *Replica) StopServing() {
	r.gate.retired.Store(true)
	r.gate.serving.Store(false)
	r.gate.noteProgress()
}

// WaitReady waits until this member is ready, and reports whether it is. It gives up when ctx is done, or when the
// member is leaving, removed or stopped.
func (r *Replica) WaitReady(ctx context.Context) bool {
	for {
		changed := r.gate.nextChange()
		err := r.gate.checkServing()
		if !errors.Is(err, ErrNotReady) {
			return err == nil
		}
		if r.gate.retired.Load() || ctx.Err() != nil {
			return false
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-r.state.removed:
		case <-r.state.stop:
		}
	}
}

// SnapshotBytes estimates the size that a snapshot would have now.
func (r *Replica) SnapshotBytes() uint64 { return r.state.snapshotSize() }

// Disk returns the reserve of disk space for this member's log.
func (r *Replica) Disk() *DiskReserve { return r.disk }

// serveClusterInfo responds to QueryClusterInfo with the member table, and with how up to date that table is. The
// freshness is Behind unless this member can show that it is up to date or empty.
func (r *Replica) serveClusterInfo(_ context.Context, _ peer.Caller, req clusterInfoRequest) (ClusterInfo, error) {
	if req.From != "" && len(r.raft.servers()) == 1 {
		r.cfg.OnOtherCluster(req.From)
	}
	info := ClusterInfo{
		Member:     r.cfg.ID,
		Datacenter: r.cfg.Datacenter,
		ClusterID:  r.cfg.ClusterID,
		Lineage:    r.Identity().Lineage,
		Freshness:  Behind,
		Advertised: r.cfg.Advertised(),
		Process:    r.cfg.links.Process(),
	}

	rf := r.currentRaft()
	_, leader := rf.LeaderWithID()
	inCurrentTerm := leader != "" && r.gate.caughtUp() && r.state.lastCommandTerm.Load() == rf.CurrentTerm()
	switch {
	case inCurrentTerm && r.appliedAll():
		info.Freshness = UpToDate
	case r.stores.hasOnlyInitialState():
		info.Freshness = Empty
	}
	view := r.state.view()
	info.Members = view.Members
	info.Recoveries = view.Recoveries
	return info, nil
}

// appliedAll waits until this member has applied everything committed before the call, and reports whether it did so
// within an election timeout. Without this wait, a lagging follower could give a removed member's ID to a new member at
// the same address.
func (r *Replica) appliedAll() bool {
	ctx, cancel := context.WithTimeout(r.ctx, r.timing.ElectionTimeout())
	defer cancel()
	index, err := r.readIndex(ctx)
	return err == nil && r.state.waitApplied(ctx, index) == nil
}

// SupportedFeatureLevel returns the highest feature level that the builds of all members support, or 0 if a member does
// not respond within an election timeout.
func (r *Replica) SupportedFeatureLevel(ctx context.Context) int {
	ctx, cancel := latency.WithTimeout(ctx, r.timing.ElectionTimeout())
	defer cancel()
	level := kernel.BuildFeatureLevel
	others := members.Addrs(r.Servers(), r.cfg.ID)
	for reply := range peer.Gather(ctx, others, r.cfg.peers().Handshake) {
		if reply.Err != nil {
			return 0
		}
		level = min(level, int(reply.Value.FeatureLevel))
	}
	return level
}
