package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/internal/members"
	"holdfast/node/internal/request"
	"holdfast/node/internal/wait"
)

const (
	// restoreStepTimeout limits how long one restore command is retried across leader changes.
	restoreStepTimeout = time.Minute
	// restoreRetryPause is the delay between attempts.
	restoreRetryPause = 100 * time.Millisecond
	// restoreIdleTimeout is how long, in cluster time, a restore may stall before the leader aborts it. It must exceed
	// restoreStepTimeout.
	restoreIdleTimeout = 2 * restoreStepTimeout
)

// Restore replaces the whole store, or one table, on all members. id identifies the restore. stage passes the new nodes
// to the Stager, and returns a Swap that describes what they replace. The change becomes visible atomically after stage
// returns. See [kernel.CommitRestore] for the effect on watches, and [kernel.Swap] for the store index and the v3
// revision after a restore from another lineage.
//
// Cluster membership is unchanged, and the restore continues across leader changes. Restore returns once this member
// has applied the new state.
//
// It returns an error from Linearizable if there is initially no quorum, an error from stage, a [kernel.Error] if the
// state machine rejects a step, or ErrForbidden unless the caller is permitted at every step. These errors
// leave the store unchanged. ErrUnknown means that the outcome of the last command is unknown.
func (r *Replica) Restore(
	ctx context.Context, caller Caller, id string, stage func(*kernel.Stager) (kernel.Swap, error),
) error {
	if err := r.prepareRestore(ctx, id); err != nil {
		return err
	}
	stager := kernel.NewStager(id, func(c kernel.Command) error { return r.proposeStep(ctx, caller, c) })
	swap, err := stage(stager)
	err = request.Reject(err) // staged data is not visible before the swap
	if err == nil {
		if swap.Origin != r.Applied().Lineage { // skip past any index that the source cluster may have issued since the backup
			now := time.Now().UnixMicro()
			swap.MinIndex = kernel.SuccessorIndex(swap.Index, swap.SavedAt, now)
			swap.MinRevision = kernel.SuccessorIndex(tree.Index(swap.Revision), swap.SavedAt, now)
		}
		err = stager.Swap(swap)
	}

	_, rejected := errors.AsType[*kernel.Error](err)
	if err == nil || rejected || errors.Is(err, ErrUnknown) {
		return err
	}
	return r.abortInterruptedRestore(id, err)
}

// prepareRestore fails fast if there is no leader, because the steps of a restore retry for a long time. The initial restore precedes
// all reads, so it instead discards what an earlier leader has staged.
func (r *Replica) prepareRestore(ctx context.Context, id string) error {
	if id == kernel.InitialRestoreID {
		return r.endRestore(ctx, id)
	}
	_, err := r.Linearizable(ctx)
	return err
}

// abortInterruptedRestore aborts a restore that has failed with cause, so that it does not block other restores until
// the leader times it out. It returns cause, joined with the abort's error if that is a different one.
func (r *Replica) abortInterruptedRestore(id string, cause error) error {
	// The restore's own context may be done already.
	ctx, cancel := context.WithTimeout(context.Background(), r.RequestTimeout())
	defer cancel()
	abortErr := r.endRestore(ctx, id)
	if abortErr != nil && abortErr.Error() != cause.Error() {
		return errors.Join(cause, abortErr)
	}
	return cause
}

// RestoreStep proposes a step of a [kernel.RestoreJob]. It returns a [kernel.Error] if the state machine rejects the
// step. After any other error the step may have been applied.
func (r *Replica) RestoreStep(ctx context.Context, caller Caller, step kernel.Command) error {
	return r.proposeStep(ctx, caller, step)
}

// endRestore aborts a restore. It needs no permission, because the caller may have lost it.
func (r *Replica) endRestore(ctx context.Context, id string) error {
	err := r.proposeStep(ctx, Internal(), &kernel.AbortRestore{RestoreID: id})
	var ended *kernel.Error
	if errors.As(err, &ended) && ended.Code == kernel.CodeRestoreEnded {
		return nil // nothing was staged
	}
	return err
}

// proposeStep proposes a restore command, and retries until its outcome is known. Restore steps are idempotent.
func (r *Replica) proposeStep(ctx context.Context, caller Caller, c kernel.Command) error {
	ctx, cancel := context.WithTimeout(ctx, restoreStepTimeout)
	defer cancel()
	maybeApplied := false // whether an earlier attempt may have been applied
	for {
		result, err := r.Propose(ctx, caller, c)
		if err == nil {
			return stepError(c, result.Err, maybeApplied)
		}
		if errors.Is(err, ErrForbidden) {
			return r.forbiddenStepError(c, err, maybeApplied)
		}

		maybeApplied = maybeApplied || errors.Is(err, ErrUnknown)
		invalid := errors.Is(err, ErrUnreadable) || errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed)
		giveUp := invalid || errors.Is(err, ErrStopped) || ctx.Err() != nil
		if giveUp || !wait.Sleep(r.ctx, restoreRetryPause) {
			if maybeApplied && !errors.Is(err, ErrUnknown) {
				err = fmt.Errorf("%w (%w)", ErrUnknown, err)
			}
			return fmt.Errorf("restore: %w", err)
		}
	}
}

