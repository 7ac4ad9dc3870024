package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// querier queries other nodes for their status.
type querier struct {
	cfg      *Config
	ownAddr  func() string // see [Manager.peerAddr]
	resolver *resolver     // also the Network of cfg
	contacts contacts
	gossip   Gossip // nil if gossip is disabled or not yet started

	durations latency.Estimator // of successful status queries
}

// statusOf requests the status of the node at a peer address.
func (q *querier) statusOf(ctx context.Context, addr string) (*status, error) {
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
	defer cancel()
	began := time.Now()
	s, err := statusMethod.Call(ctx, q.cfg.anonymousClient(), addr, struct{}{})
	if err == nil {
		err = cmp.Or(s.Validate(), q.checkDatacenter(&s.Node))
	}
	if err != nil {
		return nil, err
	}
	q.durations.Observe(began, time.Now())
	s.dialed = addr
	return &s, nil
}

// queryStatuses queries each distinct address concurrently.
func (q *querier) queryStatuses(ctx context.Context, addrs []string) iter.Seq[peer.Reply[*status]] {
	return peer.Gather(ctx, sortedDistinct(addrs), q.statusOf)
}

// sortedDistinct returns a sorted copy of addrs without duplicates.
func sortedDistinct(addrs []string) []string {
	sorted := slices.Sorted(slices.Values(addrs))
	return slices.Compact(sorted)
}

// lookup resolves a host:port entry to all of its addresses.
func (q *querier) lookup(ctx context.Context, entry string) (addrs []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return q.resolver.resolve(ctx, entry)
}

