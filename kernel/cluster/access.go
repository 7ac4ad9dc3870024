package cluster

import (
	"io"
	"path/filepath"

	"holdfast/kernel"
	"holdfast/kernel/replica"
)

// IdleAccess returns the users and roles that protect a server without a member. A new server has none, so
// authentication is off. A server that has left a cluster still holds its data and is protected by its users.
//
// It returns nil if the permissions are unknown: the old data is unreadable, or the server is becoming a member.
func (a *Agent) IdleAccess() *kernel.Access {
	if a.found.Load() {
		return nil
	}
	return a.retained
}

// AwaitsConsent reports whether this is a new server that was started to join a cluster with authentication, which has
// not admitted it yet. It belongs to that cluster's operator, whose credentials it cannot check.
func (a *Agent) AwaitsConsent() bool {
	access := a.IdleAccess()
	return access != nil && !access.Enabled && a.JoinsAtStart() && a.ClusterRequiresAuth()
}

// JoinsAtStart reports whether this node was configured with addresses to join.
func (a *Agent) JoinsAtStart() bool { return len(a.cfg.Join)+len(a.cfg.RetryJoin) > 0 }

// retainedAccess returns the users and roles of the first of some data directories that has authentication on.
func retainedAccess(dirs []string) (*kernel.Access, error) {
	for _, dir := range dirs {
		if !HasMember(dir) {
			continue
		}
		m, err := replica.OpenStopped(filepath.Join(dir, raftDir), io.Discard)
		if err != nil {
			return nil, err
		}
		a := m.State.Access()
		if err := m.Close(); err != nil || a.Enabled {
			return a, err
		}
	}
	return new(kernel.Access), nil
}
