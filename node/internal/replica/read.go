package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/node/health"
	"holdfast/node/internal/request"
	"holdfast/node/internal/wait"
	"holdfast/node/internal/watch"

	"github.com/hashicorp/raft"
)

// View is a point-in-time view of the kernel's state, with this member's raft term at that time.
type View struct {
	*kernel.View
	Term uint64

	readIndex kernel.LogIndex // for the observer; 0 in a local read
}

// Local returns the applied state. It may be stale, but successive reads are monotonic. It contacts the leader only on
// the first call after startup.
func (r *Replica) Local() (View, error) {
	if err := r.checkLocalRead(); err != nil {
		return View{}, err
	}
	return r.localView()
}

// checkLocalRead returns nil if the applied state is at least as new as any that this member has served before.
func (r *Replica) checkLocalRead() error {
	if err := r.gate.checkServing(); err != nil {
		return err
	}
	return r.syncOnce()
}

// localView returns the applied state, even if this member is not ready. It fails if the data has been dropped.
func (r *Replica) localView() (View, error) {
	var view View
	if r.state.hasTTLs.Load() {
		// Cluster time advances only with log entries, so the remaining TTLs need a correction.
		view.View = r.state.viewWithClock(r.cfg.Tick)
	} else {
		view.View = r.state.view()
	}
	if view.DataDropped {
		return View{}, errDropped
	}
	// Read after the state, so that it is at least the term of the last applied entry.
	view.Term = r.currentRaft().CurrentTerm()
	return view, nil
}

// Linearizable returns a state that includes every write acknowledged by any member before the call. It may return
// ErrNoLeader, ErrTimeout, ErrNotReady or ErrStopped, and is always safe to retry.
func (r *Replica) Linearizable(ctx context.Context) (view View, err error) {
	if err := r.gate.checkServing(); err != nil {
		return View{}, err
	}
	if observer := r.cfg.Observer; observer != nil {
		served := observer.Reading()
		defer func() {
			if err == nil {
				served(uint64(view.readIndex), uint64(view.AppliedIndex))
			}
		}()
	}

	// Fast path: the leader has usually applied the read index already, and needs no timeout.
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
	view, err = r.retryLinearizable(ctx)
	r.counters.countRead(err)
	return view, err
}

// retryLinearizable obtains a read index from the leader, waits until it is applied, and returns the resulting view.
// While there is no leader, it retries until ctx is done or the wait for a leader ends.
func (r *Replica) retryLinearizable(ctx context.Context) (View, error) {
	waiter := leaderWait{replica: r}
	defer waiter.end()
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
			return View{}, request.Reject(err)
		}
		if err := waiter.await(ctx, changed); err != nil {
			return View{}, err
		}
	}
}

// viewAt returns a local view that includes index. It rechecks the index because a raft restart can restore an older
// snapshot at any time.
func (r *Replica) viewAt(index kernel.LogIndex) (View, error) {
	if err := r.gate.checkServing(); err != nil {
		return View{}, err
	}
	v, err := r.localView()
	if err != nil {
		return View{}, err
	}
	if v.AppliedIndex < index {
		return View{}, ErrNotReady
	}
	v.readIndex = index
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
	index, err := r.readIndexer.joinRound(ctx)
	return index, err == nil
}

// readIndex returns a log index that includes every write that was acknowledged before the call.
func (r *Replica) readIndex(ctx context.Context) (kernel.LogIndex, error) {
	if r.currentRaft().State() == raft.Leader {
		return r.readIndexer.readIndex(ctx)
	}
	return r.forwardClient.ReadIndex(ctx)
}

// Watch starts a v2 watch. It returns ErrNotReady, ErrStopped, ErrForbidden, or a *kernel.Error with code 401 if
// the events are no longer in the event history.
func (r *Replica) Watch(request watch.V2Request) (*watch.Watcher, error) {
	if err := r.checkLocalRead(); err != nil {
		return nil, err
	}
	r.counters.watchRequests.Add(1)
	r.state.awaitPublished()

	watcher, err := r.state.v2Hub.Watch(request)
	// Translate the hub's errors to those that callers of the replica check for.
	switch {
	case err == nil:
		watcher.Term = r.raft.term() // read after the state, so that it is at least the term of the last applied entry
	case errors.Is(err, watch.ErrClosed):
		err = ErrStopped
	case errors.Is(err, watch.ErrForbidden):
		err = ErrForbidden
	}
	return watcher, err
}

// Watchers returns the number of waiting watchers.
func (r *Replica) Watchers() int { return int(r.state.v2Hub.Stats().Watchers) }

// syncOnce performs a linearizable read, unless one has succeeded since startup. Before that read, the applied state
// may be arbitrarily old.
func (r *Replica) syncOnce() error {
	if r.gate.synced.Load() {
		return nil
	}
	if _, err := r.Linearizable(context.Background()); err != nil {
		return err
	}
	r.gate.synced.Store(true)
	return nil
}

// Replayed reports whether this member has applied the log that it had when it started.
func (r *Replica) Replayed() bool { return r.gate.caughtUp() }

// Synced reports whether this member has applied every entry that was committed before it started.
func (r *Replica) Synced() bool { return r.gate.synced.Load() }

// catchUpAtStart prepares this member for local reads eagerly, because there may be no leader when the first request
// arrives.
func (r *Replica) catchUpAtStart() {
	if !r.WaitReady(r.ctx) {
		return
	}
	for r.syncOnce() != nil { // retry until a leader confirms a read
		if !wait.Sleep(r.ctx, r.cfg.Tick) {
			return
		}
	}
}

