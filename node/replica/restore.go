package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

const (
	// restoreStepTimeout is how long one command of a restore is tried, through changes of the leader.
	restoreStepTimeout = time.Minute
	// restoreRetryPause is the pause between two tries.
	restoreRetryPause = 100 * time.Millisecond
	// restoreIdleTimeout is the cluster time for which a restore may make no progress before the leader gives it up: the member
	// that carries it out tries each step for a shorter time.
	restoreIdleTimeout = 2 * restoreStepTimeout
)

// Restore replaces the whole store, or one table, on all members. id names the restore. stage gives the new nodes to the
// Stager, and says what they replace. Nothing changes for clients before stage has returned, and then all
// changes at once. Watches end, and their clients have to read the store anew. If the nodes come from another lineage, the store index
// rises to their [kernel.SuccessorIndex].
//
// The members stay those of the cluster. If another member becomes the leader, the restore goes on. It
// returns when this member has the new state.
//
// Errors: those of Linearizable if there is no quorum at the beginning; those of stage; a [kernel.Error] if the state
// machine refuses; ErrForbidden unless the caller in ctx is [Permitted] at every step; and ErrUnknown if the outcome of the last command is unknown. After all others the store
// is as before.
func (r *Replica) Restore(ctx context.Context, id string, stage func(*kernel.Stager) (kernel.Swap, error)) error {
	// Each command is tried through changes of the leader, which takes long if there is none at all.
	view, err := r.Linearizable(ctx)
	if err != nil {
		return err
	}
	s := kernel.NewStager(id, func(c kernel.Command) error { return r.proposeStep(ctx, c) })
	w, err := stage(s)
	if err == nil {
		if w.Origin != view.Lineage { // this cluster does not know which indices the source has issued
			w.MinIndex = kernel.SuccessorIndex(w.Index, w.SavedAt, time.Now().UnixMicro())
		}
		err = s.Swap(w)
	}
	var rejection *kernel.Error
	if err != nil && !errors.Is(err, ErrUnknown) && !errors.As(err, &rejection) {
		// The leader would give the restore up, but later. Until then there can be no other one.
		ending, cancel := context.WithTimeout(Internal(context.Background()), r.cfg.RequestTimeout())
		defer cancel()
		if failed := r.endRestore(ending, id); failed != nil && failed.Error() != err.Error() {
			err = errors.Join(err, failed)
		}
	}
	return err
}

// RestoreStep makes a step of a [kernel.RestoreJob]. Its error is a [kernel.Error] if the state machine refuses
// the step. After another error it may have been made.
func (r *Replica) RestoreStep(ctx context.Context, step kernel.Command) error {
	return r.proposeStep(ctx, step)
}

func (r *Replica) endRestore(ctx context.Context, id string) error {
	err := r.proposeStep(ctx, &kernel.AbortRestore{RestoreID: id})
	var ended *kernel.Error
	if errors.As(err, &ended) && ended.Code == kernel.CodeRestoreEnded {
		return nil // nothing was staged
	}
	return err
}

// proposeStep proposes a command of a restore. It repeats the command until its outcome is known: the state
// machine applies each step once.
func (r *Replica) proposeStep(ctx context.Context, c kernel.Command) error {
	ctx, cancel := context.WithTimeout(ctx, restoreStepTimeout)
	defer cancel()
	unknown := false // whether an earlier try may have been carried out
	for {
		result, err := r.Propose(ctx, c)
		if err == nil {
			return stepError(c, result.Err, unknown)
		}
		if errors.Is(err, ErrForbidden) {
			if commit, ok := c.(*kernel.CommitRestore); ok && r.Applied().Restored == commit.RestoreID {
				return nil // an earlier attempt succeeded, and replaced the caller's permissions
			}
			if _, isChunk := c.(*kernel.StageChunk); !unknown || isChunk {
				return err
			}
			return fmt.Errorf("restore: %w: the caller's permission was revoked before the retry", ErrUnknown)
		}
		unknown = unknown || errors.Is(err, ErrUnknown)
		invalid := errors.Is(err, ErrUnreadable) || errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed)
		if invalid || errors.Is(err, ErrStopped) || ctx.Err() != nil || !wait.Sleep(r.ctx, restoreRetryPause) {
			if unknown && !errors.Is(err, ErrUnknown) {
				err = fmt.Errorf("%w (%w)", ErrUnknown, err)
			}
			return fmt.Errorf("restore: %w", err)
		}
	}
}

// stepError returns the error for the result of a step. The state machine knows only the last restore, and the
// last job. So if an earlier try of a swap, or of the beginning of a job, was carried out, and another one has
// followed, the next try is refused.
func stepError(c kernel.Command, rejection *kernel.Error, unknown bool) error {
	_, isCommit := c.(*kernel.CommitRestore)
	_, isJobStep := c.(*kernel.AdvanceJob)
	switch {
	case rejection == nil:
		return nil
	case unknown && (isCommit && rejection.Code == kernel.CodeRestoreEnded || isJobStep && rejection.Code == kernel.CodeRestoreRunning):
		return fmt.Errorf("restore: another restore may have run concurrently: %w", ErrUnknown)
	}
	return rejection
}

// OwnRestoreJob returns a channel that gets a token when this member has become the one that carries out a
// [kernel.RestoreJob], and after a start if it is.
func (r *Replica) OwnRestoreJob() <-chan struct{} { return r.restores.ownJob }
