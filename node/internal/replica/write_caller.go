package replica

import (
	"fmt"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/internal/request"
)

// Caller is the origin of a proposal. It determines whether a [kernel.Privileged] command is allowed. The zero value is
// [Unprivileged].
type Caller struct {
	internal bool
	allowed  func(*access.Access) bool
}

// Unprivileged returns a caller that may manage the cluster only while authentication is disabled. It is the caller
// for a guest, and for commands that are not privileged.
func Unprivileged() Caller { return Caller{} }

// Client returns the caller for a client with credentials. allowed reports whether the given users and roles permit the
// client to manage the cluster. It is called only while authentication is enabled, without any lock held.
func Client(allowed func(*access.Access) bool) Caller { return Caller{allowed: allowed} }

// Internal returns the caller for the cluster's own operations, which bypass authorization.
func Internal() Caller { return Caller{internal: true} }

// Permitted reports whether a allows the caller to manage the cluster.
func (c Caller) Permitted(a *access.Access) bool {
	if c.internal || !a.Enabled {
		return true
	}
	return c.allowed != nil && c.allowed(a)
}

// encodeAs encodes a command. If the command is privileged, it first checks the caller's permission and records the
// access revision. If the applied state was stale, the state machine rejects that revision.
func (s *state) encodeAs(caller Caller, c kernel.Command) ([]byte, error) {
	privileged, ok := c.(kernel.Privileged)
	if !ok {
		return s.encode(c)
	}

	permissions := s.access.Load()
	if !caller.Permitted(permissions) {
		return nil, ErrForbidden
	}
	if caller.internal {
		privileged.Authorize(kernel.InternalRevision)
	} else {
		privileged.Authorize(permissions.Revision)
	}
	return s.encode(c)
}

// encode encodes a command for a proposal, unless a member of an earlier release could fail to decode it. The commands of
// the first release take no lock.
func (s *state) encode(c kernel.Command) ([]byte, error) {
	if required := s.requiredLevel(c); required > 0 && required > s.featureLevel() {
		return nil, request.Reject(fmt.Errorf(
			"the request needs feature level %d, which the cluster has not reached; upgrade all members", required))
	}
	return kernel.AppendCommand(nil, c)
}
