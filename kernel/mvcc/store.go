package mvcc

import (
	"iter"
	"slices"

	"holdfast/kernel/sorted"
)

// Store holds the keys and their history. It is not safe for concurrent use, except for the result of [Store.View].
type Store struct {
	keys    sorted.Map[string, *KeyValue]
	leased  sorted.Set[*KeyValue] // the keys that have a lease, by lease and key
	size    int64
	history History
	view    *Store // an immutable copy, or nil if the store has changed since the last one; a view points to itself
}

// New returns an empty store at revision 1.
func New() *Store { return NewAt(1, 0) }

// NewAt returns an empty store with the given current and compacted revisions, to be filled by [Store.Load].
func NewAt(revision, compacted int64) *Store {
	return &Store{
		keys: sorted.NewMap[string, *KeyValue](),
		leased: sorted.NewSet(func(a, b *KeyValue) bool {
			if a.Lease != b.Lease {
				return a.Lease < b.Lease
			}
			return a.Key < b.Key
		}),
		history: History{Revision: revision, Compacted: compacted, oldest: compacted},
	}
}

// Copy returns an independent copy in O(1). It must not be called on a view.
func (s *Store) Copy() *Store {
	c := &Store{keys: s.keys.Copy(), leased: s.leased.Copy(), size: s.size, history: s.history}
	c.history.events = slices.Clip(s.history.events)
	c.history.offsets = slices.Clip(s.history.offsets)
	return c
}

// View returns a read-only copy in O(1), which is safe for concurrent use while the store changes.
func (s *Store) View() *Store {
	if s.view == nil {
		s.view = s.Copy()
		s.view.view = s.view
	}
	return s.view
}

// Revision returns the revision of the last change.
func (s *Store) Revision() int64 { return s.history.Revision }

// History returns an immutable view of the change history in O(1).
func (s *Store) History() History { return s.history }

// Len returns the number of keys.
func (s *Store) Len() int { return s.keys.Len() }

// Size returns the total [KeyValue.Size] of the current keys.
func (s *Store) Size() int64 { return s.size }

// Get returns the current version of a key, or nil.
func (s *Store) Get(key string) *KeyValue {
	kv, _ := s.keys.Get(key)
	return kv
}

// All returns the current keys in order.
func (s *Store) All() iter.Seq[*KeyValue] { return s.current(Span{End: Unbounded}) }

// Seek returns the first current key that is not less than key, or nil if there is none.
func (s *Store) Seek(key string) *KeyValue {
	for kv := range s.current(Span{Key: key, End: Unbounded}) {
		return kv
	}
	return nil
}

// Leased returns the keys that are attached to a lease, in order.
func (s *Store) Leased(lease int64) iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) {
		s.leased.Ascend(&KeyValue{Lease: lease}, func(kv *KeyValue) bool { return kv.Lease == lease && yield(kv) })
	}
}

// current returns the current keys of a span in order.
func (s *Store) current(span Span) iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) {
		s.keys.Ascend(span.Key, func(key string, kv *KeyValue) bool { return span.Contains(key) && yield(kv) })
	}
}

// Compact discards the history before a revision. Reads at that revision, and its events, remain available. It returns
// ErrFutureRevision if the revision does not exist yet, and ErrCompacted if it is at or before the last compaction.
func (s *Store) Compact(revision int64) error {
	switch {
	case revision == 0 && s.history.Compacted == 0: // etcd accepts this in a new store
		return nil
	case revision <= s.history.Compacted:
		return ErrCompacted
	case revision > s.history.Revision:
		return ErrFutureRevision
	}
	s.view = nil
	s.history.compact(revision)
	return nil
}

// LimitHistory compacts the oldest revisions until [History.Size] is at most the given number of bytes, or only the
// last revision remains.
func (s *Store) LimitHistory(bytes int64) {
	h := &s.history
	if h.end-h.offsetAt(0) <= bytes {
		return
	}
	revision := min(h.oldestWithin(h.end-bytes), h.Revision)
	if revision > h.Compacted {
		s.view = nil
		h.compact(revision)
	}
}

// ResetHistory discards the history and continues at a later revision, which counts as compacted. Every watch therefore
// fails, and its client reads the keys again.
func (s *Store) ResetHistory(revision int64) {
	s.view = nil
	s.history = History{Revision: revision, Compacted: revision, oldest: revision}
}

// DeleteLeased deletes the keys of a lease in one revision, and returns the events.
func (s *Store) DeleteLeased(lease int64) []Event {
	start := len(s.history.events)
	s.deleteAll(slices.Collect(s.Leased(lease)), s.history.Revision+1)
	return s.eventsFrom(start)
}

func (s *Store) eventsFrom(position int) []Event { return slices.Clip(s.history.events[position:]) }

func (s *Store) deleteAll(list []*KeyValue, revision int64) {
	for _, prev := range list {
		s.keys.Delete(prev.Key)
		s.size -= prev.Size()
		s.record(&KeyValue{Key: prev.Key, Mod: revision}, prev)
	}
}

func (s *Store) put(p *Put, revision int64) {
	kv := &KeyValue{Key: p.Key, Value: p.Value, Create: revision, Mod: revision, Version: 1, Lease: p.Lease}
	prev, _ := s.keys.Set(kv.Key, kv)
	if prev != nil {
		kv.Key = prev.Key
		kv.Create = prev.Create
		kv.Version = prev.Version + 1
		if p.IgnoreValue {
			kv.Value = prev.Value
		}
		if p.IgnoreLease {
			kv.Lease = prev.Lease
		}
	}
	s.size += kv.Size() - prev.Size()
	s.record(kv, prev)
}

// record adds a change of s.keys to the lease index and the history.
func (s *Store) record(kv, prev *KeyValue) {
	if prev != nil && prev.Lease != 0 {
		s.leased.Delete(prev)
	}
	if kv.Lease != 0 {
		s.leased.Set(kv)
	}
	s.view = nil
	s.history.Revision = kv.Mod
	s.history.add(kv, prev)
}
