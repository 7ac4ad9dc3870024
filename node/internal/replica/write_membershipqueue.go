package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/request"

	"github.com/hashicorp/raft"
)

// membershipQueue serializes membership changes on the leader, and checks each of them before it is proposed.
type membershipQueue struct {
	raft       *raftHandle
	batcher    *batcher
	reconciler *members.Reconciler
	observer   Observer // may be nil

	mu      sync.Mutex
	waiting chan queuedChange
	closed  bool
}

// queuedChange is a membership change that fails with ErrBusy unless its turn comes before the deadline. It would
// otherwise take effect long after its client has given up.
type queuedChange struct {
	proposal
	deadline time.Time
}

// maxMemberChanges limits the queued membership changes.
const maxMemberChanges = 16

// submit queues a membership change. If it returns an error, nothing was queued and done is not called.
func (q *membershipQueue) submit(p proposal, timeout time.Duration) error {
	if !q.batcher.isLeading() {
		return ErrNoLeader
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return ErrStopped
	}
	select {
	case q.waiting <- queuedChange{proposal: p, deadline: time.Now().Add(timeout)}:
		return nil
	default:
		return ErrBusy
	}
}

// close rejects further membership changes, and fails the queued ones with ErrStopped.
func (q *membershipQueue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	for len(q.waiting) > 0 {
		p := <-q.waiting
		p.done(request.Receipt{}, ErrStopped)
	}
}

// run executes membership changes while this member is the leader, until ctx is done. On a follower it calls onFollower
// with the number of consecutive ticks without a leader, and stops if that returns false.
func (q *membershipQueue) run(ctx context.Context, onFollower func(leaderlessTicks int) bool) {
	defer q.close()
	tick := time.NewTicker(time.Hour) // reset before each wait
	defer tick.Stop()
	settled := false // whether the last tick found nothing to do
	leaderlessTicks := 0
	for {
		tick.Reset(q.reconciler.Interval(settled))
		select {
		case p := <-q.waiting:
			if time.Now().After(p.deadline) {
				p.done(request.Receipt{}, ErrBusy)
				continue
			}
			q.execute(p.proposal)
			settled = false
		case <-tick.C:
			if q.raft.Load().State() == raft.Leader {
				leaderlessTicks = 0
				_, settled = q.reconciler.Reconcile()
				continue
			}
			if _, leader := q.raft.Load().LeaderWithID(); leader != "" {
				leaderlessTicks = 0
			} else {
				leaderlessTicks++
			}
			settled = leaderlessTicks == 0
			if !onFollower(leaderlessTicks) {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// execute checks one membership change, and proposes or rejects it.
func (q *membershipQueue) execute(p proposal) {
	decoded, err := kernel.DecodeCommand(p.command)
	change, ok := decoded.(kernel.MemberChange)
	if !ok {
		p.done(request.Receipt{}, errors.Join(ErrUnreadable, err))
		return
	}

	accepted := func() {}
	if q.observer != nil {
		accepted = q.observer.ChangingMembers(change)
	}
	err = q.reconciler.Check(change, q.batcher.isLeading)
	var rejection *kernel.Error
	switch {
	case err == nil:
		accepted()
		q.propose(p, change)
	case errors.As(err, &rejection):
		p.done(request.Receipt{}, rejection)
	case errors.Is(err, members.ErrNotLeader):
		p.done(request.Receipt{}, fmt.Errorf("%w (%w)", ErrNoLeader, err))
	default: // the reconciler's context is done
		p.done(request.Receipt{}, ErrStopped)
	}
}

// propose submits a membership change that has passed its check, waits for the outcome, and updates raft's
// configuration. change is the decoded command of p.
func (q *membershipQueue) propose(p proposal, change kernel.MemberChange) {
	// Delay the response to an update or a promotion until the configuration has changed: the operator may stop a voter
	// next, and until then its vote may be needed.
	_, isUpdate := change.(*kernel.UpdateMember)
	_, isPromotion := change.(*kernel.PromoteMember)
	delayResponse := isUpdate || isPromotion

	applied := make(chan proposalOutcome, 1)
	onOutcome := func(receipt request.Receipt, err error) {
		if !delayResponse {
			p.done(receipt, err)
		}
		applied <- proposalOutcome{receipt: receipt, err: err}
	}
	if err := q.batcher.submit(proposal{id: p.id, command: p.command, done: onOutcome}); err != nil {
		p.done(request.Receipt{}, err)
		return
	}
	outcome := <-applied
	q.reconciler.Reconcile()
	if !delayResponse {
		return
	}

	if outcome.err == nil && outcome.receipt.Accepted {
		if err := q.awaitConfiguration(change); err != nil {
			outcome = proposalOutcome{err: err}
		}
	}
	p.done(outcome.receipt, outcome.err)
}

// awaitConfiguration waits until raft's configuration reflects an applied update or promotion. If that takes too long,
// it returns an error that wraps ErrUnknown.
func (q *membershipQueue) awaitConfiguration(change kernel.MemberChange) error {
	target := change.Target()
	switch change.(type) {
	case *kernel.UpdateMember:
		if !q.reconciler.AwaitMove(&target) {
			return fmt.Errorf("%w: the member may still be needed at its old address", ErrUnknown)
		}
	case *kernel.PromoteMember:
		if !q.reconciler.AwaitPromotion(target.ID) {
			return fmt.Errorf("%w: the member becomes a voter once it has caught up", ErrUnknown)
		}
	}
	return nil
}
