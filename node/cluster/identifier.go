package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/node/replica"
)

// identifier determines the IDs of a member before its replica starts.
type identifier struct{ cfg *Config }

// identify returns this member's identity. found is the identity assigned to a formerly idle server. If found is nil or
// has no member ID, the identity comes from the data directory, flags or peers. restart reports whether it was loaded
// from the directory.
func (d identifier) identify(ctx context.Context, found *memberIdentity) (id memberIdentity, restart bool, err error) {
	if found != nil && found.Member != 0 {
		return *found, false, nil
	}
	// On a restart, the bootstrap flags are ignored; see compareFlags.
	id, restart, err = loadIdentity(d.cfg.DataDir)
	if err != nil || restart {
		if err == nil && id.Recovering {
			err = fmt.Errorf("start: %s: %w; to complete it, run: holdfast recover --data-dir %s",
				d.cfg.DataDir, ErrRecovering, d.cfg.DataDir)
		}
		if found != nil { // the data was adopted from another server
			id.Labels = found.Labels
		}
		return id, restart, err
	}
	if d.cfg.Existing {
		id, err = d.identifyExisting(ctx)
		return id, false, err
	}
	id, err = d.identifyInitial(ctx)
	return id, false, err
}

// identifyInitial returns the identity and initial configuration of a new member of a static cluster. It fails if a
// peer reports that the member has run before.
func (d identifier) identifyInitial(ctx context.Context) (id memberIdentity, err error) {
	id.Member = memberID(d.cfg.peerURL(), d.cfg.Token)
	var ids []uint64
	for _, i := range d.cfg.Initial {
		addr, err := hostPort(i.peerURL())
		if err != nil {
			return id, err
		}
		voter := memberID(i.peerURL(), d.cfg.Token)
		ids = append(ids, voter)
		id.Voters = append(id.Voters, replica.Server{ID: voter, Addr: addr})
	}
	if !slices.Contains(ids, id.Member) {
		return id, fmt.Errorf("start: --initial-cluster does not include this member's peer URL %s; list every member",
			d.cfg.peerURL())
	}
	id.Cluster = clusterID(ids)
	return id, d.checkNotBootstrapped(ctx, id.Member, id.Cluster, id.Voters)
}

// errOtherCluster returns the error for a peer that belongs to another cluster.
func (d identifier) errOtherCluster(addr string, theirs, ours uint64) error {
	return fmt.Errorf("start: --initial-cluster: %s %w: its cluster ID is %x, but the ID derived from this list and --initial-cluster-token is %x; use the same values on all members, or add this member to that cluster and start it with --initial-cluster-state existing",
		addr, ErrOtherCluster, theirs, ours)
}

// errBootstrapped returns the error for a member that has no log but is known to the peer at addr. Reusing its old ID
// could let it vote twice in a term.
func (d identifier) errBootstrapped(id uint64, addr string) error {
	return fmt.Errorf("start: %s: member %016x has no log in this directory, but %s reports that it was already initialized: %w; run 'holdfast member remove %016x', then add it again",
		d.cfg.DataDir, id, addr, ErrBootstrapped, id)
}

// checkNotBootstrapped queries the peers and returns an error if this member has run before.
//
// The response of an up-to-date peer is authoritative. A peer that has a log but no leader cannot
// determine which entries are committed, so the query is retried, and startup fails after
// BootstrapTimeout. If no peer responds, the member is assumed to be new, as is usual when a cluster
// first starts.
//
// The leader of a new cluster adds all initial members immediately. If this member is still missing after
// BootstrapTimeout, startup fails, because it could form a second, empty cluster with the same ID together
// with other excluded members.
func (d identifier) checkNotBootstrapped(ctx context.Context, id, cluster uint64, peers []replica.Server) error {
	deadline := time.Now().Add(d.cfg.BootstrapTimeout)
	for {
		uncertain := "" // address of a peer that is not up to date
		without := ""   // address of a peer whose member table lacks this member
		for _, p := range peers {
			if p.ID == id {
				continue
			}
			queryCtx, cancel := context.WithTimeout(ctx, queryTimeout)
			t, err := replica.QueryClusterInfo(queryCtx, d.cfg.Network, p.Addr)
			cancel()
			if err != nil {
				continue
			}
			if t.ClusterID != cluster {
				return d.errOtherCluster(p.Addr, t.ClusterID, cluster)
			}
			i := slices.IndexFunc(t.Members, func(k kernel.Member) bool { return k.ID == id })
			switch {
			case i >= 0 && len(t.Members[i].ClientURLs) > 0:
				return d.errBootstrapped(id, p.Addr)
			case t.Freshness == replica.UpToDate && i >= 0:
				return nil
			case t.Freshness == replica.UpToDate:
				queryCtx, cancel := context.WithTimeout(ctx, queryTimeout)
				removed, err := replica.QueryRemoval(queryCtx, d.cfg.anonymous(), p.Addr, id)
				cancel()
				if err == nil && removed != replica.NotRemoved {
					return d.cfg.errRemoved(id)
				}
				without = p.Addr
			case t.Freshness == replica.Behind:
				uncertain = p.Addr
			}
		}
		if uncertain == "" && without == "" {
			return nil
		}
		if time.Now().After(deadline) {
			if without != "" {
				return fmt.Errorf("start: %s: member %016x is %w at %s; add it to that cluster first, then start it with --initial-cluster-state existing",
					d.cfg.DataDir, id, ErrNotMember, without)
			}
			return fmt.Errorf("start: %s: member %016x has no log in this directory, and %s cannot confirm that it is a new member: %w; start the other members first",
				d.cfg.DataDir, id, uncertain, ErrUnverified)
		}
		wait.Sleep(ctx, retryPause)
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("start: query peers: %w", err)
		}
	}
}

