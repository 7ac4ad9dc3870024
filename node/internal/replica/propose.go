package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/forward"
	"holdfast/node/internal/request"
	"holdfast/node/internal/wait"
)

// ProposeResult is the result of a proposed command.
type ProposeResult = request.Result

// maxAccessRetries bounds how often a command is authorized again because users or roles changed concurrently.
const maxAccessRetries = 16

// Propose validates a command, replicates it through the leader, and returns its result once this member has applied
// it. A rejection by the state machine is a result, not an error. Propose does not retain c. It sets the
// RequestID of a [kernel.V3Command].
//
// A [kernel.Privileged] command is authorized for the caller (see [Caller.Permitted]), which overwrites its access
// revision. It takes effect only if the caller is still permitted when it is applied. Privileged commands and
// [Internal] callers also work on a member that does not serve clients, such as one that is starting or leaving.
//
// After ErrUnknown the command may or may not be applied. After any other error it is not, and never will be. These
// include ErrNoLeader, ErrBusy, ErrStopped, ErrForbidden and the errors of [kernel.AppendCommand].
func (r *Replica) Propose(ctx context.Context, caller Caller, c kernel.Command) (ProposeResult, error) {
	_, privileged := c.(kernel.Privileged)
	if v3, ok := c.(kernel.V3Command); ok {
		v3.Header().RequestID = r.state.v3Results.lastID.Add(1)
	}
	for range maxAccessRetries {
		command, err := r.state.encodeAs(caller, c)
		if err != nil {
			return ProposeResult{}, err
		}
		var result ProposeResult
		if !privileged && !caller.internal {
			err = r.gate.checkServing()
		}
		if err == nil {
			result, err = r.propose(ctx, command)
		}
		r.counters.proposals[proposalKindOf(err)].Add(1)
		accessChanged := result.Err != nil && result.Err.Code == kernel.CodeAccessChanged
		if !privileged || !accessChanged {
			return result, err
		}
	}
	return ProposeResult{}, ErrBusy
}

// propose submits a command to the local batcher or, on a follower, forwards it to the leader. It retries until the
// request timeout, but only if the command was definitely not proposed.
func (r *Replica) propose(ctx context.Context, command []byte) (ProposeResult, error) {
	began := time.Now()
	timeout := r.RequestTimeout()
	result, err := r.proposeLocally(ctx, command, timeout)
	if !errors.Is(err, ErrNoLeader) {
		return result, err // fast path: avoids allocating a context on the leader
	}

	ctx, cancel := context.WithDeadline(ctx, began.Add(timeout))
	defer cancel()
	for {
		changed := r.leader.nextChange()
		result, err = r.proposeLocally(ctx, command, timeout)
		if errors.Is(err, ErrNoLeader) {
			result, err = r.forward(ctx, command)
		}
		if !errors.Is(err, ErrNoLeader) {
			return result, err
		}
		if err := r.awaitLeader(ctx, changed); err != nil {
			return ProposeResult{}, err
		}
	}
}

// proposeLocally submits a command without forwarding it, and waits for its outcome.
func (r *Replica) proposeLocally(ctx context.Context, command []byte, timeout time.Duration) (ProposeResult, error) {
	w := waiters.Get().(*waiter)
	if err := r.submit(proposal{command: command, done: w.done}); err != nil {
		waiters.Put(w)
		return ProposeResult{}, err
	}
	return w.wait(ctx, timeout)
}

// submit passes a proposal to the batcher. Once the cluster is set up, a membership change must be checked first.
func (r *Replica) submit(p proposal) error {
	needsCheck := kernel.ChangesMembers(p.command) && r.state.view().ClusterVersion != ""
	if needsCheck {
		return r.membership.submit(p)
	}
	return r.batcher.submit(p)
}

// forward sends a command to the leader, and returns the result once the command is also applied locally.
func (r *Replica) forward(ctx context.Context, command []byte) (ProposeResult, error) {
	id, isV3 := kernel.RequestID(command)
	if !isV3 {
		return r.forwardAndWait(ctx, command)
	}
	// The leader's response omits the result of a v3 command, which can be large. This member records the result
	// when it applies the command itself.
	r.state.v3Results.register(id)
	result, err := r.forwardAndWait(ctx, command)
	result.V3 = r.state.v3Results.take(id)
	succeeded := err == nil && result.Err == nil
	if succeeded && result.V3 == nil {
		return ProposeResult{}, fmt.Errorf("%w (this member was removed, or received the entry in a snapshot)", ErrUnknown)
	}
	return result, err
}

// forwardAndWait is like forward, but does not retrieve the result of a v3 command.
func (r *Replica) forwardAndWait(ctx context.Context, command []byte) (ProposeResult, error) {
	result, err := r.forwardClient.Propose(ctx, command)
	if err != nil {
		if errors.Is(err, forward.ErrConnectionLost) && ctx.Err() == nil {
			r.cfg.notifyReached(ProbeForwardBroken)
		}
		return ProposeResult{}, err
	}
	// A removed member never applies the command, but can safely acknowledge it because it no longer serves reads.
	if err := r.state.waitApplied(ctx, result.LogIndex); err != nil && !errors.Is(err, ErrRemoved) {
		// The command is committed, but this member has not applied it in time.
		return ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, err)
	}
	if result.Unlogged {
		r.state.countRejection(command, result.Err)
	}
	return result, nil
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
	var outcome proposalOutcome
	if canceled := ctx.Done(); canceled == nil { // a plain receive is much cheaper than a select
		outcome = <-w.outcome
	} else {
		select {
		case outcome = <-w.outcome:
		case <-canceled:
			w.timer.Stop()
			return ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, ctx.Err())
		}
	}
	// If the timer has fired, the channel receives a second value, which the next user must not see.
	if w.timer.Stop() {
		waiters.Put(w)
	}
	return outcome.result, outcome.err
}

// removalPause is the delay between two checks of AwaitRemoval.
const removalPause = 20 * time.Millisecond

// AwaitRemoval waits until a member that was removed from the table has also left raft's configuration. Until then its
// vote may be needed, so it must not be stopped or wiped. After the request timeout, the error wraps ErrUnknown.
func (r *Replica) AwaitRemoval(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, r.RequestTimeout())
	defer cancel()
	for !r.removal.IsRemoved(ctx, id) {
		if r.ctx.Err() != nil || !wait.Sleep(ctx, removalPause) {
			return fmt.Errorf("%w: the member is being removed, but its vote may still be needed", ErrUnknown)
		}
	}
	return nil
}
