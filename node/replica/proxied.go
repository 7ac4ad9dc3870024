package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/transport"
)

// proxiedAnswers counts the answers that other members have given to clients of this one before it
// served them itself. What a client reads from a member must never go back in time, so this
// member's own state must not be older than those answers:
//
//   - An answer that is given before this member serves is counted. The first local read after that
//     makes a linearizable read first, which is as new as any answer before it. A member that starts
//     does the same, because it does not know what was answered for it before.
//   - If an answer arrives after this member has begun to serve, it is given to the client only
//     after a linearizable read here.
//
// mu makes sure that each answer is handled in exactly one of the two ways.
type proxiedAnswers struct {
	mu      sync.Mutex
	serving chan struct{} // closed when this member begins to serve; nil if nobody waits for it
	count   atomic.Uint64 // 0: the local state is as new as all of them
}

// Ready reports whether this member serves its clients itself.
func (r *Replica) Ready() bool { return r.serving.Load() || r.checkServing() == nil }

// NeedsProxy reports whether other members should answer the clients of this one: it has not caught
// up, and as far as it knows the others belong to its cluster and agree on its log. Without a
// lineage it cannot tell them from the members of another cluster with the same ID.
func (r *Replica) NeedsProxy() bool {
	return !r.Ready() && r.conflict.Load() == nil && r.Identity().Lineage != [16]byte{}
}

// Identity returns what this member tells other members about its cluster.
func (r *Replica) Identity() transport.ClusterIdentity { return r.cfg.Mux.Identity() }

// startServing ends the time in which other members answer for this one.
func (r *Replica) startServing() {
	p := &r.proxied
	p.mu.Lock()
	defer p.mu.Unlock()
	r.serving.Store(true)
	if p.serving != nil {
		close(p.serving)
		p.serving = nil
	}
}

// StopServing lets other members answer the clients of this one, which is about to leave the cluster.
// Requests that have begun are completed.
func (r *Replica) StopServing() {
	r.retired.Store(true)
	r.serving.Store(false)
}

// WaitReady waits until this member serves its clients itself, but no longer than timeout. It reports
// whether it does.
func (r *Replica) WaitReady(timeout time.Duration) bool {
	p := &r.proxied
	p.mu.Lock()
	if p.serving == nil {
		p.serving = make(chan struct{})
	}
	serving := p.serving
	p.mu.Unlock()
	if r.Ready() {
		return true
	}
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-serving:
	case <-t.C:
	case <-r.stop:
	}
	return r.Ready()
}

// AllowProxiedAnswer must be called before a client of this member gets another member's answer. After
// an error the client must not get it, since later answers might be older.
func (r *Replica) AllowProxiedAnswer(ctx context.Context) error {
	r.proxied.mu.Lock()
	serving := r.serving.Load()
	if !serving {
		r.proxied.count.Add(1)
	}
	r.proxied.mu.Unlock()
	if !serving {
		return nil
	}
	_, err := r.Linearizable(ctx)
	return err
}

// catchUpWithProxied makes the local state at least as new as every proxied answer.
func (r *Replica) catchUpWithProxied() error {
	n := r.proxied.count.Load()
	if n == 0 {
		return nil
	}
	if _, err := r.Linearizable(context.Background()); err != nil {
		return err
	}
	r.proxied.count.CompareAndSwap(n, 0)
	return nil
}

// catchUpAtStart makes this member ready for local reads without waiting for the first client. Later there may be no
// leader.
func (r *Replica) catchUpAtStart() {
	for !r.WaitReady(r.cfg.ElectionTimeout) || r.catchUpWithProxied() != nil {
		select {
		case <-r.stop:
			return
		case <-time.After(r.cfg.Tick):
		}
	}
}

// RequestTimeout returns the longest time that a request waits for the cluster.
func (r *Replica) RequestTimeout() time.Duration { return r.cfg.RequestTimeout() }
