package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"
	"holdfast/node/internal/wait"
	"holdfast/node/watch"

	"github.com/hashicorp/raft"
)

// View is a point-in-time view of the kernel's state, with this member's raft term at that time.
type View struct {
	*kernel.View
	Term uint64
}

// Local returns the applied state. It may be stale, but successive reads are monotonic. It contacts the leader only on
// the first call after startup.
func (r *Replica) Local() (View, error) {
	if err := r.checkLocalRead(); err != nil {
		return View{}, err
	}
	return r.localView(), nil
}

// checkLocalRead returns nil if the applied state is at least as new as every response that clients have received.
func (r *Replica) checkLocalRead() error {
	if err := r.checkServing(); err != nil {
		return err
	}
	return r.syncOnce()
}

// localView returns the applied state, even if this member is not ready.
func (r *Replica) localView() View {
	var v View
	if r.hasTTLs.Load() {
		v.View = r.state.viewWithClock(r.cfg.Tick)
	} else {
		v.View = r.state.view()
	}
	// Read after the state, so that it is at least the term of the last applied entry.
	v.Term = r.currentRaft().CurrentTerm()
	return v
}

// Linearizable returns a state that includes every write acknowledged by any member before the call. It may return
// ErrNoLeader, ErrTimeout, ErrNotReady or ErrStopped, and is always safe to retry.
func (r *Replica) Linearizable(ctx context.Context) (View, error) {
	if err := r.checkServing(); err != nil {
		return View{}, err
	}
	began := time.Now()
	index, ok := r.firstReadIndex(ctx)
	if ok && r.state.appliedIndex.Load() >= uint64(index) {
		return r.viewAt(index)
	}
	ctx, cancel := context.WithTimeout(ctx, r.RequestTimeout()-time.Since(began))
	defer cancel()
	if ok && r.state.waitApplied(ctx, index) == nil {
		return r.viewAt(index)
	}
	for {
		changed := r.leader.nextChange()
		index, err := r.readIndex(ctx)
		if err == nil {
			err = r.state.waitApplied(ctx, index)
		}
		switch {
		case err == nil:
			return r.viewAt(index)
		case ctx.Err() != nil:
			return View{}, fmt.Errorf("%w (%w)", ErrTimeout, err)
		case !errors.Is(err, ErrNoLeader):
			return View{}, err
		}
		if err := r.awaitLeader(ctx, changed); err != nil {
			return View{}, err
		}
	}
}

// viewAt returns a local view that includes index. It rechecks the index because a raft restart can restore an older
// snapshot at any time.
func (r *Replica) viewAt(index kernel.LogIndex) (View, error) {
	if err := r.checkServing(); err != nil {
		return View{}, err
	}
	v := r.localView()
	if v.AppliedIndex < index {
		return View{}, ErrNotReady
	}
	return v, nil
}

// firstReadIndex is the fast path of readIndex, for a leader whose first round succeeds. It avoids allocating a
// context.
func (r *Replica) firstReadIndex(ctx context.Context) (kernel.LogIndex, bool) {
	if index, ok := r.readIndexer.soleVoterIndex(); ok {
		return index, true
	}
	if r.currentRaft().State() != raft.Leader {
		return 0, false
	}
	// The timeout covers two rounds: the round in progress and the round that this read joins.
	index, err := r.readIndexer.joinRound(ctx, 2*r.timing.electionTimeout())
	return index, err == nil
}

// readIndex returns a log index that includes every write that was acknowledged before the call.
func (r *Replica) readIndex(ctx context.Context) (kernel.LogIndex, error) {
	if r.currentRaft().State() == raft.Leader {
		return r.readIndexer.readIndex(ctx)
	}
	return r.forwarder.readIndex(ctx)
}

// awaitLeader waits briefly for a leader change. The wait is bounded because the change may have happened before the
// caller obtained the channel.
func (r *Replica) awaitLeader(ctx context.Context, changed <-chan struct{}) error {
	t := time.NewTimer(r.cfg.ElectionTimeout / 10)
	defer t.Stop()
	select {
	case <-changed:
		return nil
	case <-t.C:
		return nil
	case <-r.stop:
		return ErrStopped
	case <-ctx.Done():
		return fmt.Errorf("%w (%w)", ErrNoLeader, ctx.Err())
	}
}

// Watch starts a watch: see [watch.Request] for the parameters. It returns ErrNotReady, ErrStopped, ErrForbidden,
// watch.ErrTooManyWatchers, or a *kernel.Error with code 401 if the events are no longer in the event history.
func (r *Replica) Watch(
	path string, recursive, stream bool, since tree.Index, allowed func(*access.Access) bool,
) (*watch.Watcher, error) {
	if err := r.checkLocalRead(); err != nil {
		return nil, err
	}
	return watchResult(r.hub.Watch(watch.Request{
		Path:      path,
		Recursive: recursive,
		Stream:    stream,
		Since:     since,
		Allowed:   allowed,
	}))
}

// watchResult translates the errors of package watch.
func watchResult(w *watch.Watcher, err error) (*watch.Watcher, error) {
	switch {
	case errors.Is(err, watch.ErrClosed):
		err = ErrStopped
	case errors.Is(err, watch.ErrForbidden):
		err = ErrForbidden
	}
	return w, err
}

// Watchers returns the number of waiting watchers.
func (r *Replica) Watchers() int { return r.hub.Len() }

// syncOnce performs a linearizable read, unless one has succeeded since startup. See servingGate.synced.
func (r *Replica) syncOnce() error {
	if r.synced.Load() {
		return nil
	}
	if _, err := r.Linearizable(context.Background()); err != nil {
		return err
	}
	r.synced.Store(true)
	return nil
}

// catchUpAtStart prepares this member for local reads eagerly, because there may be no leader when the first request
// arrives.
func (r *Replica) catchUpAtStart() {
	for !r.WaitReady(r.cfg.ElectionTimeout) { // no pause, so that the first request ends the wait
		select {
		case <-r.stop:
			return
		default:
		}
	}
	for r.syncOnce() != nil {
		if !wait.Sleep(r.ctx, r.cfg.Tick) {
			return
		}
	}
}
