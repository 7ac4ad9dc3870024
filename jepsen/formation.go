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

// NodeOf returns the last process that started at the endpoint of o before o returned, or nil.
func (r *Run) NodeOf(o *Operation) *NodeLife {
	name := r.MemberName(o.Member)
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

func (o *Operation) acknowledged() bool { return o.Outcome == OK && !o.Op.Reads() && o.Cluster != "" }
