package cluster

import (
	"cmp"
	"maps"
	"slices"
	"sync"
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
