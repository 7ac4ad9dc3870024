package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/internal/forward"
	"holdfast/node/internal/request"
	"holdfast/node/internal/wait"
)

// ProposeResult is the result of a proposed command.
type ProposeResult struct {
	kernel.Result
	// LogIndex and Term identify the entry that contains the command.
	LogIndex kernel.LogIndex
	Term     uint64
}

// Attempts is an iterator for an operation that must start over if users or roles change concurrently. It yields once,
// and then until the request timeout has elapsed, so that no attempt starts after the client has given up.
func (r *Replica) Attempts(yield func() bool) {
	began := time.Now()
	for yield() {
		if time.Since(began) > r.RequestTimeout() {
			return
		}
	}
}

// isAccessConflict reports whether a command failed because users or roles changed after it was authorized.
func isAccessConflict(result kernel.Result) bool {
	return result.Err != nil && result.Err.Code == kernel.CodeAccessChanged
}

const (
	// minRetryWindow allows for the delays that Latency does not measure, such as a late commit notice.
	minRetryWindow = 10 * time.Millisecond
	// maxRetryWindows keeps a client with a backlog of invalidated commands from delaying its own revocation.
	maxRetryWindows = 4
)

// AwaitRetries waits until the commands that were invalidated by a change of users or roles have had time to reach the
// leader again, but at most maxRetryWindows times that long, or until ctx is done. Call it before the next change. A
// follower retries more slowly than the leader proposes, so a series of changes would otherwise invalidate every attempt.
func (r *Replica) AwaitRetries(ctx context.Context) {
	for range maxRetryWindows {
		conflictAt := r.state.accessConflictAt.Load()
		if conflictAt == nil {
			return
		}
		window := minRetryWindow + 2*r.Latency() // a sync on the follower, and a round trip
		remaining := window - time.Since(*conflictAt)
		if remaining <= 0 || !wait.Sleep(ctx, remaining) {
			return
		}
	}
}

// Propose validates a command, replicates it through the leader, and returns its result once this member has applied
// it. The leader confirms a membership change that this member cannot apply, such as its own removal. It also supplies the
// result of an accepted [kernel.RenewLeases], so Propose does not wait for that to be applied. A rejection by the state
// machine is a result, not an error. Propose does not retain c.
//
// A [kernel.Privileged] command is authorized for the caller (see [Caller.Permitted]), which overwrites its access
// revision. It takes effect only if the caller is still permitted when it is applied. Privileged commands and
// [Internal] callers also work on a member that does not serve clients, such as one that is starting or leaving.
//
// After ErrUnknown the command may or may not be applied. After any other error it is not, and never will be. These
// include ErrNoLeader, ErrBusy, ErrStopped, ErrForbidden, the errors of [kernel.AppendCommand], a [kernel.Error]
// for a membership change that fails the leader's check, and a [request.RejectedError] if the cluster has not reached the
// command's [kernel.RequiredLevel].
func (r *Replica) Propose(ctx context.Context, caller Caller, c kernel.Command) (ProposeResult, error) {
	return r.ProposeWhile(ctx, caller, c, func() bool { return true })
}

// ProposeWhile is like [Replica.Propose], but calls mayRetry before it resubmits a command that has found a full queue or
// no leader. If mayRetry returns false, ProposeWhile returns the error of the last attempt.
func (r *Replica) ProposeWhile(
	ctx context.Context, caller Caller, c kernel.Command, mayRetry func() bool,
) (ProposeResult, error) {
	_, privileged := c.(kernel.Privileged)
	ordinary := !privileged && !caller.internal
	commit := func(ctx context.Context, id request.ID, command []byte) (request.Receipt, error) {
		return r.commitOnLeader(ctx, id, command, mayRetry)
	}
	for range r.Attempts {
		command, err := r.state.encodeAs(caller, c)
		if err != nil {
			return ProposeResult{}, err
		}
		var result ProposeResult
		if ordinary {
			err = r.gate.checkServing()
		}
		if err == nil {
			result, err = r.propose(ctx, command, commit)
		}
		r.counters.proposals[proposalKindOf(err)].Add(1)
		if !privileged || !isAccessConflict(result.Result) {
			return result, err
		}
	}
	return ProposeResult{}, ErrBusy
}

