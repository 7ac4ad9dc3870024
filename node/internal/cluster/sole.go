package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/transport/link"
)

// awaitNoFormerCluster delays a new member that would form a cluster alone, while a cluster that lists this member keeps
// connecting to it. It returns the open peer port, or nil if there is nothing to wait for.
//
// Such a member has no peers to ask whether it has run before. kubeadm's first node keeps listing only itself after the
// cluster has grown, and would serve an empty store next to that cluster once its data is lost.
func awaitNoFormerCluster(ctx context.Context, cfg *Config) (*transport.Mux, error) {
	expectsNoPeers := len(cfg.Initial) == 0 && cfg.DefaultPeerURLs && members.IsLoopback(cfg.peerURL())
	if expectsNoPeers || len(cfg.Initial) > 1 || cfg.Existing || datadir.HasMember(cfg.DataDir) {
		return nil, nil
	}
	mux, err := listenPeer(*cfg, transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel})
	if err != nil {
		return nil, err
	}
	links := mux.Listener(transport.ProtoLink)
	dialers := make(chan string, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer links.Close()
	wg.Go(func() { reportDialers(links, dialers) })

	// A leader retries a member at least twice per election timeout.
	silence := time.NewTimer(cmp.Or(cfg.Replica.ElectionTimeout, replica.DefaultElectionTimeout) / 2)
	defer silence.Stop()
	for {
		select {
		case <-silence.C:
			return mux, nil
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("start: %w", ctx.Err()), mux.Close())
		case addr := <-dialers:
			if cfg.isListedAt(ctx, addr) {
				cfg.Log.WarnRecurring("start: not creating a new cluster, because this member belongs to the cluster at "+addr,
					"if its data is lost, run 'holdfast member remove' and 'holdfast member add', and start it with --initial-cluster-state existing and an --initial-cluster that lists all members; to create a new cluster, stop the old members")
				silence.Reset(cfg.bootstrapTimeout()) // long enough for an election in that cluster
			}
		}
	}
}

// reportDialers sends the addresses of the members that open links to dialers, unless that is full, until links is
// closed.
func reportDialers(links net.Listener, dialers chan<- string) {
	for {
		conn, err := links.Accept()
		if err != nil {
			return
		}
		_ = conn.SetDeadline(time.Now().Add(time.Second)) // if this fails, so does the read
		addr, err := link.DialerAddr(conn)
		if errors.Join(err, conn.Close()) != nil {
			continue // a member dials again
		}
		select {
		case dialers <- addr:
		default:
		}
	}
}

// isListedAt reports whether the cluster of the member at addr began with this member, or has a member with this address
// and name, or one with this address that has not started. Otherwise the address was merely reused.
func (c *Config) isListedAt(ctx context.Context, addr string) bool {
	info, err := c.queryClusterInfo(ctx, addr)
	if err != nil {
		return false
	}
	if info.ClusterID == formation.ClusterID([]uint64{formation.StaticMemberID(c.peerURL(), c.Token)}) {
		return true
	}
	return slices.ContainsFunc(info.Members, func(m kernel.Member) bool {
		return hasPeerURL(&m, c.peerURL()) && (m.Name == c.Name || m.Name == "")
	})
}
