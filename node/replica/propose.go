package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// ProposeResult is the kernel's result of a proposed command, and the raft entry that contains the
// command.
type ProposeResult struct {
	kernel.Result
	// LogIndex and Term identify the entry. If Unlogged is set, they identify the last entry applied before the
	// rejection.
	LogIndex kernel.LogIndex
	Term     uint64
	// Unlogged reports whether the command was rejected without being logged.
	Unlogged bool
}

// Propose validates a command, replicates it through the leader, and returns its result once this member has applied
// it. A rejection by the state machine is a result, not an error. Propose does not retain c. It sets the
// RequestID of a [kernel.V3Command].
//
// A [kernel.Privileged] command is authorized for the caller in ctx (see [Permitted]), which overwrites its access
// revision. It takes effect only if the caller is still permitted when it is applied. Privileged commands and
// [Internal] callers also work on a member that does not serve clients, such as one that is starting or leaving.
//
// After ErrUnknown the command may or may not be applied. After any other error it is not, and never will be. These
// include ErrNoLeader, ErrBusy, ErrStopped, ErrForbidden and the errors of [kernel.AppendCommand].
func (r *Replica) Propose(ctx context.Context, c kernel.Command) (ProposeResult, error) {
	_, privileged := c.(kernel.Privileged)
	if v3, ok := c.(kernel.V3Command); ok {
		v3.Header().RequestID = r.v3Results.lastID.Add(1)
	}
	for range maxAccessRetries {
		command, err := r.encodeAs(ctx, c)
		if err != nil {
			return ProposeResult{}, err
		}
		var result ProposeResult
		if !privileged && !callerOf(ctx).internal {
			err = r.checkServing()
		}
		if err == nil {
			result, err = r.propose(ctx, command)
		}
		r.counters.proposals[outcomeOf(err)].Add(1)
		if !privileged || result.Err == nil || result.Err.Code != kernel.CodeAccessChanged {
			return result, err
		}
	}
	return ProposeResult{}, ErrBusy
}

// proposeInBackground queues an internal command on the leader, without forwarding. done is always called with the
// outcome, even if queuing fails, and must not block.
func (b *batcher) proposeInBackground(c kernel.Command, done func(ProposeResult, error)) {
	command, err := kernel.AppendCommand(nil, c)
	if err == nil {
		err = b.submit(proposal{command: command, done: done})
	}
	if err != nil {
		done(ProposeResult{}, err)
	}
}

// propose submits a command to the local batcher or, on a follower, forwards it to the leader. It retries until the
// request timeout, but only if the command was definitely not proposed.
func (r *Replica) propose(ctx context.Context, command []byte) (ProposeResult, error) {
	began := time.Now()
	timeout := r.RequestTimeout()
	result, err := r.changes.propose(ctx, command, timeout)
	if !errors.Is(err, ErrNoLeader) {
		return result, err // fast path: avoids allocating a context on the leader
	}
	ctx, cancel := context.WithDeadline(ctx, began.Add(timeout))
	defer cancel()
	for {
		changed := r.leader.nextChange()
		result, err = r.changes.propose(ctx, command, timeout)
		if errors.Is(err, ErrNoLeader) {
			result, err = r.forwarder.propose(ctx, command)
		}
		if !errors.Is(err, ErrNoLeader) {
			return result, err
		}
		if err := r.awaitLeader(ctx, changed); err != nil {
			return ProposeResult{}, err
		}
	}
}

// propose submits a command without forwarding it, and waits for its outcome.
func (c *changeQueue) propose(ctx context.Context, command []byte, timeout time.Duration) (ProposeResult, error) {
	w := waiters.Get().(*waiter)
	if err := c.submit(proposal{command: command, done: w.done}); err != nil {
		waiters.Put(w)
		return ProposeResult{}, err
	}
	return w.wait(ctx, timeout)
}

// waiter waits for the outcome of one proposal. Waiters are reused, so that a write allocates no
// channel and no timer.
type waiter struct {
	outcome chan proposalOutcome       // has room for both the outcome and the timeout
	done    func(ProposeResult, error) // proposal callback that sends to outcome
	timer   *time.Timer
}

type proposalOutcome struct {
	result ProposeResult
	err    error
}

var waiters = sync.Pool{New: func() any {
	w := &waiter{outcome: make(chan proposalOutcome, 2)}
	w.done = func(result ProposeResult, err error) { w.outcome <- proposalOutcome{result: result, err: err} }
	w.timer = time.AfterFunc(time.Hour, func() {
		w.done(ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, context.DeadlineExceeded))
	})
	w.timer.Stop()
	return w
}}

// wait returns the outcome, or ErrUnknown if the timeout expires or ctx is canceled. In that case the waiter is not
// reused, because the outcome may still arrive.
func (w *waiter) wait(ctx context.Context, timeout time.Duration) (ProposeResult, error) {
	w.timer.Reset(timeout)
	var o proposalOutcome
	if canceled := ctx.Done(); canceled == nil { // a plain receive is much cheaper than a select
		o = <-w.outcome
	} else {
		select {
		case o = <-w.outcome:
		case <-canceled:
			w.timer.Stop()
			return ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, ctx.Err())
		}
	}
	if w.timer.Stop() {
		waiters.Put(w)
	}
	return o.result, o.err
}

// removalPause is the delay between two checks of AwaitRemoval.
const removalPause = 20 * time.Millisecond

// AwaitRemoval waits until a member that was removed from the table has also left raft's configuration. Until then its
// vote may be needed, so it must not be stopped or wiped. After the request timeout, the error wraps ErrUnknown.
func (r *Replica) AwaitRemoval(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, r.RequestTimeout())
	defer cancel()
	for !r.removal.isRemoved(ctx, id) {
		if r.ctx.Err() != nil || !wait.Sleep(ctx, removalPause) {
			return fmt.Errorf("%w: the member is being removed, but its vote may still be needed", ErrUnknown)
		}
	}
	return nil
}
