package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// prober queries other nodes for their status.
type prober struct {
	cfg      *Config
	network  namedNetwork // wraps the network of the caller's Config
	contacts contacts
	gossip   Gossip // nil if gossip is disabled or not yet started
}

// statusOf requests the status of the node at a peer address.
func (p *prober) statusOf(ctx context.Context, addr string) (*status, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	s, err := statusMethod.Call(ctx, p.cfg.anonymous(), addr, struct{}{})
	if err == nil {
		err = cmp.Or(s.Validate(), p.checkDatacenter(&s.Node))
	}
	if err != nil {
		return nil, err
	}
	s.dialed = addr
	return &s, nil
}

// statuses queries each distinct address concurrently.
func (p *prober) statuses(ctx context.Context, addrs []string) iter.Seq[peer.Reply[*status]] {
	return peer.Gather(ctx, slices.Compact(slices.Sorted(slices.Values(addrs))), p.statusOf)
}

// lookup resolves a host:port entry to all of its addresses.
func (p *prober) lookup(ctx context.Context, entry string) (addrs []string, err error) {
	if p.cfg.LookupHost == nil {
		return []string{entry}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(entry)
	ips, err := p.cfg.LookupHost(ctx, host)
	for _, ip := range ips {
		addrs = append(addrs, net.JoinHostPort(ip, port))
		if ip != host {
			p.network.resolved(net.JoinHostPort(ip, port), host)
		}
	}
	return addrs, err
}

// round holds the results of querying every address of a join list.
type round struct {
	// named holds the resolved addresses of the join list. The nodes at these addresses are the named nodes.
	named []string
	// found holds the status of every other node that responded, member or not, keyed by dialed address.
	found map[string]*status
	// failed holds the errors, keyed by address, or by entry if resolution failed.
	failed map[string]error
	// self reports whether this node is one of the named nodes.
	self bool
	// down counts the named nodes that are definitely not running. unknown is the error for a node that might be
	// running, or for an unresolvable name, which could represent any number of nodes.
	down    int
	unknown error
}

// query resolves entries, and concurrently requests the status of those nodes and of the addresses in more.
func (p *prober) query(ctx context.Context, entries []string, more ...string) *round {
	r := &round{found: map[string]*status{}, failed: map[string]error{}}
	groups := make([][]string, len(entries))
	for i, entry := range entries {
		var err error
		if groups[i], err = p.lookup(ctx, entry); err != nil {
			r.failed[entry] = err
		}
		r.named = append(r.named, groups[i]...)
	}
	unresponsive := maps.Clone(r.failed)
	for reply := range p.statuses(ctx, slices.Concat(r.named, more)) {
		switch {
		case reply.Err != nil:
			r.failed[reply.Addr] = reply.Err
		case reply.Value.PeerAddr != p.cfg.peerAddr():
			r.found[reply.Addr] = reply.Value
		case slices.Contains(r.named, reply.Addr):
			r.self = true
		}
	}
	for _, group := range groups {
		// A dual-stack name lists each server twice. Ignore an address family on which no server listens.
		families := map[bool]bool{}
		for _, addr := range group {
			if r.failed[addr] == nil {
				families[strings.HasPrefix(addr, "[")] = true
			}
		}
		for _, addr := range group {
			err := r.failed[addr]
			v6 := strings.HasPrefix(addr, "[")
			// Count a server that is down only once.
			twice := transport.IsRefused(err) && v6 != strings.HasPrefix(slices.Min(group), "[")
			if err != nil && (families[v6] || len(families) == 0 && !twice) {
				unresponsive[addr] = err
			}
		}
	}
	for _, addr := range slices.Sorted(maps.Keys(unresponsive)) {
		switch err := unresponsive[addr]; {
		case transport.IsRefused(err):
			r.down++
		case errors.Is(err, transport.ErrAgentCertificate):
			p.contacts.addAgent()
			if p.gossip == nil || p.gossip.Join(ctx, addr) != nil {
				r.unknown = fmt.Errorf("the client agent at %s is not responding to gossip messages", addr)
			}
		default:
			r.unknown = err
		}
	}
	if r.unknown != nil {
		r.unknown = fmt.Errorf("cannot determine whether a cluster already exists at a join address: %w; make the address reachable, or remove it from the list",
			r.unknown)
	}
	return r
}

// checkNoData returns an error if any responding server holds data from a cluster that it has left, because that
// cluster may still exist and only be temporarily down.
func (r *round) checkNoData() error {
	for _, addr := range slices.Sorted(maps.Keys(r.found)) {
		if s := r.found[addr]; s.HasData {
			return fmt.Errorf("%s has data from an earlier cluster; start a member of that cluster, run 'holdfast recover' on that data, or delete it",
				s.label())
		}
	}
	return nil
}

// namedCluster returns a named node, preferably a member, from the cluster that most named nodes report. It returns nil
// if none reports a cluster, and an error on a tie.
func (r *round) namedCluster() (*status, error) {
	count := map[uint64]int{}
	best := map[uint64]*status{}
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(r.named))) {
		if s := r.found[addr]; s != nil && s.Found != 0 {
			count[s.Found]++
			if best[s.Found] == nil || best[s.Found].Cluster == 0 {
				best[s.Found] = s
			}
		}
	}
	ids := slices.SortedFunc(maps.Keys(count), func(a, b uint64) int {
		return cmp.Or(count[b]-count[a], cmp.Compare(a, b))
	})
	switch {
	case len(ids) == 0:
		return nil, nil
	case len(ids) > 1 && count[ids[0]] == count[ids[1]]:
		return nil, fmt.Errorf("%w: the join addresses belong to both cluster %x (%s) and cluster %x (%s); specify addresses from only one cluster",
			ErrTwoClusters, ids[0], best[ids[0]].label(), ids[1], best[ids[1]].label())
	}
	return best[ids[0]], nil
}

func (p *prober) checkDatacenter(n *Node) error {
	if theirs, ours := cmp.Or(n.Datacenter, DefaultDatacenter), p.cfg.datacenter(); theirs != ours {
		return fmt.Errorf(
			"%w: %s is in datacenter %s, and %s is in %s; start all nodes of a cluster with the same --datacenter",
			ErrTwoClusters, n.label(), theirs, p.cfg.Name, ours)
	}
	return nil
}

// survey queries nodes concurrently, and returns the responses keyed by address.
func (p *prober) survey(ctx context.Context, addrs []string) map[string]*status {
	return p.query(ctx, nil, addrs...).found
}

// resolve resolves host:port entries to all of their addresses.
func (p *prober) resolve(ctx context.Context, entries ...string) (all []string) {
	for _, entry := range entries {
		addrs, _ := p.lookup(ctx, entry) // resolution errors are reported by Agent.contact
		all = append(all, addrs...)
	}
	return all
}

// suggested returns the addresses of the other live servers in gossiped. Gossip is untrusted and unbounded, so a long
// list is sampled.
func (p *prober) suggested(gossiped []Node) (addrs []string) {
	for _, n := range gossiped {
		if n.Role == RoleServer && n.Status == Alive && n.PeerAddr != p.cfg.peerAddr() {
			addrs = append(addrs, n.PeerAddr)
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs[:min(len(addrs), kernel.MaxMembers)]
}
