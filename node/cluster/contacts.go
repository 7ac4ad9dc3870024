package cluster

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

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

// leadTo reports whether a contact has reported the given cluster. It is always true if a contact is a client agent,
// whose cluster is unknown.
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
