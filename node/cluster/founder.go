package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/node/replica"
	"holdfast/wal/durable"
)

// With --bootstrap-expect N, the servers agree on an initial Raft configuration of at least N voters by single-decree
// Paxos (Lamport, "Paxos Made Simple"). Raft then needs a majority of those voters to serve anything. There are no
// Paxos messages: each server writes its state to disk, reports it in its status, and polls the others.
//
// A quorum consists of all responding candidates, provided that at least N respond and fewer than N known servers are
// down. With fewer than 2N servers, any two quorums intersect. With more, they intersect as long as one side knows of
// the other through the join list or gossip, because the other quorum would count as N servers that are down.

// ballot orders Paxos proposals. Server is the ID of its proposer. The zero value precedes all other ballots.
type ballot struct{ Round, Server uint64 }

func (b ballot) compare(o ballot) int {
	return cmp.Or(cmp.Compare(b.Round, o.Round), cmp.Compare(b.Server, o.Server))
}

// acceptor is the Paxos state of one server. It is stored in raft/bootstrap until the server has a log.
type acceptor struct {
	replica.Server
	Promised, Accepted ballot
	// Voters is the configuration that the server accepted in ballot Accepted.
	Voters []replica.Server
}

// step returns the server's next Paxos state, given the states of the other servers in a quorum. chosen reports whether
// the whole quorum has accepted next.Voters.
func (p acceptor) step(others []acceptor) (next acceptor, chosen bool) {
	latest := p
	for _, o := range others {
		if o.Promised.compare(p.Promised) > 0 {
			p.Promised = o.Promised
		}
		if o.Accepted.compare(latest.Accepted) > 0 {
			latest = o
		}
	}
	all := func(holds func(acceptor) bool) bool {
		return !slices.ContainsFunc(others, func(o acceptor) bool { return !holds(o) })
	}
	switch {
	case latest.Voters != nil && latest.Accepted == p.Promised:
		p.Accepted = latest.Accepted
		p.Voters = latest.Voters
	case p.Promised.Server == p.ID && all(func(o acceptor) bool { return o.Promised == p.Promised }):
		p.Accepted = p.Promised
		p.Voters = latest.Voters
		if p.Voters == nil {
			p.Voters = []replica.Server{p.Server}
			for _, o := range others[:min(len(others), kernel.MaxMembers-1)] {
				p.Voters = append(p.Voters, o.Server)
			}
		}
	case p.Promised.Server != p.ID && all(func(o acceptor) bool { return o.ID > p.ID }): // one proposer avoids livelock
		p.Promised = ballot{Round: p.Promised.Round + 1, Server: p.ID}
	}
	return p, p.Voters != nil && all(func(o acceptor) bool { return o.Accepted == p.Accepted })
}

// cluster returns the ID of the cluster with the accepted configuration, or 0.
func (p acceptor) cluster() uint64 {
	var ids []uint64
	for _, v := range p.Voters {
		ids = append(ids, v.ID)
	}
	if ids == nil {
		return 0
	}
	return clusterID(ids)
}

// founder implements an idle server's role in bootstrapping a cluster.
type founder struct {
	cfg    *Config
	prober *prober
	// found returns the ID of an existing cluster that a member has reported to this server, or 0.
	found func() uint64
	// claim is Agent.claim, and must succeed before a send on admitted. wake requests another step soon.
	claim    func() bool
	admitted chan<- memberIdentity
	wake     func()

	waitsFor string // last logged reason for waiting; unguarded because steps never run concurrently
	mu       sync.Mutex
	acceptor acceptor // contains the server's member ID
}

// expectServers takes one step toward creating the cluster, unless a cluster may exist already.
func (f *founder) expectServers(r *round, gossiped []Node) {
	if f.cfg.BootstrapExpect == 0 {
		return
	}
	others, err := f.quorum(r, gossiped)
	if err == nil {
		own := f.ownAcceptor()
		next, chosen := own.step(others)
		if next.Promised != own.Promised || next.Accepted != own.Accepted {
			err = f.saveAcceptor(next)
		}
		if err == nil && chosen {
			f.startAsFounder()
		}
		f.wake() // poll again soon
	}
	if err != nil {
		f.logWait(err)
	}
}

// mayBootstrap reports whether a new server with --bootstrap may create a cluster. It returns false if the join list
// leads to an existing cluster, and waits while that is unknown. This protects against a leftover flag on a server that
// has lost its disk.
func (f *founder) mayBootstrap(ctx context.Context) (bool, error) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, rejoinInterval) {
		r := f.prober.query(ctx, f.cfg.joinList())
		if peer, err := r.namedCluster(); peer != nil || err != nil {
			f.cfg.Log.Warnf("settings: --bootstrap is ignored because the join addresses belong to an existing cluster; remove the flag")
			return false, nil
		}
		err := cmp.Or(r.unknown, r.checkNoData())
		if err == nil {
			return true, nil
		}
		f.logWait(err)
	}
	return false, ctx.Err()
}

