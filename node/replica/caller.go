package replica

import (
	"context"

	"holdfast/kernel"
	"holdfast/kernel/access"
)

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
		switch a := s.access.Load(); {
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
