package replica

import (
	"context"

	"holdfast/kernel"
	"holdfast/transport"
)

// SupportedFeatureLevel returns the highest feature level that the builds of all members support, or 0 if a member does
// not respond within an election timeout.
func (r *Replica) SupportedFeatureLevel(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.ElectionTimeout)
	defer cancel()
	level := kernel.BuildFeatureLevel
	for _, p := range r.Servers() {
		if p.ID == r.cfg.ID {
			continue
		}
		c, peer, err := transport.DialProto(ctx, r.cfg.Network, p.Addr, transport.ProtoMember, r.cfg.Mux.Identity())
		if err != nil {
			return 0
		}
		_ = c.Close() // only the preamble is needed
		level = min(level, int(peer.FeatureLevel))
	}
	return level
}

// FeatureLevel returns the cluster's feature level as this member has applied it. Only operations up to
// that level may be proposed.
func (r *Replica) FeatureLevel() int {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.kernel.ClusterFeatureLevel()
}
