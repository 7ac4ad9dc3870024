package cluster

import (
	"context"
	"fmt"
)

// discover lets the discovery service set the initial members.
//
// A member that has registered, and has no log, was interrupted while it waited for the others, or it
// has lost its disk. To tell the two apart, raft/id is written before it registers. begun is the id in
// that file, or 0.
func (m *Member) discover(ctx context.Context, begun uint64) error {
	id := memberID(m.cfg.PeerURL, m.cfg.Token)
	if begun != id {
		registered, err := m.cfg.Discovery.Registered(ctx, id)
		if err != nil {
			return err
		}
		if registered {
			return fmt.Errorf("start: %s: member %016x is registered with the discovery service but has no log in this directory: %w; if its disk was lost, run 'holdfast member remove %016x', then add it again; if the cluster never formed, use a new discovery token",
				m.cfg.DataDir, id, ErrBootstrapped, id)
		}
		// The cluster's id is not known before the others are.
		if err := saveIdentity(m.cfg.DataDir, memberIdentity{Member: id, Cluster: clusterID([]uint64{id})}); err != nil {
			return err
		}
	}
	var err error
	m.cfg.Initial, err = m.cfg.Discovery.Join(ctx, id)
	return err
}
