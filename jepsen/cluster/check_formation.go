package cluster

import (
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// checkOneCluster checks that servers configured for the same cluster do not serve clients from different clusters, and
// acknowledge no write until the expected number of servers has started. Servers configured for different clusters must
// never join the same cluster.
func checkOneCluster(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "one-cluster"}
	first := r.FirstWrite()
	started := map[string]bool{}
	members := map[string]jepsen.NodeLife{} // first member of each cluster
	for _, n := range r.Formation.Nodes {
		if first != nil && !n.Agent && n.IntendedCluster == "" && n.From <= first.Return {
			started[n.Name] = true
		}
		switch other, known := members[n.Cluster]; {
		case n.Cluster == "":
		case !known:
			members[n.Cluster] = n
		case other.IntendedCluster != n.IntendedCluster:
			c.Add(anomaly.SplitBrain, "", n.From,
				"%s and %s were configured for different clusters, and both became members of cluster %s",
				other.Name, n.Name, n.Cluster)
		}
	}
	if first != nil && len(started) < r.Formation.Expect {
		c.Add(anomaly.SplitBrain, first.Key, first.Return,
			"%s was acknowledged when only %d of %d expected servers had started",
			r.Describe(first), len(started), r.Formation.Expect)
	}
	return checkCluster(r, c, func(o *jepsen.Operation, n *jepsen.NodeLife) bool {
		return o.Outcome == jepsen.OK && !n.Agent && n.IntendedCluster == ""
	})
}

// checkAgentCluster checks that all responses through client agents come from the clients' cluster.
func checkAgentCluster(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	return checkCluster(r, &jepsen.Collector{Checker: "agent-cluster"}, func(_ *jepsen.Operation, n *jepsen.NodeLife) bool {
		return n.Agent
	})
}

// checkCluster checks that the selected responses come from the cluster that acknowledged the first write.
func checkCluster(r *jepsen.Run, c *jepsen.Collector, selected func(*jepsen.Operation, *jepsen.NodeLife) bool) jepsen.Result {
	first := r.FirstWrite()
	for i := range r.History {
		o := &r.History[i]
		if n := r.NodeOf(o); first == nil || o.Cluster == "" || n == nil || !selected(o, n) {
			continue
		}
		c.Operations++
		if o.Cluster != first.Cluster {
			c.Add(anomaly.SplitBrain, o.Key, o.Return, "cluster %s served %s, but cluster %s acknowledged %s",
				o.Cluster, r.Describe(o), first.Cluster, r.Describe(first))
		}
	}
	return c.Result()
}

// checkFormed checks that, after the last fault, every server joins its intended cluster, and votes unless it was added as
// a learner. It also checks that every server and client agent of the clients' cluster serves a quorum read.
func checkFormed(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "formed"}
	if !r.Complete {
		return c.Result()
	}
	serves := map[string]bool{}
	seen := map[string]bool{}
	clusters := map[string]jepsen.NodeLife{}
	for i := range r.History {
		if o := &r.History[i]; o.Call >= r.Formation.Due && o.Outcome == jepsen.OK && o.Op == jepsen.List {
			serves[r.MemberName(o.Member)] = true
		}
	}
	for _, n := range slices.Backward(r.Formation.Nodes) {
		if seen[n.Name] || r.Formation.Lost[n.Name] {
			continue
		}
		seen[n.Name] = true
		c.Operations++
		other, known := clusters[n.IntendedCluster]
		switch {
		case n.To != 0:
			c.Add(anomaly.Crash, "", r.End, "%s exited at %s and is not running at the end; the last fault ended at %s",
				n.Name, jepsen.Seconds(n.To), jepsen.Seconds(r.QuietAt))
		case !n.Agent && !n.Votes && !r.Formation.Learners[n.Name]:
			c.Add(anomaly.Unavailability, "", r.End, "server %s is not a voter at the end; the last fault ended at %s",
				n.Name, jepsen.Seconds(r.QuietAt))
		case !n.Agent && known && other.Cluster != n.Cluster:
			c.Add(anomaly.SplitBrain, "", r.End, "at the end, server %s is in cluster %s, but %s is in cluster %s",
				n.Name, n.Cluster, other.Name, other.Cluster)
		case n.IntendedCluster == "" && !serves[n.Name]:
			c.Add(anomaly.Unavailability, "", r.End, "%s served no quorum read after %s; the last fault ended at %s",
				n.Name, jepsen.Seconds(r.Formation.Due), jepsen.Seconds(r.QuietAt))
		case !n.Agent:
			clusters[n.IntendedCluster] = n
		}
	}
	return c.Result()
}
