package jepsen

import "slices"

// Formation describes a run in which the nodes form a cluster through discovery.
type Formation struct {
	// Nodes has one entry per process, ordered by start time.
	Nodes []NodeLife
	// Expect is the value of --bootstrap-expect for the clients' cluster, or 0 if unset.
	Expect int
	// Due is the time after which every node must serve a request.
	Due int64
	// CreatesRoot is set if the cluster was created with create_cluster, which adds root and enables authentication.
	CreatesRoot bool
	// Lost is the set of machines that are permanently down or cut off. Run.Absent also includes other clusters.
	Lost map[string]bool
	// Learners is the set of servers that are not meant to vote.
	Learners map[string]bool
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
	// JoinedAt is when the process began to run a member or, as a client agent, found a server. It is 0 if it never did.
	JoinedAt int64
	// NewDisk is set if no member had applied an entry on the node's disk when the process started.
	NewDisk bool
	// Cluster is the hexadecimal ID of the cluster that the node joined, or empty if it joined none.
	Cluster string
	// Votes reports whether the node was a voter in its last configuration.
	Votes bool
}

// NodeOf returns the last process that started at the endpoint of o before o returned, or nil.
func (r *Run) NodeOf(o *Operation) *NodeLife {
	if r.Formation == nil {
		return nil
	}
	name := r.MemberName(o.Member)
	for i, n := range slices.Backward(r.Formation.Nodes) {
		if n.Name == name && n.From <= o.Return {
			return &r.Formation.Nodes[i]
		}
	}
	return nil
}

// Proxied reports whether o was sent to a client agent, so that any member may have served it.
func (r *Run) Proxied(o *Operation) bool {
	n := r.NodeOf(o)
	return n != nil && n.Agent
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

func (o *Operation) acknowledged() bool { return o.Outcome == OK && !o.Op.Reads() && o.Cluster != "" }
