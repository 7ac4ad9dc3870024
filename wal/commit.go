package wal

import "math"

// StageCommitIndex stores the commit index in memory. The next StoreLogs writes it together with
// its entries. An index lower than the current one is ignored. The returned error is always nil.
func (l *Log) StageCommitIndex(index uint64) error {
	for {
		old := l.commit.Load()
		if old >= index || l.commit.CompareAndSwap(old, index) {
			return nil
		}
	}
}

// GetCommitIndex returns a lower bound for the commit index, at most the last index, or 0 if none is known. After a
// restart, it is the index that was staged before the last StoreLogs call.
func (l *Log) GetCommitIndex() (uint64, error) {
	last, err := l.LastIndex()
	if err != nil {
		return 0, err
	}
	return min(l.commit.Load(), last), nil
}

// commitLag encodes the commit index as index - commit + 1, so 1 means that the entry itself is committed. It returns 0
// (unknown) if commit is 0 or the result overflows.
func commitLag(index, commit uint64) uint32 {
	n := index - min(index, commit) + 1
	if commit == 0 || n > math.MaxUint32 {
		return 0
	}
	return uint32(n)
}

// committed returns the commit index that is stored in a record, or 0.
func (h frameHeader) committed() uint64 {
	if h.commitLag == 0 {
		return 0
	}
	return h.index - min(h.index, uint64(h.commitLag)-1)
}
