package kernel

// Sizes reports the size of each part of the state, for metrics.
type Sizes struct {
	// Nodes counts keys and directories, excluding the root. Deadlines counts the nodes that have a TTL.
	Nodes, Deadlines int
	Index            StoreIndex
	// Events is the number of events in the history, EventsLimit its capacity.
	Events, EventsLimit int
	// HistoryBytes is the size of those events, HistoryBytesLimit its limit, or 0 without a quota.
	HistoryBytes, HistoryBytesLimit int64
	Usage                           Usage
	// Members is the number of members, at most MaxMembers.
	Members int
	// Secrets is the number of secrets, at most MaxSecrets.
	Secrets int
	// AccessBytes is the encoded length of users and roles, at most MaxAccessBytes.
	AccessBytes int
}

// Sizes returns the current sizes. Its cost does not depend on the number of nodes.
func (s *State) Sizes() Sizes {
	return Sizes{
		Nodes: s.tree.nodes.Len(), Deadlines: s.deadlines.Len(), Index: s.index,
		Events: len(s.eventHistory.events), EventsLimit: s.eventHistory.size, Members: len(s.cluster.members), Secrets: len(s.secrets),
		AccessBytes: len(s.access.append(nil)), HistoryBytes: s.eventHistory.bytes, HistoryBytesLimit: s.eventHistory.maxBytes, Usage: s.Usage(),
	}
}
