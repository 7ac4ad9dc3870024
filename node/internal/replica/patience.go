package replica

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holdfast/node/internal/members"
)

// patience decides how long a request waits for a leader, or for this member to become ready.
//
// A request normally waits for the whole request timeout, so that an election causes no errors. But etcd's clients
// spread their requests over all members that accept connections, and the Kubernetes controller manager exits if two
// renewals of its lease hang. So once requests have been waiting for a while, new ones give up early and can be retried
// on another member. They still wait a little, because a client with one endpoint has a limited number of attempts.
type patience struct {
	mu      sync.Mutex
	waiting int
	// The current or last outage began with its first wait, and lasts until its last wait has ended.
	began, ended time.Time
}

// begin records that a request starts to wait. The request must give up when the returned context is done, and call end
// afterward. With the default timeout, a request gives up after 1 s if it arrives more than 3 s into an outage.
func (p *patience) begin(ctx context.Context, requestTimeout time.Duration) (_ context.Context, end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.joinOutage(time.Now(), requestTimeout)
	p.waiting++
	timeout := requestTimeout
	if time.Since(p.began) > requestTimeout/2 {
		timeout = requestTimeout / 6
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	return ctx, func() {
		cancel()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.waiting--
		p.ended = time.Now()
	}
}

// noteUnanswered records that a request has waited in vain, since sentAt, for the response of a leader.
func (p *patience) noteUnanswered(sentAt time.Time, requestTimeout time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.joinOutage(sentAt, requestTimeout)
	p.ended = time.Now()
}

// joinOutage counts a wait that began at the given time toward the current outage, or starts a new one. p.mu must be held.
func (p *patience) joinOutage(began time.Time, requestTimeout time.Duration) {
	isOver := p.waiting == 0 && time.Since(p.ended) > requestTimeout/2
	if isOver || began.Before(p.began) {
		p.began = began
	}
}

// BeginWait returns a context that limits how long a client's request waits for a leader, or for this member to become
// ready. The limit is at most the request timeout, and shorter during a long outage. Call end after the wait.
func (r *Replica) BeginWait(ctx context.Context) (_ context.Context, end func()) {
	if voters := r.Voters(); len(voters) == 1 && voters[0].ID == r.cfg.ID { // no other member can serve the request
		return context.WithTimeout(ctx, r.RequestTimeout())
	}
	if r.isStraggler() {
		return r.patience.begin(ctx, r.cfg.RequestTimeout()) // a slow disk raises the current timeout
	}
	return r.patience.begin(ctx, r.RequestTimeout())
}

// isStraggler reports whether this member's disk is very slow, while a quorum of other voters is much faster. A follower
// applies an entry only after it has synced it, so each request would take several syncs. A straggler therefore acts as
// if it had no leader. If all disks are slow, or a quorum needs this one, clients would be no better off elsewhere.
//
// A member is also a straggler while it installs a snapshot, because it applies nothing during the install.
func (r *Replica) isStraggler() bool {
	if r.transport.Installing() {
		return true
	}
	own, isSlow := r.timing.SlowWrite()
	if !isSlow {
		return false
	}
	voters := members.Voters(members.Latest(r.currentRaft()))
	faster := 0
	for _, l := range r.measureLinks(voters) {
		if slowerFactor*l.Latency < own {
			faster++
		}
	}
	return faster > len(voters)/2
}

// leaderWait is one request's wait for a leader. It begins with the first call of await.
type leaderWait struct {
	replica *Replica
	limit   context.Context
	endWait func()
}

// await waits briefly for a leader change, and returns an error if the request must give up. The wait is bounded because
// the change may have happened before the caller obtained the channel.
func (w *leaderWait) await(ctx context.Context, changed <-chan struct{}) error {
	if w.limit == nil {
		w.limit, w.endWait = w.replica.BeginWait(ctx)
	}
	t := time.NewTimer(w.replica.cfg.ElectionTimeout / 10)
	defer t.Stop()
	select {
	case <-changed:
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