// proposeLocally proposes an encoded command if this member is the leader, and returns ErrNoLeader otherwise.
func (r *Replica) proposeLocally(ctx context.Context, command []byte) (ProposeResult, error) {
	return r.propose(ctx, command, r.commitLocally)
}

// A commitFunc passes a command to a leader, and waits for the receipt.
type commitFunc func(ctx context.Context, id request.ID, command []byte) (request.Receipt, error)

// propose commits an encoded command, and returns its result. It calls commit if this member is not the leader, or its queue
// is full.
func (r *Replica) propose(ctx context.Context, command []byte, commit commitFunc) (ProposeResult, error) {
	began := time.Now()
	id := r.state.results.register()
	defer r.state.results.forget(id)

	// Fast path: the leader issues a receipt after it has applied the command, and needs no context of its own.
	receipt, err := r.commitLocally(ctx, id, command)
	defer invariant.Check(func() error { return r.state.results.verifyOutcome(id, command, receipt, err) })
	if result := r.state.results.get(id); err == nil && result.LogIndex == receipt.LogIndex {
		return result, nil
	}

	ctx, cancel := context.WithDeadline(ctx, began.Add(r.RequestTimeout()))
	defer cancel()
	if errors.Is(err, ErrNoLeader) || foundQueueFull(command, err) {
		receipt, err = commit(ctx, id, command)
	}
	if errors.Is(err, ErrUnknown) && !kernel.ChangesMembers(command) {
		return r.recoverResult(ctx, id, err)
	}
	if err != nil {
		return ProposeResult{}, err
	}
	if receipt.Renewal != nil && kernel.RenewsLeases(command) {
		return renewalResult(receipt), nil
	}
	return r.awaitResult(ctx, id, command, receipt)
}

// renewalResult returns the result in the receipt of a renewal. Leases must outlive a hung disk, which can keep this member
// from applying the entry for much longer than their TTLs.
func renewalResult(receipt request.Receipt) ProposeResult {
	v3 := &kernel.V3Result{TTLs: receipt.Renewal.TTLs}
	v3.Revision = receipt.Renewal.Revision
	return ProposeResult{Result: kernel.Result{V3: v3}, LogIndex: receipt.LogIndex, Term: receipt.Term}
}

// recoverResult returns the result of a command whose receipt was lost, or else unknown. A new leader commits the entries
// that it has received from its predecessor, so this member catches up with the leader before it gives up.
func (r *Replica) recoverResult(ctx context.Context, id request.ID, unknown error) (ProposeResult, error) {
	if ctx.Err() == nil && r.state.results.get(id).LogIndex == 0 {
		_, _ = r.retryLinearizable(ctx) // after a failure, the outcome remains unknown
	}
	result := r.state.results.get(id)
	if result.LogIndex == 0 || r.state.waitApplied(ctx, result.LogIndex) != nil {
		return ProposeResult{}, unknown
	}
	return result, nil
}

// awaitResult waits until this member has applied a committed command, and returns the result. Any error wraps
// ErrUnknown.
func (r *Replica) awaitResult(
	ctx context.Context, id request.ID, command []byte, receipt request.Receipt,
) (ProposeResult, error) {
	if err := r.state.waitApplied(ctx, receipt.LogIndex); err != nil && !errors.Is(err, ErrRemoved) {
		return ProposeResult{}, fmt.Errorf("%w (%w)", ErrUnknown, err)
	}
	if result := r.state.results.get(id); result.LogIndex == receipt.LogIndex {
		return result, nil
	}
	// This member will never apply the entry, which may be its own removal. A membership change returns no data, so the
	// receipt is sufficient.
	if receipt.Accepted && kernel.ChangesMembers(command) {
		return ProposeResult{LogIndex: receipt.LogIndex, Term: receipt.Term}, nil
	}
	return ProposeResult{}, fmt.Errorf("%w (this member was removed, or received the entry in a snapshot)", ErrUnknown)
}

