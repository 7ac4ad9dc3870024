package kernel

import (
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// Stats counts the operations that a state has applied since it was created or restored. The counters are not
// replicated; as in etcd, they restart at zero with the member.
//
// They match those of etcd 3.4, which counts some failed operations as successes; see countedAsSuccess.
type Stats struct {
	Sets, Creates, Updates, Deletes, Swaps, CompareDeletes Count
	// Expired is the number of expired nodes.
	Expired uint64
}

// Count holds the number of successes and failures for one kind of operation.
type Count struct{ Success, Fail uint64 }

// count records a command as a success or a failure, in the way that etcd does. failure is nil if it succeeded.
func (st *Stats) count(c *KeyCommand, failure *Error) {
	counterByOp := [...]*Count{
		OpSet:              &st.Sets,
		OpCreate:           &st.Creates,
		OpCreateInOrder:    &st.Creates,
		OpUpdate:           &st.Updates,
		OpCompareAndSwap:   &st.Swaps,
		OpDelete:           &st.Deletes,
		OpCompareAndDelete: &st.CompareDeletes,
	}
	counter := counterByOp[c.Op]
	if failure == nil || c.Op.countedAsSuccess(failure.Code) {
		counter.Success++
		return
	}

	counter.Fail++
	isCreate := c.Op == OpCreate || c.Op == OpCreateInOrder
	if isCreate && failure.Code == CodeNotDir {
		st.Sets.Fail++ // etcd also counts a create below a key as a failed set
	}
}

// countedAsSuccess reports whether etcd counts an operation that failed with this code as a
// success.
func (o Op) countedAsSuccess(failure Code) bool {
	switch o {
	case OpUpdate:
		return failure == CodeRootReadOnly || failure == CodeNotFile
	case OpCompareAndSwap, OpDelete:
		return failure == CodeRootReadOnly
	case OpCompareAndDelete:
		return failure == CodeNotFile || failure == CodeTestFailed
	default:
		return false
	}
}

// V3Activity describes what one entry did in the v3 key space, for metrics. It is not part of the state.
type V3Activity struct {
	Ops mvcc.Counts
	// GrantedTTLs holds the TTL of each new lease, in seconds.
	GrantedTTLs []int64
	// Renewed, Revoked and Expired count leases. Revoked includes Expired.
	Renewed, Revoked, Expired uint64
	// Compacted reports whether the history was compacted, at a client's request or automatically.
	Compacted bool
}

// Sizes reports the size of each part of the state, for metrics.
type Sizes struct {
	// Nodes counts keys and directories, excluding the root. Deadlines counts the nodes that have a TTL.
	Nodes, Deadlines int
	Index            tree.Index
	// Events is the number of events in the history, EventsLimit its capacity.
	Events, EventsLimit int
	// HistoryBytes is the size of those events, HistoryBytesLimit its limit, or 0 without a quota.
	HistoryBytes, HistoryBytesLimit int64
	Usage                           Usage
	// V3Keys and Leases count the v3 keys and the leases. Revision and Compacted are as in mvcc.History.
	V3Keys, Leases      int
	Revision, Compacted int64
	// V3HistoryBytes is the size of the v3 history, and V3HistoryBytesLimit the size at which it is compacted
	// early; see Retention.
	V3HistoryBytes, V3HistoryBytesLimit int64
	// Members is the number of members, at most MaxMembers.
	Members int
	// Secrets is the number of secrets, at most MaxSecrets.
	Secrets int
	// AccessBytes is the encoded length of users and roles, at most access.MaxBytes.
	AccessBytes int
}

// Sizes returns the current sizes. Its cost does not depend on the number of nodes.
func (s *State) Sizes() Sizes {
	history := s.v3.Keys.History()
	return Sizes{
		V3Keys:              s.v3.Keys.Len(),
		Leases:              s.v3.Leases.Len(),
		Revision:            history.Revision,
		Compacted:           history.Compacted,
		V3HistoryBytes:      history.Size(),
		V3HistoryBytesLimit: s.Usage().V3HistoryLimit(),
		Nodes:               s.tree.Len(),
		Deadlines:           s.tree.Deadlines().Len(),
		Index:               s.index,
		Events:              s.history.Len(),
		EventsLimit:         s.history.Limits().Events,
		Members:             len(s.cluster.members),
		Secrets:             len(s.secrets),
		AccessBytes:         len(s.access.Append(nil)),
		HistoryBytes:        s.history.Size(),
		HistoryBytesLimit:   s.history.Limits().Bytes,
		Usage:               s.Usage(),
	}
}
