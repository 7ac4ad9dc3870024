package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/members"
)

// changeQueue routes proposals to the batcher. It serializes membership changes, and checks each of them first.
type changeQueue struct {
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

// submit passes a proposal to the batcher. Once the cluster is set up, a membership change is queued instead.
func (c *changeQueue) submit(p proposal) error {
	if !kernel.ChangesMembers(p.command) || c.state.view().ClusterVersion == "" {
		return c.batcher.submit(p)
	}
	if !c.batcher.isLeading() {
		return ErrNoLeader
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return ErrStopped
	}
	select {
	case c.waiting <- p:
		return nil
	default:
		return ErrBusy
	}
}

func (c *changeQueue) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	for len(c.waiting) > 0 {
		(<-c.waiting).done(ProposeResult{}, ErrStopped)
	}
}

// run executes membership changes while this member is the leader, until ctx is done. On a follower it calls onFollower
// with the number of consecutive ticks without a leader, and stops if that returns false.
func (c *changeQueue) run(ctx context.Context, onFollower func(leaderless int) bool) {
	defer c.close()
	tick := time.NewTicker(time.Hour)
	defer tick.Stop()
	settled := false // whether the last tick found nothing to do
	for leaderless := 0; ; {
		tick.Reset(c.reconciler.Interval(settled))
		select {
		case p := <-c.waiting:
			c.execute(p)
			settled = false
		case <-tick.C:
			if c.raft.Load().State() == raft.Leader {
				leaderless = 0
				_, settled = c.reconciler.Reconcile()
				continue
			}
			if _, leader := c.raft.Load().LeaderWithID(); leader != "" {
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
func (c *changeQueue) execute(p proposal) {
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
	err = c.reconciler.Check(change, c.batcher.isLeading)
	switch {
	case errors.As(err, &rejection):
		p.done(c.state.reject(rejection))
		return
	case errors.Is(err, members.ErrNotLeader):
		err = fmt.Errorf("%w (%w)", ErrNoLeader, err)
	case err != nil:
		err = ErrStopped
	default:
		err = c.batcher.submit(proposal{command: p.command, done: func(result ProposeResult, err error) {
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
	c.reconciler.Reconcile()
	if !delayed {
		return
	}
	switch target := change.Target(); {
	case o.err != nil || o.result.Err != nil:
	case moves && !c.reconciler.AwaitMove(&target):
		o = proposalOutcome{err: fmt.Errorf("%w: the member may still be needed at its old address", ErrUnknown)}
	case promotes && !c.reconciler.AwaitPromotion(target.ID):
		o = proposalOutcome{err: fmt.Errorf("%w: the member becomes a voter once it has caught up", ErrUnknown)}
	}
	p.done(o.result, o.err)
}
