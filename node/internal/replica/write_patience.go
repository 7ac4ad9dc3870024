package replica

import (
	"context"
	"fmt"
	"time"
)

type earlyRejectionKey struct{}

// WithEarlyRejection marks the requests of a client that tries another member after an error. They wait only briefly on a
// member that has been unable to serve for some time.
//
// etcd's gRPC client spreads its requests over all members that accept connections, and the Kubernetes controller manager
// exits if two renewals of its lease hang. Patroni, which uses HTTP, needs the opposite: it retries the same member after an
// error, and moves only after a timeout.
func WithEarlyRejection(ctx context.Context) context.Context {
	return context.WithValue(ctx, earlyRejectionKey{}, true)
}

// BeginWait returns a context that limits how long a client's request waits for a leader, or for this member to become
// ready. The limit is the request timeout, unless [WithEarlyRejection] shortens it. Call end after the wait.
func (r *Replica) BeginWait(ctx context.Context) (_ context.Context, end func()) {
	if ctx.Value(earlyRejectionKey{}) != nil {
		return context.WithTimeout(ctx, r.Assessment().Timeouts.Patience)
	}
	return context.WithTimeout(ctx, r.RequestTimeout())
}

// leaderWait is one request's wait for a leader. It begins with the first call of await.
type leaderWait struct {
	replica *Replica
	limit   context.Context
	endWait func()
	pause   time.Duration // the last pause since the leader changed
}

// await waits briefly for a leader change, and returns an error if the request must give up. The wait is bounded because
// a new leader accepts requests only a moment after the change. The pauses therefore start short.
func (w *leaderWait) await(ctx context.Context, changed <-chan struct{}) error {
	if w.limit == nil {
		w.limit, w.endWait = w.replica.BeginWait(ctx)
	}
	w.pause = min(max(2*w.pause, minBusyPause), w.replica.cfg.ElectionTimeout/20)
	t := time.NewTimer(w.pause)
	defer t.Stop()
	select {
	case <-changed:
		w.pause = 0
		return nil
	case <-t.C:
		return nil
	case <-w.replica.state.stop:
		return ErrStopped
	case <-w.limit.Done():
		return fmt.Errorf("%w (%w)", ErrNoLeader, w.limit.Err())
	}
}

func (w *leaderWait) end() {
	if w.limit != nil {
		w.endWait()
	}
}