// CurrentAccess returns the users and roles in effect, or nil if they are unknown. It may block for three election
// timeouts. The result must not be modified.
//
// It tries to confirm them with the leader, and falls back to the latest local values so that an operator can inspect
// and back up a cluster that has lost its quorum. The local values never regress across a restart. They are unknown
// while the cluster is being created, while the member is catching up with a leader, and if it has never caught up
// since it joined.
func (r *Replica) CurrentAccess() *access.Access {
	hasLeader := func() bool { return r.Status().LeaderID != 0 }
	// Shortly after startup, allow time for a leader to make contact.
	grace := 2*r.timing.ElectionTimeout() - time.Since(r.opened)
	if !r.Ready() && (grace > 0 || hasLeader()) {
		ctx, cancel := context.WithTimeout(r.ctx, max(grace, r.timing.ElectionTimeout()))
		r.WaitReady(ctx)
		cancel()
	}
	if hasLeader() {
		ctx, cancel := context.WithTimeout(r.ctx, r.timing.ElectionTimeout())
		defer cancel()
		if view, err := r.Linearizable(ctx); err == nil {
			return view.Access
		}
	}
	catchingUp := r.gate.conflict.Load() == nil && (!r.Ready() || !r.gate.synced.Load())
	if catchingUp && hasLeader() {
		return nil
	}
	return r.lastKnownAccess()
}

// lastKnownAccess returns the users and roles according to the local state and log, or nil if that data lacks this
// member's client URLs. A member publishes its URLs after joining, so data that includes them also includes all earlier
// permission changes. The initial members publish theirs before the first leader may enable authentication, so the result
// is also nil until it has done so, or has set the cluster version.
func (r *Replica) lastKnownAccess() *access.Access {
	var a *access.Access
	var members []kernel.Member
	var version string
	if r.gate.caughtUp() {
		v := r.Applied()
		a = v.Access
		members = v.Members
		version = v.ClusterVersion
	} else if p, complete := r.preview.get(r.gate.catchUpTo.Load()); complete {
		a = p.Access()
		members = p.Members()
		version = p.ClusterVersion()
	}
	hasOwnURLs := func(m kernel.Member) bool { return m.ID == r.cfg.ID && len(m.ClientURLs) > 0 }
	if !slices.ContainsFunc(members, hasOwnURLs) || version == "" && !a.Enabled {
		return nil
	}
	return a
}

// The following methods read the applied state, whether or not this member is ready.

// Cluster returns the applied cluster metadata, even if this member is not ready.
func (r *Replica) Cluster() (members []kernel.Member, version string, settings []kernel.MemberSettings) {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	k := r.state.kernel
	return k.Members(), k.ClusterVersion(), k.MemberSettings()
}

// Applied returns the applied state, even if this member is not ready. After a restart it may be older than state that
// the member served earlier, and it lacks the keys and leases if [kernel.View.DataDropped] is set.
func (r *Replica) Applied() *kernel.View { return r.state.view() }

// Usage returns the size and the quota of the applied state. Unlike Applied, it does not trigger copy-on-write.
func (r *Replica) Usage() kernel.Usage {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.kernel.Usage()
}

// StoreStats returns the kernel's counters.
func (r *Replica) StoreStats() kernel.Stats {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.kernel.Stats()
}

// HistoryHashAt returns the history hash at one of the last 4,096 applied log indices. Index 0 selects the latest.
func (r *Replica) HistoryHashAt(index kernel.LogIndex) (health.HistoryHash, bool) {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.hashes.get(index)
}

// StateHash returns a digest of the client-visible state, and the history hash at the same log index. It reads the
// whole state without blocking writes. It returns ErrNotReady while the data has been dropped for a snapshot.
func (r *Replica) StateHash() (string, health.HistoryHash, error) {
	r.state.mu.Lock()
	dropped := r.state.dropped.Load()
	snapshot := r.state.kernel.Snapshot()
	history := r.state.kernel.HistoryHash()
	r.state.mu.Unlock()
	if dropped {
		return "", health.HistoryHash{}, errDropped
	}
	return snapshot.StateHash(), health.HistoryHash{Index: snapshot.AppliedIndex(), Hash: history}, nil
}

// FeatureLevel returns the applied cluster feature level. Only operations up to that level may be proposed.
func (r *Replica) FeatureLevel() int { return r.state.featureLevel() }

// MemberRemoved reports whether this member has applied the removal of a member.
func (r *Replica) MemberRemoved(id uint64) bool { return r.state.view().MemberRemoved(id) }

// Access returns the applied users and roles. They may be stale, and are empty on a joining member, so use them only
// for commands and watches, which are checked again later. Use [Replica.CurrentAccess] for all other decisions. The
// result must not be modified.
func (r *Replica) Access() *access.Access { return r.state.access.Load() }

// V3Hub returns the hub of the v3 watches.
func (r *Replica) V3Hub() *watch.V3Hub { return r.state.v3Hub }

// Login returns the login with the given token hash and its remaining lifetime in cluster time, or nil if there is
// none. Unlike Applied, it does not trigger copy-on-write.
func (r *Replica) Login(tokenHash string) (_ *access.Login, remaining clustertime.Time) {
	l := r.state.logins.Load().Get(tokenHash)
	if l == nil {
		return nil, 0
	}
	return l, l.Deadline - clustertime.Time(r.state.now.Load())
}
