package node

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"holdfast/kernel"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
)

// Errors returned by membership changes.
var (
	ErrNoMember        = errors.New("no such member")
	ErrRemoved         = errors.New("the member was permanently removed")
	ErrNotStarted      = errors.New("the member has not started yet")
	ErrLagging         = errors.New("the member has not caught up with the leader yet")
	ErrTooManyLearners = errors.New("the cluster has as many learners as --max-learners allows")
	ErrNotLearner      = errors.New("the member was not added as a learner, or was already promoted")
)

// Members returns the member table, sorted by ID, and the cluster's API version. Until this member has caught up, both
// are read from its snapshot and log. The result must not be modified.
func (m *Member) Members() (members []kernel.Member, version string) { return m.replica.Members() }

// Servers returns all members in the latest Raft configuration, and the voters among them.
func (m *Member) Servers() (all, voters []Peer) { return m.replica.Servers(), m.replica.Voters() }

// IsVoter reports whether this member is a voter.
func (m *Member) IsVoter() bool { return m.replica.Roster().IsVoter() }

// IsLearner reports whether this member was added as a learner and has not been promoted. Until it has received the
// member table, it reports whether this member cannot vote.
func (m *Member) IsLearner() bool {
	members, _ := m.Members()
	for _, listed := range members {
		if listed.ID == m.ID() {
			return listed.Learner
		}
	}
	return !m.IsVoter()
}

// Replication is a member's view of the Raft configuration and of each server's progress.
type Replication = replica.Replication

// Replication returns the leader's view of replication or, if stale is set, this member's. Any error wraps ErrNoLeader.
func (m *Member) Replication(ctx context.Context, stale bool) (Replication, error) {
	if stale {
		return m.replica.Replication(), nil
	}
	return m.replica.LeaderReplication(ctx)
}

// StepDown prepares a leader for [Node.Close], so that the clients of the other members do not notice its exit. It
// takes at most a few election timeouts, and does nothing on a follower. The node can be closed even after an error.
func (m *Member) StepDown() error {
	if err := m.replica.StepDown(); !errors.Is(err, members.ErrNoSuccessor) {
		return err
	}
	return nil // the whole cluster is stopping, or has already lost its quorum
}

// RequestTransfer is like TransferLeadership, but may be called on any member.
func (m *Member) RequestTransfer(ctx context.Context, id uint64) error {
	return m.replica.RequestTransfer(ctx, id)
}

// TransferLeadership transfers leadership from this member to the given voter. If id is 0, a voter is chosen
// automatically.
func (m *Member) TransferLeadership(id uint64) error { return m.replica.TransferLeadership(id) }

// AddMember adds a member with a new ID. The leader makes it a voter once it has started and caught up. If learner is
// set, the member does not vote until PromoteMember is called, and the error may be ErrTooManyLearners.
func (m *Member) AddMember(ctx context.Context, c Caller, peerURLs []string, learner bool) (kernel.Member, error) {
	view, err := m.Linearizable(ctx) // without a quorum, fail early instead of returning ErrUnknown
	if err != nil {
		return kernel.Member{}, err
	}
	limit := m.node.cfg.MaxLearners
	atLimit := limit != nil && countLearners(view.Members) >= *limit
	if learner && atLimit {
		return kernel.Member{}, ErrTooManyLearners
	}
	added := kernel.Member{ID: cluster.NewMemberID(), PeerURLs: peerURLs, Learner: learner}
	return added, m.propose(ctx, c, &kernel.AddMember{Member: added})
}

func countLearners(members []kernel.Member) (count int) {
	for _, m := range members {
		if m.Learner {
			count++
		}
	}
	return count
}

// UpdateMember replaces the peer URLs of a member. The error may be ErrNoMember or ErrRemoved.
func (m *Member) UpdateMember(ctx context.Context, c Caller, id uint64, peerURLs []string) error {
	return m.changeMember(ctx, c, id, &kernel.UpdateMember{ID: id, PeerURLs: peerURLs})
}

// RemoveMember removes a member permanently. The error may be ErrNoMember or ErrRemoved. The leader rejects a removal
// that would leave no quorum of reachable voters.
//
// Unless the outcome is unknown, the removed member's vote is no longer needed when RemoveMember returns. Callers such
// as kubeadm delete its data immediately, also if a retry fails with ErrRemoved.
func (m *Member) RemoveMember(ctx context.Context, c Caller, id uint64) error {
	err := m.changeMember(ctx, c, id, &kernel.RemoveMember{ID: id})
	if err != nil && !errors.Is(err, ErrRemoved) {
		return err
	}
	return cmp.Or(m.replica.AwaitRemoval(ctx, id), err)
}

// RemoveServer removes the member with the given ID. Unlike RemoveMember, it also works while this member is not ready,
// and its errors are worded for operators.
func (m *Member) RemoveServer(ctx context.Context, c Caller, id uint64) error {
	return m.node.manager.RemoveMember(ctx, m.node.proposer(c), id)
}

// changeMember proposes a command that applies to the existing member id. It returns ErrNoMember or ErrRemoved if there
// is no such member.
func (m *Member) changeMember(ctx context.Context, c Caller, id uint64, command kernel.Command) error {
	if _, err := m.findMember(ctx, id); err != nil {
		return err
	}
	err := m.propose(ctx, c, command)
	rejected, ok := errors.AsType[*kernel.Error](err)
	if ok && rejected.Code == kernel.CodeKeyNotFound {
		return ErrRemoved // removed by a concurrent request
	}
	return err
}

// PromoteMember makes a learner a voter. The error may be ErrNotLearner, ErrNotStarted, ErrLagging, ErrNoMember or
// ErrRemoved.
func (m *Member) PromoteMember(ctx context.Context, c Caller, id uint64) (err error) {
	defer func() { m.promotions.count(err) }()
	found, err := m.findMember(ctx, id)
	switch {
	case err != nil:
		return err
	case !found.Learner:
		return ErrNotLearner
	case len(found.ClientURLs) == 0:
		return ErrNotStarted
	}
	err = m.changeMember(ctx, c, id, &kernel.PromoteMember{ID: id})
	rejected, ok := errors.AsType[*kernel.Error](err)
	if ok && rejected.Code == kernel.CodeUnsafeChange {
		return ErrLagging // the leader does not promote a learner that has not caught up
	}
	return err
}

// CheckPromoted returns nil if a member is a voter. Otherwise it returns ErrNotStarted, ErrLagging, ErrNoMember or
// ErrRemoved.
func (m *Member) CheckPromoted(ctx context.Context, id uint64) error {
	found, err := m.findMember(ctx, id)
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(m.replica.Voters(), func(v Peer) bool { return v.ID == id }):
		return nil
	case len(found.ClientURLs) == 0:
		return ErrNotStarted
	}
	return ErrLagging
}

// findMember looks up a member in the current table.
func (m *Member) findMember(ctx context.Context, id uint64) (*kernel.Member, error) {
	view, err := m.Linearizable(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(view.Members, func(listed kernel.Member) bool { return listed.ID == id }); i >= 0 {
		return &view.Members[i], nil
	}
	if view.MemberRemoved(id) {
		return nil, ErrRemoved
	}
	return nil, ErrNoMember
}
