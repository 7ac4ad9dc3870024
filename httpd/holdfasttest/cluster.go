package holdfasttest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/transport/transporttest"
)

const (
	// waitTimeout limits the wait for a leader. It allows for a heavily loaded machine.
	waitTimeout  = time.Minute
	pollInterval = 5 * time.Millisecond
)

// Cluster is a set of voting members. They reach each other through a network in memory, which can be partitioned.
type Cluster struct {
	// Members are named m1, m2 and so on.
	Members []*Member

	t       testing.TB
	network *transporttest.Memory
}

// Start starts a cluster of one member, and returns once it is ready.
func Start(t testing.TB) *Cluster {
	t.Helper()
	return StartCluster(t, 1)
}

// StartCluster starts a cluster with the given number of members, and returns once all of them are ready.
func StartCluster(t testing.TB, size int) *Cluster {
	t.Helper()
	if size < 1 {
		t.Fatalf("holdfasttest: a cluster needs at least one member, not %d", size)
	}
	c := &Cluster{t: t, network: transporttest.NewMemory()}
	peers := map[string]string{}
	for i := range size {
		name := fmt.Sprintf("m%d", i+1)
		host := "127.0.0.1" // at any other address, a sole member first listens for a cluster that lists it
		if size > 1 {
			host = name
			peers[name] = name + ":2380"
		}
		c.Members = append(c.Members, newMember(t, name, c.network.Host(host), peers))
	}
	for _, m := range c.Members {
		m.start()
	}
	for _, m := range c.Members {
		m.WaitReady()
	}
	return c
}

// Endpoints returns the client URLs of all members, including stopped ones.
func (c *Cluster) Endpoints() []string {
	var endpoints []string
	for _, m := range c.Members {
		endpoints = append(endpoints, m.Endpoint())
	}
	return endpoints
}

// Leader waits for a Raft leader that a majority confirms, and returns it. It never returns a leader that a partition has
// cut off. The test fails if there is none within a minute.
func (c *Cluster) Leader() *Member {
	c.t.Helper()
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(pollInterval) {
		if i := slices.IndexFunc(c.Members, (*Member).leads); i >= 0 {
			return c.Members[i]
		}
	}
	c.t.Fatalf("holdfasttest: no leader after %v; a majority of the members must be running and connected", waitTimeout)
	return nil
}

// Followers waits like [Cluster.Leader], and returns all other members.
func (c *Cluster) Followers() []*Member {
	c.t.Helper()
	return c.othersThan(c.Leader())
}

func (c *Cluster) othersThan(members ...*Member) []*Member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return slices.Contains(members, m) })
}

// Partition cuts the given members off from all others, in both directions and in addition to earlier partitions. Clients
// can still reach every member, so to cut a client off, connect it to only one of these.
func (c *Cluster) Partition(members ...*Member) {
	for _, other := range c.othersThan(members...) {
		for _, m := range members {
			c.network.Cut(m.Name(), other.Name())
		}
	}
}

// Heal ends all partitions. It does not wait for members to catch up.
func (c *Cluster) Heal() { c.network.HealAll() }