// A command that has found a queue full is submitted again after a pause, which doubles between these bounds.
const (
	minBusyPause = 5 * time.Millisecond
	maxBusyPause = 160 * time.Millisecond
)

// foundQueueFull reports whether a command should be submitted again after a pause. A membership change has already waited
// for its turn.
func foundQueueFull(command []byte, err error) bool {
	return errors.Is(err, ErrBusy) && !kernel.ChangesMembers(command)
}

// commitOnLeader submits a command locally or, on a follower, forwards it to the leader. It retries until ctx is done,
// mayRetry returns false or the wait for a leader ends, but only if the command was definitely not logged.
//
// Each member admits writes according to its own memory, so a burst on several members can fill the leader's queue. The
// excess then waits here, where it is accounted for.
func (r *Replica) commitOnLeader(
	ctx context.Context, id request.ID, command []byte, mayRetry func() bool,
) (request.Receipt, error) {
	busyPause := minBusyPause
	waiter := leaderWait{replica: r}
	defer waiter.end()
	for {
		changed := r.leader.nextChange()
		receipt, err := r.commitLocally(ctx, id, command)
		if errors.Is(err, ErrNoLeader) {
			receipt, err = r.commitRemotely(ctx, id, command)
		}
		if errors.Is(err, forward.ErrConnectionLost) && ctx.Err() == nil {
			r.cfg.notifyReached(ProbeForwardBroken)
		}
		if foundQueueFull(command, err) && wait.Sleep(ctx, busyPause) && mayRetry() {
			busyPause = min(2*busyPause, maxBusyPause)
			continue
		}
		if !errors.Is(err, ErrNoLeader) {
			return receipt, err
		}
		if err := waiter.await(ctx, changed); err != nil {
			return request.Receipt{}, err
		}
		if !mayRetry() {
			return request.Receipt{}, err
		}
	}
}

// commitRemotely forwards a command to the leader, and waits for the receipt.
func (r *Replica) commitRemotely(ctx context.Context, id request.ID, command []byte) (request.Receipt, error) {
	term := r.raft.term()
	r.forwards.add(term, 1)
	defer r.forwards.add(term, -1)
	return r.forwardClient.Propose(ctx, id, command)
}

// proposalOutcome holds the arguments of a proposal's callback.
type proposalOutcome struct {
	receipt request.Receipt
	err     error
}

// commitLocally submits a command without forwarding it, and waits for the receipt for up to the request timeout.
func (r *Replica) commitLocally(ctx context.Context, id request.ID, command []byte) (request.Receipt, error) {
	completed := make(chan proposalOutcome, 1)
	done := func(receipt request.Receipt, err error) { completed <- proposalOutcome{receipt: receipt, err: err} }
	if err := r.submit(proposal{id: id, command: command, done: done}); err != nil {
		return request.Receipt{}, err
	}
	timeout := time.NewTimer(r.RequestTimeout())
	defer timeout.Stop()
	select {
	case outcome := <-completed:
		return outcome.receipt, outcome.err
	case <-timeout.C:
		return request.Receipt{}, fmt.Errorf("%w (%w)", ErrUnknown, context.DeadlineExceeded)
	case <-ctx.Done():
		return request.Receipt{}, fmt.Errorf("%w (%w)", ErrUnknown, ctx.Err())
	}
}

// submit passes a proposal to the batcher. A membership change must be checked first.
func (r *Replica) submit(p proposal) error {
	if r.handover.hasResigned(r.raft.term()) {
		return ErrNoLeader
	}
	if kernel.ChangesMembers(p.command) {
		return r.membership.submit(p, r.RequestTimeout())
	}
	return r.batcher.submit(p)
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
