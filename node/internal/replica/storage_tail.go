package replica

import "holdfast/kernel"

// Trace identifies the state after a log entry, for a comparison with another copy of the log.
type Trace struct {
	// Revision is the v3 revision. UnixMilli and HistoryHash are as in [kernel.State].
	Revision, UnixMilli int64
	HistoryHash         uint64
}

// TraceAt returns the trace of an entry that is not known to be committed. It returns false for any other index.
func (m *StoppedMember) TraceAt(index kernel.LogIndex) (Trace, bool) {
	last := m.State.AppliedIndex()
	if index <= m.Committed || index > last {
		return Trace{}, false
	}
	return m.traces[len(m.traces)-1-int(last-index)], true
}

// recordTrace must be called after each entry is applied, at least from the first one after Committed.
func (m *StoppedMember) recordTrace() {
	m.traces = append(m.traces, Trace{Revision: m.State.V3().Keys.Revision(), UnixMilli: m.State.UnixMilli(), HistoryHash: m.State.HistoryHash()})
}
