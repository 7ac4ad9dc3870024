package members

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/internal/invariant"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
)

// ErrNotLeader means that a change was not checked because this member is not the leader.
var ErrNotLeader = errors.New("this member is not the leader")

// errSettingUp wraps ErrNotLeader, so that the proposer retries the change.
var errSettingUp = fmt.Errorf("%w of a cluster that has been set up", ErrNotLeader)

// Reconciler checks membership changes, and updates raft's configuration to match the member table. It has no
// effect on a follower. Only one goroutine may use it, which serializes the changes.
type Reconciler struct {
	ctx       context.Context // done when the member stops
	roster    *Roster
	addresses *AddressBook
	timeout   time.Duration
	interval  time.Duration
	log       *logs.Logger
	rounds    map[raft.ServerID]catchUpRound // catch-up progress of each learner
}

// NewReconciler returns a reconciler that stops waiting when ctx is done. timeout limits how long raft may take to
// accept a configuration change. interval is the unit of [Reconciler.Interval].
func NewReconciler(
	ctx context.Context, roster *Roster, addresses *AddressBook, timeout, interval time.Duration, log *logs.Logger,
) *Reconciler {
	return &Reconciler{
		ctx:       ctx,
		roster:    roster,
		addresses: addresses,
		timeout:   timeout,
		interval:  interval,
		log:       log,
		rounds:    map[raft.ServerID]catchUpRound{},
	}
}

// Interval returns the delay before the next call to Reconcile. settled is the result of the previous call.
func (r *Reconciler) Interval(settled bool) time.Duration {
	switch {
	case len(r.rounds) > 0 && r.roster.Raft().State() == raft.Leader:
		return pollInterval // promote learners promptly to restore fault tolerance
	case settled:
		return 2 * r.interval
	}
	return r.interval / 2
}

// Check decides whether a membership change may be proposed now. Every change passes through it, whichever API or
// background task requested it. It waits up to two election timeouts for the previous change to complete and for the
// voters to respond, as long as leading returns true.
//
// It returns nil, a *kernel.Error that rejects the change, ErrNotLeader, or the error of the reconciler's context.
func (r *Reconciler) Check(c kernel.MemberChange, leading func() bool) error {
	deadline := time.Now().Add(2 * r.roster.ElectionTimeout())
	responded := r.roster.pollCaughtUp()
	lastIndex := r.roster.Raft().LastIndex() // a new leader does not know the commit index yet
	for {
		reason, err := r.reasonToWait(c, responded, lastIndex)
		if err != nil {
			return err
		}
		if reason == "" {
			return nil
		}

		if !leading() {
			return ErrNotLeader
		}
		if time.Now().After(deadline) {
			return &kernel.Error{Code: kernel.CodeUnsafeChange, Cause: reason}
		}
		if !wait.Sleep(r.ctx, pollInterval) {
			return r.ctx.Err()
		}
	}
}

// reasonToWait reconciles the configuration, and returns why a membership change cannot be proposed yet, or "" if it
// can. An error means that waiting would not help. responded reports which servers are reachable, and a learner must
// have reached lastIndex to be promoted.
func (r *Reconciler) reasonToWait(
	change kernel.MemberChange, responded func(raft.ServerID) bool, lastIndex uint64,
) (string, error) {
	if r.isSettingUp() {
		if !isPartOfSetup(change, Latest(r.roster.Raft())) {
			return "", errSettingUp // waiting here would hold up the setup
		}
		return "", nil
	}
	if possible, _ := r.Reconcile(); !possible {
		return "a previous membership change is still in progress; try again when the affected member is reachable", nil
	}
	current, err := r.roster.Committed()
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrNotLeader, err)
	}

	// Allow a URL that is registered to another member if this member has been seen running at that address.
	member := change.Target()
	table, _ := r.roster.Table()
	if add, ok := change.(*kernel.AddMember); ok {
		table = slices.DeleteFunc(slices.Clone(table), func(m kernel.Member) bool { return m.ID == add.Replaces })
	}
	seenAt := r.addresses.get(ServerID(member.ID)).to
	takenURL := urlInUse(&member, table)
	if takenURL != "" && PeerAddr(takenURL) != seenAt {
		return "", &kernel.Error{Code: kernel.CodeMemberExists, Cause: takenURL}
	}

	reason := unsafeChange(change, current.Servers, r.addresses.currentAddress, responded)
	if _, isPromotion := change.(*kernel.PromoteMember); isPromotion {
		caughtUp := responded(ServerID(member.ID)) && r.roster.Progress(member.ID).Match >= lastIndex
		if !caughtUp {
			reason = "the learner has not caught up with the leader"
		}
	}
	return reason, nil
}

