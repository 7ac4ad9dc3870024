package floors

import "holdfast/jepsen/load"

// Row is a comparison under one kind of load.
type Row struct {
	// Name is what the clients do.
	Name string
	// Members of each store: 1 or 3.
	Members int
	// Follower reports that clients use a follower; otherwise the leader.
	Follower bool
	// Bare reports that the other store is a bare HTTP server, not etcd.
	Bare bool
	// Earlier reports that the other store is an earlier build, not etcd.
	Earlier     bool
	Workload    load.Workload
	Stream      bool // of watches
	Connections int
	// Rate is the number of requests a second; 0: as many as are answered.
	Rate int
	// PerSecond and PerCPU are the floors: ratios of throughput, and of operations per second of
	// the servers' CPU time. P99 is the greatest ratio of the latencies that 99 % of the requests do not exceed. 0:
	// only reported.
	PerSecond, PerCPU, P99 float64
}

func put(members, connections int, perSecond, perCPU float64) Row {
	return Row{Name: "PUT", Members: members, Workload: load.Put, Connections: connections, PerSecond: perSecond, PerCPU: perCPU}
}

func quorumGet(members, connections int, perSecond float64) Row {
	return Row{Name: "quorum GET", Members: members, Workload: load.QuorumGet, Connections: connections, PerSecond: perSecond}
}

func watch(mode string, stream bool, perSecond float64) Row {
	return Row{Name: "1000 watches, " + mode, Members: 1, Connections: 1, Workload: load.Watch, Stream: stream, PerSecond: perSecond}
}

// Table has the rows with their floors.
var Table = []Row{
	put(1, 1, 1.0, 0),
	put(1, 8, 1.4, 0),
	put(1, 64, 2.2, 3),
	put(1, 256, 2.8, 0),
	put(3, 64, 2.3, 0),
	put(3, 256, 2.5, 0),
	{Name: "PUT", Members: 3, Follower: true, Workload: load.Put, Connections: 1, PerSecond: 0.9},
	{Name: "PUT, 4000 per second", Members: 3, Workload: load.Put, Connections: 64, Rate: 4000, P99: 0.9},
	{Name: "GET", Members: 1, Bare: true, Workload: load.Get, Connections: 64, PerCPU: 0.75},
	quorumGet(1, 64, 3.5),
	quorumGet(3, 1, 4),
	quorumGet(3, 64, 4),
	{Name: "TTL churn", Members: 1, Workload: load.TTL, Connections: 32, PerSecond: 1.5},
	{Name: "CAS wins on one key", Members: 1, Workload: load.CAS, Connections: 16, PerSecond: 2},
	watch("poll", false, 2.5),
	watch("stream", true, 1.5),
}
