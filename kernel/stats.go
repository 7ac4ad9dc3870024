package kernel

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

// count records a command and its error, if any.
func (st *Stats) count(c *KeyCommand, failure *Error) {
	counts := [...]*Count{
		OpSet: &st.Sets, OpCreate: &st.Creates, OpCreateInOrder: &st.Creates, OpUpdate: &st.Updates,
		OpCompareAndSwap: &st.Swaps, OpDelete: &st.Deletes, OpCompareAndDelete: &st.CompareDeletes,
	}
	n := counts[c.Op]
	if failure == nil || c.Op.countedAsSuccess(failure.Code) {
		n.Success++
		return
	}
	n.Fail++
	if n == &st.Creates && failure.Code == CodeNotDir {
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
