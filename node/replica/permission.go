package replica

import (
	"context"
	"math"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
)

// maxAccessRetries bounds how often a command is authorized again because users or roles changed concurrently.
const maxAccessRetries = 16

// CurrentAccess returns the users and roles in effect, or nil if they are unknown. It may block for three election
// timeouts. The result must not be modified.
//
// It tries to confirm them with the leader, and falls back to the latest local values so that an operator can inspect
// and back up a cluster that has lost its quorum. The local values never regress across a restart. They are unknown
// while the member is catching up with a leader, and if it has never caught up since it joined.
func (r *Replica) CurrentAccess() *access.Access {
	hasLeader := func() bool { return r.Status().LeaderID != 0 }
	// Shortly after startup, allow time for a leader to make contact.
	if wait := 2*r.timing.electionTimeout() - time.Since(r.opened); !r.Ready() && (wait > 0 || hasLeader()) {
		r.WaitReady(max(wait, r.timing.electionTimeout()))
	}
	if hasLeader() {
		ctx, cancel := context.WithTimeout(r.ctx, r.timing.electionTimeout())
		defer cancel()
		if view, err := r.Linearizable(ctx); err == nil {
			return view.Access
		}
	}
	catchingUp := r.conflict.Load() == nil && (!r.Ready() || !r.synced.Load())
	if catchingUp && hasLeader() {
		return nil
	}
	return r.lastKnownAccess()
}

// lastKnownAccess returns the users and roles according to the local state and log, or nil if that data lacks this
// member's client URLs. A member publishes its URLs after joining, so data that includes them also includes all earlier
// permission changes.
func (r *Replica) lastKnownAccess() *access.Access {
	var a *access.Access
	var members []kernel.Member
	if r.caughtUp() {
		v := r.Applied()
		a, members = v.Access, v.Members
	} else if p, complete := r.fullPreview.get(r.catchUpTo.Load(), math.MaxUint64); complete {
		a = p.Access()
		members = p.Members()
	}
	if !slices.ContainsFunc(members, func(m kernel.Member) bool { return m.ID == r.cfg.ID && len(m.ClientURLs) > 0 }) {
		return nil
	}
	return a
}

// caller is the origin of a privileged operation. The zero value is a guest.
type caller struct {
	internal bool
	allowed  func(*access.Access) bool
}

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// WithPermission returns a context for operations on behalf of a client. allowed reports whether the given users and
// roles permit the client to manage the cluster. It is called only while authentication is on, without any lock held.
func WithPermission(ctx context.Context, allowed func(*access.Access) bool) context.Context {
	return context.WithValue(ctx, callerKey{}, caller{allowed: allowed})
}

// Internal returns a context for internal cluster operations, which bypass authorization.
func Internal(ctx context.Context) context.Context {
	return context.WithValue(ctx, callerKey{}, caller{internal: true})
}

// Permitted reports whether a allows the caller in ctx to manage the cluster. A context not derived from
// [WithPermission] or [Internal] represents a guest, which is permitted only while authentication is disabled.
func Permitted(ctx context.Context, a *access.Access) bool {
	c := callerOf(ctx)
	return c.internal || !a.Enabled || c.allowed != nil && c.allowed(a)
}

// encodeAs encodes a command. If the command is privileged, it first checks the caller's permission and records the
// access revision. If the applied state was stale, the state machine rejects that revision.
func (s *state) encodeAs(ctx context.Context, c kernel.Command) ([]byte, error) {
	if p, ok := c.(kernel.Privileged); ok {
		switch a := s.Access(); {
		case !Permitted(ctx, a):
			return nil, ErrForbidden
		case callerOf(ctx).internal:
			p.Authorize(kernel.InternalRevision)
		default:
			p.Authorize(a.Revision)
		}
	}
	return kernel.AppendCommand(nil, c)
}
