package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/kernel"
)

// ProposeResult is the kernel's result of a proposed command, and the raft entry that contains the
// command.
type ProposeResult struct {
	kernel.Result
	// LogIndex and Term are those of the entry. If the command was refused without an entry, they are
	// those of the last entry of the state that refused it.
	LogIndex kernel.LogIndex
	Term     uint64
	// Unlogged reports that the command was refused without an entry.
	Unlogged bool
}

// Propose proposes a command (see kernel.AppendCommand). If another member is the leader, it is
// forwarded there. Propose returns the result once this member has applied the command. The caller
// must not use the slice afterwards.
//
// After ErrUnknown the command may or may not be applied. After ErrNoLeader, ErrBusy and ErrStopped
// it is not, and will not be. A refusal by the state machine is a result, not an error.
func (r *Replica) Propose(ctx context.Context, command []byte) (ProposeResult, error) {
	result, err := ProposeResult{}, r.checkServing()
	if err == nil {
		result, err = r.propose(ctx, command)
	}
	r.counters.proposals[outcomeOf(err)].Add(1)
	return result, err
}

// ProposeSetup is Propose for the commands that set up a cluster. Members serve clients only after
// these commands, so ProposeSetup does not check that this member serves clients.
func (r *Replica) ProposeSetup(ctx context.Context, command []byte) (ProposeResult, error) {
	return r.propose(ctx, command)
}

// propose gives a command to this member's batcher. On a follower the batcher returns ErrNoLeader at
// once. Then the command is sent to the leader.
func (r *Replica) propose(ctx context.Context, command []byte) (ProposeResult, error) {
	began := time.Now()
	w := newWaiter()
	err := r.submit(proposal{command: command, done: w.done})
	if err == nil {
		var result ProposeResult
		if result, err = w.wait(ctx, r.cfg.requestTimeout()); !errors.Is(err, ErrNoLeader) {
			return result, err
		}
	} else {
		w.release()
	}
	if !errors.Is(err, ErrNoLeader) {
		return ProposeResult{}, err
	}
	return r.proposeToLeader(ctx, command, r.cfg.requestTimeout()-time.Since(began))
}

// proposeToLeader proposes to the current leader. It tries again, until the timeout, as long as the
// command certainly was not proposed.
func (r *Replica) proposeToLeader(ctx context.Context, command []byte, timeout time.Duration) (ProposeResult, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		changed := r.leaderInfo.nextChange()
		result, err := r.proposeOnce(ctx, command)
		if !errors.Is(err, ErrNoLeader) {
			return result, err
		}
		if waitErr := r.awaitLeader(ctx, changed); waitErr != nil {
			return ProposeResult{}, waitErr
		}
	}
}

// proposeOnce proposes once, to the leader that this member knows. It tries its own batcher first,
// since this member may have become the leader meanwhile.
func (r *Replica) proposeOnce(ctx context.Context, command []byte) (ProposeResult, error) {
	w := newWaiter()
	err := r.submit(proposal{command: command, done: w.done})
	if err == nil {
		return w.wait(ctx, r.cfg.requestTimeout())
	}
	w.release()
	if errors.Is(err, ErrNoLeader) {
		return r.forwarder.propose(ctx, command)
	}
	return ProposeResult{}, err
}

// waiter waits for the outcome of one proposal. Waiters are reused, so that a write allocates no
// channel and no timer.
type waiter struct {
	outcome chan proposalOutcome
	done    func(ProposeResult, error) // the proposal's done: sends to outcome
	timer   *time.Timer
}

type proposalOutcome struct {
	result ProposeResult
	err    error
}

var waiters = sync.Pool{New: func() any {
	w := &waiter{outcome: make(chan proposalOutcome, 1), timer: time.NewTimer(time.Hour)}
	w.done = func(result ProposeResult, err error) { w.outcome <- proposalOutcome{result, err} }
	w.timer.Stop()
	return w
}}

func newWaiter() *waiter { return waiters.Get().(*waiter) }

// release returns a waiter to the pool. No outcome may be pending for it.
func (w *waiter) release() { waiters.Put(w) }

// wait returns the outcome, or ErrUnknown after the timeout or the end of ctx. In that case the
// outcome may still arrive, so the waiter is not reused.
func (w *waiter) wait(ctx context.Context, timeout time.Duration) (ProposeResult, error) {
	w.timer.Reset(timeout)
	select {
	case o := <-w.outcome:
		w.timer.Stop()
		w.release()
		return o.result, o.err
	case <-ctx.Done():
		w.timer.Stop()
		return ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, ctx.Err())
	case <-w.timer.C:
		return ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, context.DeadlineExceeded)
	}
}