// isSettingUp reports whether the cluster is known not to be set up yet. An empty state is no proof of that until an
// entry of this term is applied, because a leader that has just started has not applied its last entries.
func (r *Reconciler) isSettingUp() bool {
	isCurrent := r.roster.LastCommandTerm() == r.roster.Raft().CurrentTerm() // read first, so that the table is at least as new
	_, setUp := r.roster.Table()
	return isCurrent && !setUp
}

// AwaitMove reconciles until m is no longer a voter at its old address. It returns false after two election timeouts.
func (r *Reconciler) AwaitMove(m *kernel.Member) bool {
	return r.reconcileUntil(func() bool { return !r.votesAtOldAddress(m) })
}

// AwaitPromotion reconciles until a member is a voter. It returns false after two election timeouts.
func (r *Reconciler) AwaitPromotion(id uint64) bool {
	return r.reconcileUntil(func() bool {
		current, err := r.roster.Committed()
		return err == nil && current.IsVoter(id)
	})
}

// reconcileUntil calls Reconcile repeatedly until done returns true. It returns false if that takes longer than two
// election timeouts, or if the member stops.
func (r *Reconciler) reconcileUntil(done func() bool) bool {
	deadline := time.Now().Add(2 * r.roster.ElectionTimeout())
	for !done() {
		if time.Now().After(deadline) || !wait.Sleep(r.ctx, pollInterval) {
			return false
		}
		r.Reconcile()
	}
	return true
}

// Reconcile updates raft's configuration to match the member table. possible reports whether another membership change
// can start: every remaining step is waiting, either for a learner to catch up or because a voter is needed for quorum.
// settled additionally means that no step is waiting for such a voter.
func (r *Reconciler) Reconcile() (possible, settled bool) {
	for {
		rf := r.roster.Raft()
		term := rf.CurrentTerm()
		// Once an entry of this term is applied, all entries of earlier terms are applied too.
		if rf.State() != raft.Leader || r.roster.LastCommandTerm() != term {
			return false, false
		}
		current, err := r.roster.Committed()
		if err != nil {
			r.log.Warnf("members: %v", err)
			return false, false
		}
		table, setUp := r.roster.Table()
		if !setUp {
			return false, false
		}

		invariant.Check(func() error { return r.verify(rf, term) })
		r.pruneRounds(current.Servers)
		self := ServerID(r.roster.Self.ID)
		inRack := rackSizes(current.Servers, r.roster.Applied().Labels)
		caughtUp := func(s *raft.Server) bool { return r.followerCaughtUp(s, term) }
		canSpare := func(id raft.ServerID) bool { return r.canSpare(id, current.Servers) }
		step := nextStep(current.Servers, table, self, inRack, r.addresses.currentAddress, caughtUp, canSpare)
		if step.kind == stepNone || step.kind == stepWait {
			return true, step.kind == stepNone
		}
		if err := r.changeConfiguration(rf, step, current); err != nil {
			if rf.State() == raft.Leader {
				r.log.Warnf("members: %s: %v; retrying", step, err)
			}
			return false, false
		}
		r.log.Infof("members: %s", step)
		if step.kind == stepTransfer {
			return false, false
		}
	}
}

// verify compares the applied configuration with the state of raft, which led in term.
func (r *Reconciler) verify(rf Raft, term uint64) error {
	applied := uint64(r.roster.Applied().AppliedIndex)
	current, err := r.roster.Committed()
	if err != nil || current.Index == 0 {
		return nil // the configuration is in a snapshot that cannot be read
	}
	latest := Latest(rf)
	if rf.LastIndex() == applied && !slices.Equal(current.Servers, latest) {
		err = fmt.Errorf("members: the applied configuration is %v, but raft uses %v", current.Servers, latest)
	}
	if rf.State() != raft.Leader || rf.CurrentTerm() != term {
		return nil // another leader may have changed the log in the meantime
	}
	return err
}

