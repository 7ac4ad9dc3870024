package kernel

import (
	"io"

	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// DataBytes estimates the memory of the store, its histories and the data that a restore has staged, in O(1).
func (s *State) DataBytes() int64 {
	usage := s.Usage()
	v3History := s.v3.Keys.History()
	return usage.Size + usage.Staged + v3History.Size() + s.history.Size()
}

// DropData releases the keys, the leases, the v3 history and any staged data, to make room for the state that will replace
// this one. The members, settings, users, secrets and indices remain, and [State.Usage] keeps reporting the former size. From
// then on, [State.Apply] fails, views have [View.DataDropped] set, and the caller must not use a snapshot or a copy of
// the state.
func (s *State) DropData() {
	history := s.v3.Keys.History()
	s.otherSize = s.Usage().Size
	s.tree = tree.New()
	s.v3 = newV3()
	s.v3.Keys = mvcc.NewAt(history.Revision, history.Compacted)
	s.staging = nil
	s.dropped = true
}

// LoadSnapshotWithin is like [LoadSnapshot], but calls makeRoom once before the new state grows much beyond the given number
// of bytes, measured like [State.DataBytes].
func LoadSnapshotWithin(r io.Reader, bytes int64, makeRoom func()) (*State, error) {
	l := newLoader()
	l.room, l.makeRoom = bytes, makeRoom
	return l.state(r)
}

// checkRoom calls makeRoom if the data that has been loaded exceeds the room.
func (l *loader) checkRoom() {
	if l.makeRoom == nil {
		return
	}
	loaded := l.nodeBytes + l.v3.loadedBytes + l.v3.historyBytes + l.s.history.Size()
	if staged := l.s.staging; staged != nil {
		loaded += staged.nodes.Tree.Size() + staged.v3.size()
	}
	if loaded > l.room {
		l.makeRoom()
		l.makeRoom = nil
	}
}
