package node

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"

	"holdfast/kernel"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/node/watchv3"
)

// V3 provides the operations of the v3 key space. Its methods are safe for concurrent use.
//
// Roles have no permissions for v3 keys, so every operation fails with ErrUnauthenticated while authentication is
// enabled. A member that is still catching up after its start waits for up to [Node.RequestTimeout], because clients do
// not retry writes. If the store rejects an operation, the error is one of package mvcc or lease. All other errors are as
// for [Member].
type V3 struct{ m *Member }

// V3 returns the member's v3 key space.
func (m *Member) V3() V3 { return V3{m} }

// Do executes an operation atomically. A write returns once this member has applied it. A read is linearizable, unless
// serializable is set; it may then be stale, but is never older than an earlier read from this member.
func (v V3) Do(ctx context.Context, op mvcc.Op, serializable bool) (mvcc.Result, error) {
	if err := mvcc.Validate(op); err != nil {
		return mvcc.Result{}, err
	}
	if !mvcc.ReadOnly(op) {
		result, err := v.propose(ctx, &kernel.V3Write{Op: op})
		return result.Result, err
	}
	view, err := v.read(ctx, serializable)
	if err != nil {
		return mvcc.Result{}, err
	}
	return view.V3.Keys.Do(op, nil)
}

// Compact discards the history before a revision, and returns the current revision.
func (v V3) Compact(ctx context.Context, revision int64) (current int64, _ error) {
	result, err := v.propose(ctx, &kernel.Compact{Revision: revision})
	return result.Revision, err
}

// Grant creates a lease with a TTL in seconds, and returns its ID and actual TTL. If id is 0, the ID is a random positive
// number, so that it is not reused even after a restore.
func (v V3) Grant(ctx context.Context, id, ttl int64) (_ lease.Lease, revision int64, _ error) {
	if id == 0 {
		id = 1 + rand.Int64N(math.MaxInt64)
	}
	result, err := v.propose(ctx, &kernel.GrantLease{ID: id, TTL: ttl})
	if err != nil {
		return lease.Lease{}, 0, err
	}
	return lease.Lease{ID: id, TTL: result.TTLs[0]}, result.Revision, nil
}

// Renew restarts the TTLs of up to kernel.MaxRenewals leases. It returns the TTL of each in seconds, or 0 for a lease that
// does not exist. A renewal is replicated like a write, so it survives a leader change.
func (v V3) Renew(ctx context.Context, ids []int64) (ttls []int64, revision int64, _ error) {
	result, err := v.propose(ctx, &kernel.RenewLeases{IDs: ids})
	return result.TTLs, result.Revision, err
}

// Revoke removes a lease and its keys.
func (v V3) Revoke(ctx context.Context, id int64) (revision int64, _ error) {
	result, err := v.propose(ctx, &kernel.RevokeLease{ID: id})
	return result.Revision, err
}

// View returns a linearizable view, for reading leases.
func (v V3) View(ctx context.Context) (View, error) { return v.read(ctx, false) }

// Revision returns the revision that this member has applied. It checks no permissions.
func (v V3) Revision() int64 { return v.m.replica.V3Hub().Revision() }

func (v V3) read(ctx context.Context, serializable bool) (view View, err error) {
	v.awaitReady(ctx)
	if serializable {
		view, err = v.m.replica.Local()
	}
	if !serializable || err == nil && view.Access.Enabled { // authentication may have been disabled since
		view, err = v.m.replica.Linearizable(ctx)
	}
	if err == nil && view.Access.Enabled {
		return View{}, ErrUnauthenticated
	}
	return view, err
}

// propose applies a command. Its AccessRevision is 0, so the kernel rejects it if authentication is enabled by then.
func (v V3) propose(ctx context.Context, command kernel.V3Command) (kernel.V3Result, error) {
	v.awaitReady(ctx)
	if v.m.Access().Enabled { // keep unauthenticated clients from writing to the log
		if _, err := v.read(ctx, false); err != nil {
			return kernel.V3Result{}, err
		}
	}
	switch result, err := v.m.replica.Propose(ctx, command); {
	case errors.Is(err, kernel.ErrLimit):
		return kernel.V3Result{}, mvcc.ErrTooLarge
	case err != nil:
		return kernel.V3Result{}, err
	case result.Err != nil:
		return kernel.V3Result{}, ErrUnauthenticated
	default:
		return *result.V3, result.V3.Err
	}
}

// awaitReady waits for the member to catch up. If it does not, the operation that follows returns ErrNotReady.
func (v V3) awaitReady(ctx context.Context) {
	const steps = 50 // WaitReady cannot be canceled
	for i := 0; i < steps && !v.m.replica.Ready() && ctx.Err() == nil; i++ {
		v.m.replica.WaitReady(v.m.node.RequestTimeout() / steps)
	}
}

// WatchStream is a set of v3 watches. See [watchv3.Stream] for its methods.
type WatchStream struct {
	*watchv3.Stream
	m *Member
}

// Watch returns a stream without watches, which the caller must close. The stream never starts before a revision that
// this member has served.
func (v V3) Watch(ctx context.Context) (WatchStream, error) {
	if _, err := v.read(ctx, true); err != nil {
		return WatchStream{}, err
	}
	return WatchStream{v.m.replica.V3Hub().NewStream(), v.m}, nil
}

// Check returns ErrUnauthenticated if authentication has been enabled. The caller must call it after Add, and must close
// the stream after an error.
func (s WatchStream) Check() error {
	if s.m.Access().Enabled {
		return ErrUnauthenticated
	}
	return nil
}

// Poll is like [watchv3.Stream.Poll], but also returns the error of Check. No event is delivered that was applied after
// authentication was enabled.
func (s WatchStream) Poll(send func(watchv3.Response) error) error {
	err := s.Stream.Poll(func(r watchv3.Response) error {
		if err := s.Check(); err != nil {
			return err
		}
		return send(r)
	})
	if err != nil {
		return err
	}
	return s.Check()
}
