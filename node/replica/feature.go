package replica

import (
	"context"
	"net"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/transport"
)

// PeerBuilds is what [Replica.PeerBuilds] found out about the other members of the configuration.
type PeerBuilds struct {
	// Lowest is the lowest feature level of a build, at most that of this one.
	Lowest int
	// Silent is the number of members that did not answer.
	Silent int
	// NoLineage is the number of members that answered, and do not know the lineage that this member knows.
	NoLineage int
}

// PeerBuilds asks every other member of the configuration for the feature level of its build, for at most an
// election timeout.
func (r *Replica) PeerBuilds(ctx context.Context) PeerBuilds {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.ElectionTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	found, self := PeerBuilds{Lowest: kernel.BuildFeatureLevel}, r.cfg.Mux.Identity()
	for _, p := range r.Servers() {
		if p.ID == r.cfg.ID {
			continue
		}
		wg.Go(func() {
			c, peer, err := dialMember(ctx, r.cfg.Network, p.Addr, self)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				found.Silent++
				return
			}
			_ = c.Close() // the preamble was all that is needed
			found.Lowest = min(found.Lowest, int(peer.FeatureLevel))
			if peer.Lineage != self.Lineage {
				found.NoLineage++
			}
		})
	}
	wg.Wait()
	return found
}

// dialMember opens a connection to the member at addr and returns its identity. The first builds send none, and
// close a connection that begins with one. A busy member of this build closes connections, too. So one that
// seems to be of the first builds is dialled again some times. If that fails it is one of them.
func dialMember(ctx context.Context, nw transport.Network, addr string, self transport.ClusterIdentity) (net.Conn, transport.ClusterIdentity, error) {
	c, peer, err := transport.DialProto(ctx, nw, addr, transport.ProtoMember, self)
	for pause := redialPause; err == nil && peer == (transport.ClusterIdentity{}) && pause <= redialLongest; pause *= 2 {
		select {
		case <-ctx.Done():
			return c, peer, nil
		case <-time.After(pause):
		}
		again, its, err := transport.DialProto(ctx, nw, addr, transport.ProtoMember, self)
		if err != nil {
			return c, peer, nil
		}
		_ = c.Close() // nothing was sent on it
		c, peer = again, its
	}
	return c, peer, err
}

const (
	redialPause   = 10 * time.Millisecond
	redialLongest = 80 * time.Millisecond
)

// FeatureLevel returns the cluster's feature level as this member has applied it. Only operations up to
// that level may be proposed.
func (r *Replica) FeatureLevel() int {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.kernel.ClusterFeatureLevel()
}
