package node

import (
	"sync"
	"time"

	"holdfast/internal/fair"
	"holdfast/node/load"
	"holdfast/transport/latency"
)

const (
	// loadTimeout bounds the wait for the other members' reports.
	loadTimeout = 2 * time.Second
	// loadTTL is how long the reports are cached, so that clients cannot flood the peer ports.
	loadTTL = time.Second
)

// Meter returns the meter in which the node's server records its requests. It may be called in any state.
func (n *Node) Meter() *load.Meter { return n.cfg.Replica.Meter }

// MeteredClient returns the client that a caller's load is attributed to. user is the result of [Node.Recognize], which
// may date from before the caller's request was served.
func (n *Node) MeteredClient(c Caller, user string) load.Client {
	if user == fair.Guests && len(c.Authorization) > 0 {
		user = n.Recognize(c) // the request may have verified the password
	}
	c.Client.User = user
	return load.NewClient(c.Client, c.certificateName())
}

// ClusterLoad is the recent load of a cluster. It must not be modified.
type ClusterLoad struct {
	load.Report
	// Unreachable holds the errors of the members whose load is missing, by member ID.
	Unreachable map[uint64]error
	// Restricted is set if the caller lacks the root role. The report then covers only the caller's own requests.
	Restricted bool
}

// loadCache holds the unrestricted load that was collected last.
type loadCache struct {
	mu      sync.Mutex
	updated time.Time
	load    ClusterLoad
}

// Load returns the load of all reachable members, which it caches for a second. It works without a quorum, and waits at
// most two seconds for other members, or longer on a slow network. The errors are the same as for [Node.Authorize].
func (m *Member) Load(c Caller) (ClusterLoad, error) {
	a, err := m.node.Authorize(c, AnyUser)
	if err != nil {
		return ClusterLoad{}, err
	}
	result := m.collectLoad()
	// The caller may have lost a role during the wait. Until the log is replayed, however, the applied state is older.
	if applied := m.Access(); a != nil && applied.Revision > a.Revision {
		a = applied
	}
	if m.node.Check(a, c, Root) == nil {
		return result, nil
	}
	who, err := m.node.identify(a, c)
	if err != nil {
		return ClusterLoad{}, err
	}
	result.Report = result.OfUser(who.Name())
	result.Restricted = true
	return result, nil
}

func (m *Member) collectLoad() ClusterLoad {
	cache := &m.loadCache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if time.Since(cache.updated) >= loadTTL {
		ctx, cancel := latency.WithTimeout(m.node.ctx, loadTimeout)
		defer cancel()
		cache.load.Report, cache.load.Unreachable = m.replica.ClusterLoad(ctx)
		cache.updated = time.Now()
	}
	return cache.load
}
