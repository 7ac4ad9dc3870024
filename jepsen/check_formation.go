package jepsen

import "slices"

// Formation describes a run whose nodes find their cluster by themselves.
type Formation struct {
	// Nodes has one entry for each process, in the order of their starts.
	Nodes []NodeLife
	// Expect is the value of --bootstrap-expect for the clients' cluster; 0: none.
	Expect int
	// Due is the time from which all nodes must serve.
	Due int64
}

// NodeLife is one process of a server or a client agent.
type NodeLife struct {
	Name string
	// Meant identifies the cluster for which the operator has configured the node. It is empty for the clients' cluster.
	Meant string
	Agent bool
	// From and To are the times of its start and end. To is 0 if it still ran at the end.
	From, To int64
	// Cluster is the ID of the cluster of which it was a member, in hexadecimal; empty: none.
	Cluster string
	// Votes reports whether it was a voter in the last configuration that it used.
	Votes bool
}

// FormationCheckers returns the checkers for a run with a Formation. They need Operation.Cluster.
func FormationCheckers() []Checker {
	return []Checker{{"one-cluster", checkOneCluster}, {"agent-cluster", checkAgentCluster}, {"formed", checkFormed}}
}

// NodeOf returns the process that was the last to start at the endpoint of an operation before it returned, or nil.
func (r *Run) NodeOf(o *Operation) *NodeLife {
	name := r.member(o.Member)
	for i, n := range slices.Backward(r.Formation.Nodes) {
		if n.Name == name && n.From <= o.Return {
			return &r.Formation.Nodes[i]
		}
	}
	return nil
}

// FirstWrite returns the first write that a node of the clients' cluster acknowledged, or nil. It defines the ID of that cluster.
func (r *Run) FirstWrite() (first *Operation) {
	for i := range r.History {
		if o := &r.History[i]; o.acknowledged() && (first == nil || o.Return < first.Return) {
			if n := r.NodeOf(o); n != nil && n.Meant == "" {
				first = o
			}
		}
	}
	return first
}

// checkOneCluster checks that the servers meant for one cluster serve clients in only one, and acknowledge no write before the
// expected number of them has started. Servers meant for different clusters never end up in the same one.
func checkOneCluster(r *Run, _ Limits) Result {
	c := &collector{checker: "one-cluster"}
	first, started := r.FirstWrite(), map[string]bool{}
	members := map[string]NodeLife{} // the first of each cluster
	for _, n := range r.Formation.Nodes {
		if first != nil && !n.Agent && n.Meant == "" && n.From <= first.Return {
			started[n.Name] = true
		}
		switch other, known := members[n.Cluster]; {
		case n.Cluster == "":
		case !known:
			members[n.Cluster] = n
		case other.Meant != n.Meant:
			c.add("", n.From, "%s and %s were configured for different clusters, and both became members of cluster %s", other.Name, n.Name, n.Cluster)
		}
	}
	if first != nil && len(started) < r.Formation.Expect {
		c.add(first.Key, first.Return, "%s was acknowledged when only %d of %d expected servers had started", r.describe(first), len(started), r.Formation.Expect)
	}
	for i := range r.History {
		o := &r.History[i]
		if n := r.NodeOf(o); first == nil || o.Outcome != OK || o.Cluster == "" || n == nil || n.Agent || n.Meant != "" {
			continue
		}
		if c.operations++; o.Cluster != first.Cluster {
			c.add(o.Key, o.Return, "cluster %s served %s, but cluster %s acknowledged %s", o.Cluster, r.describe(o), first.Cluster, r.describe(first))
		}
	}
	return c.result()
}

// checkAgentCluster checks that all responses through client agents come from the clients' cluster.
func checkAgentCluster(r *Run, _ Limits) Result {
	c := &collector{checker: "agent-cluster"}
	first := r.FirstWrite()
	for i := range r.History {
		o := &r.History[i]
		if n := r.NodeOf(o); first == nil || o.Cluster == "" || n == nil || !n.Agent {
			continue
		}
		if c.operations++; o.Cluster != first.Cluster {
			c.add(o.Key, o.Return, "a client agent of cluster %s returned a response of cluster %s to %s", first.Cluster, o.Cluster, r.describe(o))
		}
	}
	return c.result()
}

// checkFormed checks that after the last fault every server becomes a voter, in the same cluster as the others that were
// meant for it, and that every server and client agent of the clients' cluster serves a quorum read.
func checkFormed(r *Run, _ Limits) Result {
	c := &collector{checker: "formed"}
	if !r.Whole {
		return c.result()
	}
	serves, seen, clusters := map[string]bool{}, map[string]bool{}, map[string]NodeLife{}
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
		other, known := clusters[n.Meant]
		switch {
		case n.To != 0:
			c.add("", r.End, "%s exited at %s and is not running at the end; the last fault ended at %s", n.Name, sec(n.To), sec(r.QuietAt))
		case !n.Agent && !n.Votes:
			c.add("", r.End, "server %s is not a voter at the end; the last fault ended at %s", n.Name, sec(r.QuietAt))
		case !n.Agent && known && other.Cluster != n.Cluster:
			c.add("", r.End, "at the end, server %s is in cluster %s, but %s is in cluster %s", n.Name, n.Cluster, other.Name, other.Cluster)
		case n.Meant == "" && !serves[n.Name]:
			c.add("", r.End, "%s served no quorum read after %s; the last fault ended at %s", n.Name, sec(r.Formation.Due), sec(r.QuietAt))
		case !n.Agent:
			clusters[n.Meant] = n
		}
	}
	return c.result()
}
