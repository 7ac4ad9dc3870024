package replica

import (
	"context"
	"math"
	"slices"
	"time"

	"holdfast/kernel"
)

// maxAccessRetries bounds how often a command is authorized again because users or roles changed concurrently.
const maxAccessRetries = 16

// CurrentAccess returns the users and roles that are in effect, or nil if this member cannot tell. It may block for
// three election timeouts. The result is shared: do not modify it.
//
// It confirms them with the leader. If that fails, it returns the latest ones on this member, so that an operator can
// inspect and save a cluster that has lost its quorum. These are never older than before a restart. They are unknown
// while the member is catching up with a leader, and if it has never caught up since it joined.
func (r *Replica) CurrentAccess() *kernel.Access {
	hasLeader := func() bool { return r.Status().LeaderID != 0 }
	// A member that has just started may be about to hear from a leader.
	if wait := 2*r.cfg.ElectionTimeout - time.Since(r.opened); !r.Ready() && (wait > 0 || hasLeader()) {
		r.WaitReady(max(wait, r.cfg.ElectionTimeout))
	}
	if hasLeader() {
		ctx, cancel := context.WithTimeout(r.ctx, r.cfg.ElectionTimeout)
		defer cancel()
		if view, err := r.Linearizable(ctx); err == nil {
			return view.Access
		}
	}
	catchingUp := r.conflict.Load() == nil && (!r.Ready() || r.proxied.count.Load() != 0)
	if catchingUp && hasLeader() {
		return nil
	}
	return r.lastKnownAccess()
}

// lastKnownAccess returns the users and roles in this member's state and log, or nil if that may be only the beginning
// of the cluster's history. A member publishes its client URLs after it has joined, so a state that includes them also
// includes every change of permissions from before.
func (r *Replica) lastKnownAccess() *kernel.Access {
	var a *kernel.Access
	var members []kernel.Member
	if r.caughtUp() {
		v := r.Applied()
		a, members = v.Access, v.Members
	} else if p, complete := r.fullPreview.get(r.catchUpTo.Load(), math.MaxUint64); complete {
		a, members = p.Access(), p.Members()
	}
	if !slices.ContainsFunc(members, func(m kernel.Member) bool { return m.ID == r.cfg.ID && len(m.ClientURLs) > 0 }) {
		return nil
	}
	return a
}

// caller is the origin of a privileged operation. The zero value is a guest.
type caller struct {
	internal bool
	allowed  func(*kernel.Access) bool
}

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// WithPermission returns a context for operations on behalf of a client. allowed reports whether the given users and
// roles permit the client to manage the cluster. It is called only while authentication is on, without any lock held.
func WithPermission(ctx context.Context, allowed func(*kernel.Access) bool) context.Context {
	return context.WithValue(ctx, callerKey{}, caller{allowed: allowed})
}

// Internal returns a context for operations that the cluster performs by itself, which need no permission.
func Internal(ctx context.Context) context.Context {
	return context.WithValue(ctx, callerKey{}, caller{internal: true})
}

// Permitted reports whether a permits the caller in ctx to manage the cluster. A context from neither [WithPermission]
// nor [Internal] is a guest's, and is permitted only while authentication is off.
func Permitted(ctx context.Context, a *kernel.Access) bool {
	c := callerOf(ctx)
	return c.internal || !a.Enabled || c.allowed != nil && c.allowed(a)
}

// encodeAs encodes a command. For a privileged one, it first checks the caller's permission and sets the access
// revision that grants it. The applied state may be stale: the state machine then rejects the revision.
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
