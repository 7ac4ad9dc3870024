package cluster

import (
	"context"
	"errors"

	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
)

// A node that starts at a new address has either moved, or runs from a copy of a member's data directory. The only proof of
// a copy is that the original responds at the registered address. The copy then exits, and marks its directory, because a
// later start could take the original's place during a restart.

// hasNewAddress reports whether the advertised address differs from those of the last successful start.
func (c *Config) hasNewAddress(id datadir.Identity) bool { return !hasAddr(id.PeerURLs, c.peerAddr()) }

// checkNotCopy returns an error that wraps ErrCopy if this member's original responds at the registered address.
func (m *Member) checkNotCopy(ctx context.Context, registeredAddr string) error {
	if !m.cfg.hasNewAddress(m.identity.Get()) || hasAddr(m.cfg.PeerURLs, registeredAddr) || !m.mux.Identity().HasLineage() {
		return nil
	}
	r := queryPeer(ctx, m.cfg.Network, registeredAddr, "" /* from */)
	if !m.replica.Mover().IsDuplicate(r.ClusterInfo) {
		return ctx.Err() // a canceled query does not show that the original is down
	}
	return errors.Join(m.cfg.errCopy(m.id, registeredAddr), datadir.MarkAsCopy(m.cfg.DataDir, registeredAddr))
}

// watchForOriginal repeats checkNotCopy until the original responds or ctx is canceled, and returns the error. The
// original may have been unreachable at the start, or may have moved since it was copied.
func (m *Member) watchForOriginal(ctx context.Context) error {
	for wait.Sleep(ctx, moveRetryInterval) {
		registered, found := m.replica.Mover().QueryRegistration(ctx)
		if !found {
			registered = m.ownEntry()
		}
		for _, addr := range members.PeerAddrs(&registered) {
			if err := m.checkNotCopy(ctx, string(addr)); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}