// queryResult holds the results of querying every address of a join list.
type queryResult struct {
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

// query resolves entries, and concurrently requests the status of those nodes and of the addresses in extraAddrs.
func (q *querier) query(ctx context.Context, entries []string, extraAddrs ...string) *queryResult {
	result := &queryResult{found: map[string]*status{}, failed: map[string]error{}}
	addrsByEntry := make([][]string, len(entries))
	for i, entry := range entries {
		var err error
		if addrsByEntry[i], err = q.lookup(ctx, entry); err != nil {
			result.failed[entry] = err
		}
		result.named = append(result.named, addrsByEntry[i]...)
	}

	unresponsive := maps.Clone(result.failed)
	for reply := range q.queryStatuses(ctx, slices.Concat(result.named, extraAddrs)) {
		switch {
		case reply.Err != nil:
			result.failed[reply.Addr] = reply.Err
		case reply.Value.PeerAddr != q.ownAddr():
			result.found[reply.Addr] = reply.Value
		case slices.Contains(result.named, reply.Addr):
			result.self = true
		}
	}

	for _, addrs := range addrsByEntry {
		maps.Copy(unresponsive, result.failuresIn(addrs))
	}
	q.classifyFailures(ctx, result, unresponsive)
	return result
}

// classifyFailures sets result.down and result.unknown from the errors of the join addresses that did not respond to a
// query.
func (q *querier) classifyFailures(ctx context.Context, result *queryResult, unresponsive map[string]error) {
	for _, addr := range slices.Sorted(maps.Keys(unresponsive)) {
		err := unresponsive[addr]
		switch {
		case transport.IsRefused(err):
			result.down++
		case errors.Is(err, transport.ErrAgentCertificate):
			// A client agent cannot be queried, but its gossip reveals whether a cluster exists.
			q.contacts.addAgent()
			if q.gossip == nil || q.gossip.Join(ctx, addr) != nil {
				result.unknown = fmt.Errorf("the client agent at %s is not responding to gossip messages", addr)
			}
		default:
			result.unknown = err
		}
	}

	if result.unknown != nil {
		result.unknown = fmt.Errorf("cannot determine whether a cluster already exists at a join address: %w; make the address reachable, or remove it from the list",
			result.unknown)
	}
}

// failuresIn returns the errors of the unresponsive servers among the addresses of one host name. A dual-stack name
// lists each server twice, so an address family on which no server listens is ignored.
func (r *queryResult) failuresIn(addrs []string) map[string]error {
	familyListens := map[bool]bool{} // keyed by isIPv6
	for _, addr := range addrs {
		if r.failed[addr] == nil {
			familyListens[isIPv6(addr)] = true
		}
	}

	failures := map[string]error{}
	for _, addr := range addrs {
		err := r.failed[addr]
		if err == nil {
			continue
		}
		isFailure := familyListens[isIPv6(addr)]
		if len(familyListens) == 0 {
			// Count a server that is down only once, in the family of the first address.
			inFirstFamily := isIPv6(addr) == isIPv6(slices.Min(addrs))
			isFailure = inFirstFamily || !transport.IsRefused(err)
		}
		if isFailure {
			failures[addr] = err
		}
	}
	return failures
}

func isIPv6(addr string) bool { return strings.HasPrefix(addr, "[") }

// wasQueried reports whether r holds a response or an error for addr.
func (r *queryResult) wasQueried(addr string) bool {
	return r.found[addr] != nil || r.failed[addr] != nil
}

// namedCluster returns a named node, preferably a member, from the cluster that most named nodes report. It returns nil
// if none reports a cluster, and an error on a tie.
func (r *queryResult) namedCluster() (*status, error) {
	reports := map[uint64]int{}
	representative := map[uint64]*status{}
	for _, addr := range sortedDistinct(r.named) {
		node := r.found[addr]
		if node == nil || node.Found == 0 {
			continue
		}
		reports[node.Found]++
		hasMember := representative[node.Found] != nil && representative[node.Found].Cluster != 0
		if !hasMember {
			representative[node.Found] = node
		}
	}

	// Sort the cluster IDs by descending number of reports.
	ids := slices.SortedFunc(maps.Keys(reports), func(a, b uint64) int {
		return cmp.Or(reports[b]-reports[a], cmp.Compare(a, b))
	})
	switch {
	case len(ids) == 0:
		return nil, nil
	case len(ids) > 1 && reports[ids[0]] == reports[ids[1]]:
		return nil, fmt.Errorf("%w: the join addresses belong to both cluster %x (%s) and cluster %x (%s); specify addresses from only one cluster",
			ErrTwoClusters, ids[0], representative[ids[0]].label(), ids[1], representative[ids[1]].label())
	}
	return representative[ids[0]], nil
}

// checkDatacenter returns an error that wraps ErrTwoClusters if n is in a different datacenter than this node.
func (q *querier) checkDatacenter(n *Node) error {
	theirs := cmp.Or(n.Datacenter, DefaultDatacenter)
	ours := q.cfg.datacenter()
	if theirs != ours {
		return fmt.Errorf(
			"%w: %s is in datacenter %s, and %s is in %s; start all nodes of a cluster with the same --datacenter",
			ErrTwoClusters, n.label(), theirs, q.cfg.Name, ours)
	}
	return nil
}

// survey queries nodes concurrently, and returns the responses keyed by address.
func (q *querier) survey(ctx context.Context, addrs []string) map[string]*status {
	return q.query(ctx, nil, addrs...).found
}

// resolve resolves host:port entries to all of their addresses.
func (q *querier) resolve(ctx context.Context, entries ...string) (resolved []string) {
	for _, entry := range entries {
		addrs, _ := q.lookup(ctx, entry) // resolution errors are reported by Manager.contact
		resolved = append(resolved, addrs...)
	}
	return resolved
}

// sampleServers returns the addresses of the other live servers in gossiped. Gossip is untrusted and unbounded, so a
// long list is sampled.
func (q *querier) sampleServers(gossiped []Node) (addrs []string) {
	for _, n := range gossiped {
		if n.Role == RoleServer && n.Status == Alive && n.PeerAddr != q.ownAddr() {
			addrs = append(addrs, n.PeerAddr)
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs[:min(len(addrs), kernel.MaxMembers)]
}

// contacts records the nodes that an operator has connected to this node, through a join list or a join command on
// either side. An idle server joins only a cluster reported by a contact. Gossip is not sufficient, because a reused
// address also receives gossip from its former cluster.
type contacts struct {
	mu sync.Mutex
	// clusters maps each contact's peer address to the cluster ID that it last reported, or 0.
	clusters map[string]uint64
	// viaAgent is set if a contact has a client agent certificate, so that its cluster can be learned only through
	// gossip.
	viaAgent bool
}

// maxContacts limits the size of contacts.clusters, because remote nodes can add entries.
const maxContacts = 256

// add records a contact and the cluster that it reports. A cluster of 0 does not overwrite an earlier report. New
// contacts are ignored once there are maxContacts.
func (c *contacts) add(addr string, cluster uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last, known := c.clusters[addr]
	if known || len(c.clusters) < maxContacts {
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

// anyReported reports whether a contact has reported the given cluster. It is always true if a contact is a client
// agent, whose cluster is unknown.
func (c *contacts) anyReported(cluster uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, reported := range c.clusters {
		if reported == cluster {
			return true
		}
	}
	return c.viaAgent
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

// anyReportsCluster returns true if any responding node belongs to the given cluster or has found it.
func (r *queryResult) anyReportsCluster(cluster uint64) bool {
	if cluster == 0 {
		return false
	}
	for _, s := range r.found {
		if s.Found == cluster {
			return true
		}
	}
	return false
}

// chooseMember returns the leader, or else a random member, among the nodes that responded. It returns nil if none is a
// member. If preferNamed is set, members at the addresses in r.named take precedence.
func (r *queryResult) chooseMember(preferNamed bool) *status {
	var members, named []*status
	for _, s := range r.found {
		if s.Cluster == 0 {
			continue
		}
		members = append(members, s)
		if slices.Contains(r.named, s.dialed) {
			named = append(named, s)
		}
	}

	if preferNamed && len(named) > 0 {
		members = named
	}
	if i := slices.IndexFunc(members, func(s *status) bool { return s.Leader }); i >= 0 {
		return members[i]
	}

	if len(members) == 0 {
		return nil
	}
	return members[rand.IntN(len(members))]
}
