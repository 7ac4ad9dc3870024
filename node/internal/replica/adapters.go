package replica

import (
	"context"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/health"
	"holdfast/node/internal/members"
	"holdfast/node/internal/request"
	"holdfast/node/internal/timing"
	"holdfast/transport/link"
	"holdfast/transport/peer"

	"github.com/hashicorp/raft"
)

// The types in this file implement the interfaces through which other packages call back into the replica. They keep
// these methods out of the API of [Replica].

// rosterSource implements [members.Source].
type rosterSource struct{ r *Replica }

func (s rosterSource) Raft() members.Raft             { return s.r.currentRaft() }
func (s rosterSource) Applied() *kernel.View          { return s.r.state.view() }
func (s rosterSource) LastCommandTerm() uint64        { return s.r.state.lastCommandTerm.Load() }
func (s rosterSource) ElectionTimeout() time.Duration { return s.r.timing.ElectionTimeout() }
func (s rosterSource) PeerClient() peer.Client        { return s.r.cfg.peers() }

func (s rosterSource) TransferTo(successor raft.Server) error { return s.r.transferTo(successor) }

func (s rosterSource) Table() (table []kernel.Member, setUp bool) {
	table, version, _ := s.r.Cluster()
	return table, version != ""
}

func (s rosterSource) Committed() (*members.Configuration, error) {
	return s.r.stores.committedConfiguration()
}

// healthSource implements [health.LocalMember].
type healthSource struct{ r *Replica }

func (s healthSource) Ready() bool                  { return s.r.gate.checkServing() == nil }
func (s healthSource) Assess() *timing.Assessment   { return s.r.Assess() }
func (s healthSource) Conflict() (time.Time, error) { return s.r.gate.currentConflict() }
func (s healthSource) LeaderChanged() time.Time     { return s.r.leader.lastChange() }

func (s healthSource) LinkProblem(member members.Peer) error {
	return s.r.cfg.links.Problem(s.r.handover.locate(member))
}

func (s healthSource) ClockSkew(member *health.Member) string {
	if clock := s.r.clocks.of(member.ID); clock.skewed {
		return clock.describe(member.Label(), s.r.cfg.Name)
	}
	return ""
}

func (s healthSource) Warnings() []string {
	list := s.r.Assess().Warnings()
	if s.r.earlyCompactions.recent() {
		list = append(list, health.EarlyCompactionWarning(s.r.Applied()))
	}
	if s.r.cfg.Warnings != nil {
		list = append(list, s.r.cfg.Warnings()...)
	}
	return list
}

// Backup implements health.LocalMember.
func (s healthSource) Backup() *health.Backup {
	if s.r.cfg.Backup == nil {
		return nil
	}
	return s.r.cfg.Backup()
}

// Certificate implements health.LocalMember.
func (s healthSource) Certificate() health.Certificate {
	if s.r.cfg.Certificate == nil {
		return health.Certificate{}
	}
	return s.r.cfg.Certificate()
}

// declaringMember implements [declared.Member].
type declaringMember struct{ *Replica }

func (m declaringMember) Leader() (string, bool)         { return m.leader.addr() }
func (m declaringMember) OtherVoters() []string          { return members.Addrs(m.Voters(), m.cfg.ID) }
func (m declaringMember) PeerClient() peer.Client        { return m.cfg.peers() }
func (m declaringMember) ElectionTimeout() time.Duration { return m.timing.ElectionTimeout() }

func (m declaringMember) Access() (_ *access.Access, isNew bool) {
	view := m.Applied()
	return view.Access, view.ClusterVersion == ""
}

func (m declaringMember) Replace(ctx context.Context, command *kernel.ReplaceAccess) error {
	result, err := m.Propose(ctx, Internal(), command)
	if err == nil && result.Err != nil {
		return result.Err
	}
	return err
}

// forwardFollower implements [forward.Follower].
type forwardFollower struct{ r *Replica }

func (f forwardFollower) LeaderAddr() (string, bool)        { return f.r.leader.addr() }
func (f forwardFollower) NextLeaderChange() <-chan struct{} { return f.r.leader.nextChange() }
func (f forwardFollower) AppliedIndex() uint64              { return f.r.state.appliedIndex.Load() }
func (f forwardFollower) Term() uint64                      { return f.r.raft.confirmedTerm() }
func (f forwardFollower) ElectionTimeout() time.Duration    { return f.r.timing.ElectionTimeout() }

// forwardLeader implements [forward.Leader].
type forwardLeader struct{ r *Replica }

func (l forwardLeader) LastCommandTerm() uint64       { return l.r.state.lastCommandTerm.Load() }
func (l forwardLeader) RequestTimeout() time.Duration { return l.r.RequestTimeout() }

func (l forwardLeader) Submit(id request.ID, command []byte, done func(request.Receipt, error)) error {
	return l.r.submit(proposal{id: id, command: command, done: done})
}

func (l forwardLeader) ReadIndex(ctx context.Context, from *link.Link, term uint64) (kernel.LogIndex, error) {
	if index, ok := l.r.readIndexer.forwardedIndex(from, term); ok {
		return index, nil
	}
	return l.r.readIndexer.readIndex(ctx)
}

// guardedMember implements [guard.IdentityStore] and [guard.Log].
type guardedMember struct{ r *Replica }

func (m guardedMember) SaveLineage(l kernel.Lineage) error { return m.r.cfg.SaveLineage(l) }
func (m guardedMember) SaveHadLog(ids []uint64) error      { return m.r.cfg.SaveHadLog(ids) }

// LastCommitted returns the position of the last entry that is known to be committed here. If the log cannot be
// read, it falls back to the end of the applied snapshot, which is always committed.
func (m guardedMember) LastCommitted() members.LogPosition {
	var snapshot members.LogPosition
	snapshot.Index, snapshot.Term = m.r.stores.appliedSnapshotEnd()

	storedCommit, err := m.r.stores.log.GetCommitIndex()
	index := max(storedCommit, m.r.raft.commitIndex())
	if err != nil || index <= snapshot.Index {
		return snapshot
	}

	var entry raft.Log
	if err := m.r.stores.log.GetLog(index, &entry); err != nil {
		return snapshot
	}
	return members.LogPosition{Index: index, Term: entry.Term}
}