// identifyExisting returns the identity of a new member of an existing cluster. It waits up to
// BootstrapTimeout while the cluster is unreachable or has no leader.
func (d identifier) identifyExisting(ctx context.Context) (memberIdentity, error) {
	deadline := time.Now().Add(d.cfg.BootstrapTimeout)
	for {
		id, err := d.queryExisting(ctx)
		if !errors.Is(err, ErrUnverified) || time.Now().After(deadline) {
			return id, err
		}
		wait.Sleep(ctx, retryPause)
		if err := ctx.Err(); err != nil {
			return id, fmt.Errorf("start: query peers: %w", err)
		}
	}
}

// queryExisting queries an existing cluster for the ID under which this member was added. It trusts only up-to-date
// peers. A stale peer may not have learned that this member has already run and voted, or may still list a removed
// member with the same peer URL.
func (d identifier) queryExisting(ctx context.Context) (id memberIdentity, err error) {
	var failures []string
	stale, unlisted := false, false
	for _, i := range d.cfg.Initial {
		addr, err := hostPort(i.peerURL())
		if err != nil {
			return id, err
		}
		if hasAddr(d.cfg.PeerURLs, addr) {
			continue
		}
		queryCtx, cancel := context.WithTimeout(ctx, queryTimeout)
		t, err := replica.QueryClusterInfo(queryCtx, d.cfg.Network, addr)
		cancel()
		if err != nil {
			failures = append(failures, err.Error())
			continue
		}
		own := slices.IndexFunc(t.Members, func(k kernel.Member) bool { return hasPeerURL(&k, d.cfg.peerURL()) })
		switch {
		case t.Freshness != replica.UpToDate:
			stale = true
			failures = append(failures, addr+" has no leader")
		case own >= 0 && len(t.Members[own].ClientURLs) > 0:
			return id, d.errBootstrapped(t.Members[own].ID, addr)
		case own >= 0:
			return memberIdentity{Member: t.Members[own].ID, Cluster: t.ClusterID, Lineage: t.Lineage}, nil
		default:
			unlisted = true
			failures = append(failures, fmt.Sprintf("%s has no member with peer URL %s", addr, d.cfg.peerURL()))
		}
	}
	cause, advice := ErrUnverified, "start the other members first, or correct their peer URLs in --initial-cluster"
	switch {
	case len(failures) == 0:
		return id, errors.New("start: --initial-cluster-state existing: --initial-cluster lists no other members; list the current members of the cluster")
	case stale:
		advice = "start a majority of the other members first"
	case unlisted:
		cause, advice = ErrNotMember, "add this member first with 'holdfast member add', using its advertised peer URL"
	}
	return id, fmt.Errorf("start: --initial-cluster-state existing: %w: %s; %s",
		cause, strings.Join(failures, ", "), advice)
}

// errRemoved returns the error for a member that was removed from its cluster.
func (c *Config) errRemoved(id uint64) error {
	if c.Mode == Server {
		return fmt.Errorf("%s: member %016x: %w; to rejoin the cluster, restart this server and run 'holdfast join'",
			c.DataDir, id, replica.ErrRemoved)
	}
	return fmt.Errorf("%s: member %016x: %w; to rejoin the cluster, run 'holdfast member add' and start this server with an empty --data-dir and --initial-cluster-state existing",
		c.DataDir, id, replica.ErrRemoved)
}