// forbiddenStepError returns the outcome of a restore step whose latest attempt failed with the permission error
// forbidden. maybeApplied reports whether an earlier attempt may have been applied.
func (r *Replica) forbiddenStepError(step kernel.Command, forbidden error, maybeApplied bool) error {
	commit, isCommit := step.(*kernel.CommitRestore)
	if isCommit && r.Applied().Restored == commit.RestoreID {
		return nil // an earlier attempt succeeded, and replaced the caller's permissions
	}
	// A staged chunk is not visible, so it does not matter whether it was applied.
	_, isChunk := step.(*kernel.StageChunk)
	if !maybeApplied || isChunk {
		return forbidden
	}
	return fmt.Errorf("restore: %w: the caller's permission was revoked before the retry", ErrUnknown)
}

// stepError returns the error for the result of a step. The state machine records only the latest restore and job, so a
// retried swap or job start is rejected if an earlier attempt succeeded and another restore followed. The outcome is
// then unknown.
func stepError(c kernel.Command, rejection *kernel.Error, maybeApplied bool) error {
	_, isCommit := c.(*kernel.CommitRestore)
	_, isJobStep := c.(*kernel.AdvanceJob)
	if rejection == nil {
		return nil
	}
	commitTooLate := isCommit && rejection.Code == kernel.CodeRestoreEnded
	jobTooLate := isJobStep && rejection.Code == kernel.CodeRestoreRunning
	if maybeApplied && (commitTooLate || jobTooLate) {
		return fmt.Errorf("restore: another restore may have run concurrently: %w", ErrUnknown)
	}
	return rejection
}

// RestoreJobAssigned returns a channel that is signaled when a [kernel.RestoreJob] is assigned to this member, and at
// startup if a job is already assigned.
func (r *Replica) RestoreJobAssigned() <-chan struct{} { return r.restores.ownJob }

// takeOverTimeouts is the number of election timeouts after which the leader takes over a table restore from an
// unresponsive member.
const takeOverTimeouts = 10

// restoreSupervisor keeps restores from stalling when the member that runs them fails.
type restoreSupervisor struct {
	cfg     *Config
	state   *state
	batcher *batcher
	roster  *members.Roster
	leader  *leaderTracker
	ownJob  chan struct{} // see Replica.RestoreJobAssigned
}

// onJobChanged signals ownJob if a running job is assigned to this member.
func (s *restoreSupervisor) onJobChanged(job *kernel.RestoreJob) {
	if !job.Running() || job.Member != s.cfg.ID {
		return
	}
	wait.Signal(s.ownJob)
}

// takeOverJob reassigns the restore job of an unresponsive member to the leader. A job that can run only on that member
// is not reassigned unless the member has left the cluster.
func (s *restoreSupervisor) takeOverJob(job *kernel.RestoreJob, isMember bool) {
	if !job.Running() || job.Member == s.cfg.ID {
		return
	}
	// A new leader has not heard from anyone yet, so silence counts from the last leader change at the earliest.
	lastHeard := wait.Later(s.roster.Progress(job.Member).Heard, s.leader.lastChange())
	silent := time.Since(lastHeard) >= takeOverTimeouts*s.roster.ElectionTimeout()
	canTakeOver := !isMember || (silent && job.Anywhere)
	if !canTakeOver {
		return
	}

	step := job.Next(kernel.RestoreStep{Member: s.cfg.ID, Anywhere: job.Anywhere})
	step.Authorize(kernel.InternalRevision)
	s.batcher.proposeInBackground(step, func(receipt request.Receipt, err error) {
		if err != nil {
			s.cfg.Log.Warnf("restore: %v; will retry", err)
		} else if receipt.Accepted {
			s.cfg.Log.Warnf("restore: member %s is unreachable; resuming the restore on this member",
				members.ServerID(job.Member))
		}
	})
}

// supervise runs on the leader at every tick. It takes over the job of an unresponsive member, and aborts a restore
// that has been idle for restoreIdleTimeout, to free its memory and unblock other restores. The idle time is
// replicated, so it survives leader changes.
func (s *restoreSupervisor) supervise() {
	s.state.mu.Lock()
	staged := s.state.kernel.Restoring()
	idle := s.state.kernel.StagingIdle()
	job := s.state.kernel.Job()
	isMember := true
	if job != nil {
		_, isMember = s.state.kernel.Member(job.Member)
	}
	s.state.mu.Unlock()

	s.takeOverJob(job, isMember)
	if staged.ID == "" {
		return // no restore has staged any data
	}
	if time.Duration(idle) < restoreIdleTimeout {
		s.batcher.expire() // propose an entry to advance cluster time, which measures the idle time
		return
	}
	s.batcher.proposeInBackground(&kernel.AbortRestore{RestoreID: staged.ID}, func(receipt request.Receipt, err error) {
		if err != nil {
			s.cfg.Log.Warnf("restore: %v; will retry", err)
		} else if receipt.Accepted {
			s.cfg.Log.Warnf("restore: aborted after %v without progress; nothing was changed", restoreIdleTimeout)
		}
	})
}
