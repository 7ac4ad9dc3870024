package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"holdfast/transport"
)

// contacts records the nodes that an operator has connected with this node, through a join list or a join command on
// either side. An idle server enters only a cluster that one of them reports. Gossip is not enough, because it also
// arrives from the former cluster of a reused address.
type contacts struct {
	mu sync.Mutex
	// clusters has the cluster that the node at each peer address last belonged to or had found, or 0.
	clusters map[string]uint64
	// viaAgent is set if a contact has an agent certificate. Only gossip can reveal its cluster.
	viaAgent bool
}

// maxContacts limits contacts.clusters, which other nodes can add to.
const maxContacts = 256

func (c *contacts) add(addr string, cluster uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last, known := c.clusters[addr]; known || len(c.clusters) < maxContacts {
		c.clusters[addr] = cmp.Or(cluster, last)
	}
}

func (c *contacts) addrs() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.clusters))
}

// anyCluster returns one of the reported clusters, or 0.
func (c *contacts) anyCluster() (id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, reported := range c.clusters {
		id = max(id, reported)
	}
	return id
}

// leadTo reports whether a contact has reported a cluster, or might belong to it.
func (c *contacts) leadTo(cluster uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.viaAgent || slices.Contains(slices.Collect(maps.Values(c.clusters)), cluster)
}

func (c *contacts) hasAgent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.viaAgent
}

func (c *contacts) addAgent() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.viaAgent = true
}

// lookup returns all addresses behind "host:port".
func (a *Agent) lookup(ctx context.Context, entry string) (addrs []string, err error) {
	if a.cfg.LookupHost == nil {
		return []string{entry}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(entry)
	ips, err := a.cfg.LookupHost(ctx, host)
	for _, ip := range ips {
		if addrs = append(addrs, net.JoinHostPort(ip, port)); ip != host {
			a.network.resolved(net.JoinHostPort(ip, port), host)
		}
	}
	return addrs, err
}

func (a *Agent) joinList() []string { return slices.Concat(a.cfg.Join, a.cfg.RetryJoin) }

// round is the result of querying every address of some entries of a join list.
type round struct {
	// named has the addresses of the entries.
	named []string
	// found has the other nodes that responded, by the address that was dialed.
	found map[string]*status
	// failed has the errors by address, or by entry if that does not resolve.
	failed map[string]error
	// self reports whether this node is one of the named nodes.
	self bool
	// down counts the named nodes that certainly do not run. unknown is the error of one that might, or of a name
	// that does not resolve, which might stand for any number of nodes.
	down    int
	unknown error
}

// query requests the status of the nodes behind some entries, and of the nodes at further addresses, concurrently.
func (a *Agent) query(ctx context.Context, entries []string, more ...string) *round {
	r := &round{found: map[string]*status{}, failed: map[string]error{}}
	groups := make([][]string, len(entries))
	for i, entry := range entries {
		var err error
		if groups[i], err = a.lookup(ctx, entry); err != nil {
			r.failed[entry] = err
		}
		r.named = append(r.named, groups[i]...)
	}
	silent := maps.Clone(r.failed)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.named, more)))) {
		wg.Go(func() {
			s, err := a.statusOf(ctx, addr)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				r.failed[addr] = err
			case s.PeerAddr != a.peerAddr():
				r.found[addr] = s
			case slices.Contains(r.named, addr):
				r.self = true
			}
		})
	}
	wg.Wait()
	for _, group := range groups {
		// A name with IPv4 and IPv6 addresses lists each server twice. A family in which none listens does not count.
		families := map[bool]bool{}
		for _, addr := range group {
			if r.failed[addr] == nil {
				families[strings.HasPrefix(addr, "[")] = true
			}
		}
		for _, addr := range group {
			err, v6 := r.failed[addr], strings.HasPrefix(addr, "[")
			twice := transport.IsRefused(err) && v6 != strings.HasPrefix(slices.Min(group), "[") // if it is down, count one family
			if err != nil && (families[v6] || len(families) == 0 && !twice) {
				silent[addr] = err
			}
		}
	}
	for _, addr := range slices.Sorted(maps.Keys(silent)) {
		switch err := silent[addr]; {
		case transport.IsRefused(err):
			r.down++
		case errors.Is(err, transport.ErrAgentCertificate):
			a.contacts.addAgent()
			if a.gossip == nil || a.gossip.Join(ctx, addr) != nil {
				r.unknown = fmt.Errorf("the client agent at %s is not responding to gossip messages", addr)
			}
		default:
			r.unknown = err
		}
	}
	if r.unknown != nil {
		r.unknown = fmt.Errorf("cannot determine whether a cluster already exists at a join address: %w; make the address reachable, or remove it from the list", r.unknown)
	}
	return r
}