// logWait logs why this server is not creating a cluster, if the reason has changed.
func (f *founder) logWait(reason error) {
	switch text := reason.Error(); {
	case text == f.waitsFor:
	case errors.Is(reason, errTooFew):
		f.cfg.Log.Infof("bootstrap: %s", text)
	default:
		f.cfg.Log.Warnf("bootstrap: not creating a cluster: %s", text)
	}
	f.waitsFor = reason.Error()
}

var errTooFew = errors.New("waiting for more servers")

// quorum returns the states of the other idle servers with --bootstrap-expect, or an error if they do not form a quorum
// with this server. Only direct responses count: gossip can prevent a quorum, but cannot create one. There is no
// timeout, because proceeding without a quorum could create a second cluster.
func (f *founder) quorum(r *round, gossiped []Node) ([]acceptor, error) {
	expect := f.cfg.BootstrapExpect
	if id := cmp.Or(f.found(), f.prober.contacts.anyCluster()); id != 0 {
		return nil, fmt.Errorf("cluster %x exists, but none of its members is reachable; start them, or restart this server if that cluster no longer exists",
			id)
	}
	if err := r.checkNoData(); err != nil {
		return nil, err
	}
	candidates := map[uint64]acceptor{}
	names := map[string]bool{f.cfg.Name: true}
	for _, s := range r.found {
		names[s.Name] = true
		switch {
		case !s.idle() || s.Expect == 0:
		case s.Expect != expect:
			return nil, fmt.Errorf(
				"%s has --bootstrap-expect %d, but this server has %d; use the same value on all servers",
				s.label(), s.Expect, expect)
		default:
			candidates[s.Member] = s.Acceptor
		}
	}
	unresponsive := 0
	for _, n := range gossiped {
		switch {
		case n.Status == Left || r.found[n.PeerAddr] != nil:
		case n.Cluster != 0:
			return nil, fmt.Errorf("gossip reports a cluster member at %s, but it is unreachable; start that server, or restart all new servers if it no longer exists",
				n.PeerAddr)
		case n.Expect != 0 && !names[n.Name]:
			unresponsive++
		}
	}
	unresponsive = max(unresponsive, r.down)
	switch {
	case len(candidates)+1 < expect:
		return nil, fmt.Errorf("%w: found %d of %d", errTooFew, len(candidates)+1, expect)
	case r.unknown != nil:
		return nil, r.unknown
	case unresponsive >= expect:
		return nil, fmt.Errorf("%d known servers are down, and with --bootstrap-expect %d they may already have formed a cluster; start them, or remove them from the join list and run 'holdfast force-leave --prune'",
			unresponsive, expect)
	}
	return slices.SortedFunc(maps.Values(candidates), func(a, b acceptor) int { return cmp.Compare(a.ID, b.ID) }), nil
}

// startAsFounder sends this server's identity to Agent.Wait, which starts the member. It returns false if the server is
// not in the accepted configuration. That configuration must already have been chosen.
func (f *founder) startAsFounder() bool {
	own := f.ownAcceptor()
	if !slices.ContainsFunc(own.Voters, func(v replica.Server) bool { return v.ID == own.ID }) {
		return false
	}
	if f.claim() {
		f.cfg.Log.Infof("bootstrap: creating the cluster with %d servers", len(own.Voters))
		f.admitted <- memberIdentity{Member: own.ID, Cluster: own.cluster(), Voters: own.Voters}
	}
	return true
}

func (f *founder) ownAcceptor() acceptor {
	f.mu.Lock()
	defer f.mu.Unlock()
	own := f.acceptor
	own.Addr = f.cfg.peerAddr()
	return own
}

func acceptorPath(dir string) string { return filepath.Join(dir, raftDir, acceptorFile) }

// saveAcceptor persists the acceptor state before making it visible to other servers.
func (f *founder) saveAcceptor(p acceptor) error {
	b, err := json.Marshal(p)
	if err == nil {
		err = durable.ReplaceFile(acceptorPath(f.cfg.DataDir), b)
	}
	if err != nil {
		return fmt.Errorf("%w; check that the disk is writable and has free space", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.acceptor = p
	return nil
}

// loadAcceptor reads the state of a server that has no log. A new server gets a random ID.
func loadAcceptor(dir string) (p acceptor, err error) {
	b, err := os.ReadFile(acceptorPath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		p.ID = NewMemberID()
		return p, nil
	}
	if err != nil {
		return p, fmt.Errorf("identity: %w", err)
	}
	if json.Unmarshal(b, &p) != nil || p.ID == 0 || len(p.Voters) > kernel.MaxMembers {
		return p, fmt.Errorf(
			"identity: %s: %w; delete the file, and start this server while the other servers are running",
			acceptorPath(dir), ErrDamaged)
	}
	return p, nil
}
