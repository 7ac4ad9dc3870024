package jepsen

import "slices"

// Formation describes a run in which the nodes form a cluster through discovery.
type Formation struct {
	// Nodes has one entry per process, ordered by start time.
	Nodes []NodeLife
	// Expect is the value of --bootstrap-expect for the clients' cluster, or 0 if unset.
	Expect int
	// Due is the time by which all nodes must be serving requests.
	Due int64
}

// NodeLife describes one process of a server or client agent, from start to exit.
type NodeLife struct {
	Name string
	// IntendedCluster identifies the cluster for which the operator has configured the node. It is empty for the clients'
	// cluster.
	IntendedCluster string
	Agent           bool
	// From and To are the start and exit times. To is 0 if the process was still running when the run ended.
	From, To int64
	// Cluster is the hexadecimal ID of the cluster that the node joined, or empty if it joined none.
	Cluster string
	// Votes reports whether the node was a voter in its last configuration.
	Votes bool
}

// FormationCheckers returns the checkers for a run with a Formation. They need Operation.Cluster.
func FormationCheckers() []Checker {
	return []Checker{
		{Name: "one-cluster", Check: checkOneCluster},
		{Name: "agent-cluster", Check: checkAgentCluster},
		{Name: "formed", Check: checkFormed},
	}
}

// NodeOf returns the last process that started at the endpoint of o before o returned, or nil.
func (r *Run) NodeOf(o *Operation) *NodeLife {
	name := r.member(o.Member)
	for i, n := range slices.Backward(r.Formation.Nodes) {
		if n.Name == name && n.From <= o.Return {
			return &r.Formation.Nodes[i]
		}
	}
	return nil
}

// FirstWrite returns the first write that a node of the clients' cluster acknowledged, or nil. It defines the ID of
// that cluster.
func (r *Run) FirstWrite() (first *Operation) {
	for i := range r.History {
		if o := &r.History[i]; o.acknowledged() && (first == nil || o.Return < first.Return) {
			if n := r.NodeOf(o); n != nil && n.IntendedCluster == "" {
				first = o
			}
		}
	}
	return first
}

// checkOneCluster checks that servers configured for the same cluster do not serve clients from different clusters, and
// acknowledge no write until the expected number of servers has started. Servers configured for different clusters must
// never join the same cluster.
func checkOneCluster(r *Run, _ Limits) Result {
	c := &collector{checker: "one-cluster"}
	first := r.FirstWrite()
	started := map[string]bool{}
	members := map[string]NodeLife{} // first member of each cluster
	for _, n := range r.Formation.Nodes {
		if first != nil && !n.Agent && n.IntendedCluster == "" && n.From <= first.Return {
			started[n.Name] = true
		}
		switch other, known := members[n.Cluster]; {
		case n.Cluster == "":
		case !known:
			members[n.Cluster] = n
		case other.IntendedCluster != n.IntendedCluster:
			c.add("", n.From, "%s and %s were configured for different clusters, and both became members of cluster %s",
				other.Name, n.Name, n.Cluster)
		}
	}
	if first != nil && len(started) < r.Formation.Expect {
		c.add(first.Key, first.Return, "%s was acknowledged when only %d of %d expected servers had started",
			r.describe(first), len(started), r.Formation.Expect)
	}
	return checkCluster(r, c, func(o *Operation, n *NodeLife) bool { return o.Outcome == OK && !n.Agent && n.IntendedCluster == "" })
}

// checkAgentCluster checks that all responses through client agents come from the clients' cluster.
func checkAgentCluster(r *Run, _ Limits) Result {
	return checkCluster(r, &collector{checker: "agent-cluster"}, func(_ *Operation, n *NodeLife) bool { return n.Agent })
}

// checkCluster checks that the selected responses come from the cluster that acknowledged the first write.
func checkCluster(r *Run, c *collector, selected func(*Operation, *NodeLife) bool) Result {
	first := r.FirstWrite()
	for i := range r.History {
		o := &r.History[i]
		if n := r.NodeOf(o); first == nil || o.Cluster == "" || n == nil || !selected(o, n) {
			continue
		}
		c.operations++
		if o.Cluster != first.Cluster {
			c.add(o.Key, o.Return, "cluster %s served %s, but cluster %s acknowledged %s",
				o.Cluster, r.describe(o), first.Cluster, r.describe(first))
		}
	}
	return c.result()
}

// checkFormed checks that, after the last fault, every server becomes a voter in its intended cluster, and every server
// and client agent of the clients' cluster serves a quorum read.
func checkFormed(r *Run, _ Limits) Result {
	c := &collector{checker: "formed"}
	if !r.Complete {
		return c.result()
	}
	serves := map[string]bool{}
	seen := map[string]bool{}
	clusters := map[string]NodeLife{}
	for i := range r.History {
		if o := &r.History[i]; o.Call >= r.Formation.Due && o.Outcome == OK && o.Op == List {
			serves[r.member(o.Member)] = true
		}
	}
	for _, n := range slices.Backward(r.Formation.Nodes) {
		if seen[n.Name] || r.Absent[n.Name] {
			continue
		}
		seen[n.Name] = true
		c.operations++
		other, known := clusters[n.IntendedCluster]
		switch {
		case n.To != 0:
			c.add("", r.End, "%s exited at %s and is not running at the end; the last fault ended at %s",
				n.Name, sec(n.To), sec(r.QuietAt))
		case !n.Agent && !n.Votes:
			c.add("", r.End, "server %s is not a voter at the end; the last fault ended at %s", n.Name, sec(r.QuietAt))
		case !n.Agent && known && other.Cluster != n.Cluster:
			c.add("", r.End, "at the end, server %s is in cluster %s, but %s is in cluster %s",
				n.Name, n.Cluster, other.Name, other.Cluster)
		case n.IntendedCluster == "" && !serves[n.Name]:
			c.add("", r.End, "%s served no quorum read after %s; the last fault ended at %s",
				n.Name, sec(r.Formation.Due), sec(r.QuietAt))
		case !n.Agent:
			clusters[n.IntendedCluster] = n
		}
	}
	return c.result()
}