// changeConfiguration performs one step and waits until it is committed. raft rejects it if current is out of date.
func (r *Reconciler) changeConfiguration(rf Raft, step configurationStep, current *Configuration) error {
	server := step.server
	switch step.kind {
	case stepTransfer:
		successor, ok := r.roster.Successor(current.Servers)
		if !ok {
			return ErrNoSuccessor
		}
		return r.roster.TransferTo(successor)
	case stepRemove:
		return rf.Await(rf.RemoveServer(server.ID, current.Index, r.timeout))
	case stepDemote:
		return rf.Await(rf.DemoteVoter(server.ID, current.Index, r.timeout))
	case stepAddress:
		ctx, cancel := context.WithTimeout(r.ctx, r.roster.ElectionTimeout())
		defer cancel()
		return r.roster.Transport.ChangeAddress(ctx, server, func() error { return r.addOrUpdate(rf, step, current) })
	}
	return r.addOrUpdate(rf, step, current)
}

// addOrUpdate adds, promotes or readdresses a server. raft does all three through its Add methods, which update a server
// that already exists.
func (r *Reconciler) addOrUpdate(rf Raft, step configurationStep, current *Configuration) error {
	server := step.server
	if step.kind == stepPromote || server.Suffrage == raft.Voter {
		return rf.Await(rf.AddVoter(server.ID, server.Address, current.Index, r.timeout))
	}
	return rf.Await(rf.AddNonvoter(server.ID, server.Address, current.Index, r.timeout))
}

// votesAtOldAddress reports whether the committed configuration lists m as a voter at an address that is not in m's
// peer URLs.
func (r *Reconciler) votesAtOldAddress(m *kernel.Member) bool {
	current, err := r.roster.Committed()
	if err != nil {
		return true // unknown, so the caller keeps waiting
	}
	addrs := PeerAddrs(m)
	if len(addrs) == 0 {
		return false
	}
	return slices.ContainsFunc(Voters(current.Servers), func(s raft.Server) bool {
		return s.ID == ServerID(m.ID) && !slices.Contains(addrs, raftrpc.HostPort(s.Address))
	})
}

// canSpare reports whether a quorum remains without the given voter. It repeats the quorum check immediately before the
// voter is demoted or removed.
func (r *Reconciler) canSpare(id raft.ServerID, servers []raft.Server) bool {
	if whyNeeded(id, servers, r.roster.responsive) != "" {
		return false // waiting for a voter that is known to be down would delay promotions
	}
	responded := r.roster.pollCaughtUp()
	return r.roster.Await(r.ctx, func() bool { return whyNeeded(id, servers, responded) == "" })
}

// catchUpRound is one round of a learner's catch-up. The learner must reach the round's initial commit index within an
// election timeout (Raft dissertation, section 4.2.1).
type catchUpRound struct {
	target uint64
	began  time.Time
}

// followerCaughtUp reports whether a learner has caught up in the given term: it must reach the commit index from the
// start of a round within an election timeout. If the learner has no round, or has missed that deadline, a new round
// starts.
func (r *Reconciler) followerCaughtUp(s *raft.Server, term uint64) bool {
	id := s.ID
	round, known := r.rounds[id]
	if !known || time.Since(round.began) > r.roster.ElectionTimeout() {
		round = catchUpRound{target: r.roster.Raft().CommitIndex(), began: time.Now()}
		r.rounds[id] = round
	}

	progress := r.roster.Transport.Progress(id)
	isCurrent := progress.Term == term && progress.Addr == s.Address
	return isCurrent && progress.Match >= round.target && r.roster.responsive(id)
}

// pruneRounds deletes the catch-up rounds of servers that are no longer learners.
func (r *Reconciler) pruneRounds(servers []raft.Server) {
	maps.DeleteFunc(r.rounds, func(id raft.ServerID, _ catchUpRound) bool {
		return !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id && s.Suffrage != raft.Voter })
	})
}
