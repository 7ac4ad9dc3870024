package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"

	"github.com/hashicorp/raft"
)

// membershipQueue serializes membership changes on the leader, and checks each of them before it is proposed.
type membershipQueue struct {
	state      *state
	raft       *raftHandle
	batcher    *batcher
	reconciler *members.Reconciler

	mu      sync.Mutex
	waiting chan proposal
	closed  bool
}

// maxMemberChanges limits the queued membership changes.
const maxMemberChanges = 16

// submit queues a membership change. If it returns an error, nothing was queued and done is not called.
func (q *membershipQueue) submit(p proposal) error {
	if !q.batcher.isLeading() {
		return ErrNoLeader
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return ErrStopped
	}
	select {
	case q.waiting <- p:
		return nil
	default:
		return ErrBusy
	}
}

func (q *membershipQueue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	for len(q.waiting) > 0 {
		p := <-q.waiting
		p.done(ProposeResult{}, ErrStopped)
	}
}

// run executes membership changes while this member is the leader, until ctx is done. On a follower it calls onFollower
// with the number of consecutive ticks without a leader, and stops if that returns false.
func (q *membershipQueue) run(ctx context.Context, onFollower func(leaderless int) bool) {
	defer q.close()
	tick := time.NewTicker(time.Hour)
	defer tick.Stop()
	settled := false // whether the last tick found nothing to do
	for leaderless := 0; ; {
		tick.Reset(q.reconciler.Interval(settled))
		select {
		case p := <-q.waiting:
			q.execute(p)
			settled = false
		case <-tick.C:
			if q.raft.Load().State() == raft.Leader {
				leaderless = 0
				_, settled = q.reconciler.Reconcile()
				continue
			}
			if _, leader := q.raft.Load().LeaderWithID(); leader != "" {
				leaderless = 0
			} else {
				leaderless++
			}
			settled = leaderless == 0
			if !onFollower(leaderless) {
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
		p.done(ProposeResult{}, errors.Join(ErrUnreadable, err))
		return
	}
	// Delay the response to an update or a promotion until the configuration has changed: the operator may stop a voter
	// next, and until then its vote may be needed.
	_, moves := change.(*kernel.UpdateMember)
	_, promotes := change.(*kernel.PromoteMember)
	delayed := moves || promotes
	applied := make(chan proposalOutcome, 1)
	var rejection *kernel.Error
	err = q.reconciler.Check(change, q.batcher.isLeading)
	switch {
	case errors.As(err, &rejection):
		p.done(q.state.reject(rejection))
		return
	case errors.Is(err, members.ErrNotLeader):
		err = fmt.Errorf("%w (%w)", ErrNoLeader, err)
	case err != nil:
		err = ErrStopped
	default:
		err = q.batcher.submit(proposal{command: p.command, done: func(result ProposeResult, err error) {
			if !delayed {
				p.done(result, err)
			}
			applied <- proposalOutcome{result: result, err: err}
		}})
	}
	if err != nil {
		p.done(ProposeResult{}, err)
		return
	}
	o := <-applied
	q.reconciler.Reconcile()
	if !delayed {
		return
	}
	if o.err != nil || o.result.Err != nil {
		p.done(o.result, o.err)
		return
	}
	switch target := change.Target(); {
	case moves && !q.reconciler.AwaitMove(&target):
		o = proposalOutcome{err: fmt.Errorf("%w: the member may still be needed at its old address", ErrUnknown)}
	case promotes && !q.reconciler.AwaitPromotion(target.ID):
		o = proposalOutcome{err: fmt.Errorf("%w: the member becomes a voter once it has caught up", ErrUnknown)}
	}
	p.done(o.result, o.err)
}