// checkNoData returns an error if a server that responded holds data from a cluster that it has left. The rest of that cluster
// may only be down.
func (r *round) checkNoData() error {
	for _, addr := range slices.Sorted(maps.Keys(r.found)) {
		if s := r.found[addr]; s.HasData {
			return fmt.Errorf("%s has data from an earlier cluster; start a member of that cluster, run 'holdfast recover' on that data, or delete it", s.label())
		}
	}
	return nil
}

// namedCluster returns a named node of the cluster that most of the named nodes report, preferably a member, or nil if
// they report none. A tie is an error.
func (r *round) namedCluster() (*status, error) {
	count, best := map[uint64]int{}, map[uint64]*status{}
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(r.named))) {
		if s := r.found[addr]; s != nil && s.Found != 0 {
			if count[s.Found]++; best[s.Found] == nil || best[s.Found].Cluster == 0 {
				best[s.Found] = s
			}
		}
	}
	ids := slices.SortedFunc(maps.Keys(count), func(a, b uint64) int { return cmp.Or(count[b]-count[a], cmp.Compare(a, b)) })
	switch {
	case len(ids) == 0:
		return nil, nil
	case len(ids) > 1 && count[ids[0]] == count[ids[1]]:
		return nil, fmt.Errorf("%w: the join addresses belong to both cluster %x (%s) and cluster %x (%s); specify addresses from only one cluster",
			ErrTwoClusters, ids[0], best[ids[0]].label(), ids[1], best[ids[1]].label())
	}
	return best[ids[0]], nil
}

// ErrNotJoined is the error of [GossipConfig.Check] for nodes of a cluster that an idle server was not joined to. It also occurs
// briefly while a cluster forms.
var ErrNotJoined = errors.New("this server is not configured to join that cluster")

// checkGossip implements [GossipConfig.Check].
func (a *Agent) checkGossip(ours, theirs []Node) error {
	self := a.describe()
	for _, n := range theirs {
		if err := a.checkDatacenter(&n); err != nil {
			return err
		}
		if n.Cluster != 0 && self.idle() && !a.found.Load() && !a.contacts.leadTo(n.Cluster) {
			return ErrNotJoined
		}
	}
	return checkMerge(ours, theirs)
}

func (a *Agent) checkDatacenter(n *Node) error {
	if theirs, ours := cmp.Or(n.Datacenter, DefaultDatacenter), a.Datacenter(); theirs != ours {
		return fmt.Errorf("%w: %s is in datacenter %s, and %s is in %s; start all nodes of a cluster with the same --datacenter",
			ErrTwoClusters, n.label(), theirs, a.cfg.Name, ours)
	}
	return nil
}

// Datacenter returns the name that all nodes of this cluster share.
func (a *Agent) Datacenter() string { return cmp.Or(a.cfg.Datacenter, DefaultDatacenter) }

// acceptIntroduction handles opIntroduce: it records the caller as a contact of this idle server.
func (a *Agent) acceptIntroduction(q *request) error {
	if self := a.describe(); !self.idle() {
		return nil
	}
	if err := (&Node{PeerAddr: q.PeerAddr}).Validate(); err != nil {
		return err
	}
	switch {
	case !q.Direct && (a.JoinsAtStart() || a.cfg.BootstrapExpect > 0): // the caller's join list may be out of date
		return ErrNotJoined
	case q.Cluster != 0 && !a.follows(q.Cluster, q.Lineage):
		return fmt.Errorf("%s is waiting to join a different cluster; to override this, run 'holdfast join %s' on that server", a.cfg.Name, q.PeerAddr)
	}
	a.contacts.add(q.PeerAddr, q.Cluster)
	a.wake()
	return nil
}
