package cluster

import (
	"io"
	"path/filepath"

	"holdfast/kernel"
	"holdfast/node/replica"
)

// IdleAccess returns the users and roles that protect an idle server. A new server has none, so
// authentication is off. A server that has left a cluster still holds its data and is protected by its users.
//
// It returns nil if the permissions are unknown: the old data is unreadable, or the server is becoming a member.
func (a *Agent) IdleAccess() *kernel.Access {
	if a.found.Load() {
		return nil
	}
	return a.retained
}

// JoinsAtStart reports whether this node was configured with addresses to join.
func (a *Agent) JoinsAtStart() bool { return len(a.cfg.Join)+len(a.cfg.RetryJoin) > 0 }

// isNewJoiner reports whether this is an idle server with join addresses and authentication disabled. Such a server
// cannot verify the credentials of the target cluster's users.
func (a *Agent) isNewJoiner() bool {
	access := a.IdleAccess()
	return access != nil && !access.Enabled && a.JoinsAtStart()
}

// SeeksCluster reports whether this is a new server with join addresses that has not yet found its cluster.
func (a *Agent) SeeksCluster() bool { return a.isNewJoiner() && a.view.Load().cluster == 0 }

// AwaitsConsent reports whether this is a new server with join addresses that is waiting to be admitted to a cluster
// that requires authentication.
func (a *Agent) AwaitsConsent() bool { return a.isNewJoiner() && a.ClusterRequiresAuth() }

// follows reports whether this idle server may join a cluster that its own operator did not specify. This prevents
// anyone who bootstraps an unprotected server from capturing nodes intended for another cluster.
func (a *Agent) follows(cluster uint64, lineage kernel.Lineage) bool {
	switch found := a.view.Load().cluster; {
	case a.cfg.Mode == Server && (a.retained == nil || a.retained.Enabled):
		return lineage == a.retainedLineage
	case !a.JoinsAtStart():
		return true
	case found != 0:
		return cluster == found
	}
	return a.contacted.Load()
}

// loadRetained loads the users that protect an idle server, from the first of dirs that has authentication enabled.
// After an error the users remain unknown.
func (a *Agent) loadRetained(dirs []string) error {
	for _, dir := range dirs {
		id, hasLog, err := loadIdentity(dir)
		if err != nil {
			return err
		}
		if !hasLog {
			continue
		}
		a.retainedLineage = id.Lineage
		m, err := replica.OpenStopped(filepath.Join(dir, raftDir), io.Discard)
		if err == nil {
			err = m.Close()
		}
		if err != nil {
			return err
		}
		a.formerPeers = nil
		for _, s := range m.Servers {
			a.formerPeers = append(a.formerPeers, s.Addr)
		}
		if m.State.Access().Enabled {
			a.retained = m.State.Access()
			return nil
		}
	}
	a.retained = new(kernel.Access)
	return nil
}
