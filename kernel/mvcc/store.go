package mvcc

import (
	"iter"
	"slices"
	"strings"

	"holdfast/kernel/sorted"
)

// lowestLease is the lowest possible lease ID.
const lowestLease = -1 << 63

// Store holds the keys and their history. It is not safe for concurrent use, except for the result of [Store.View].
type Store struct {
	keys    sorted.Map[string, *KeyValue]
	leased  sorted.Set[*KeyValue] // the keys that have a lease, by lease and key
	size    int64
	history History
	// lifetimes indexes the creations and deletions in the history, which determine the keys of an old revision.
	lifetimes sorted.Set[lifetimeEvent]
	view      *Store // an immutable copy, or nil if the store has changed since the last one; a view points to itself
}

// lifetimeEvent is the creation or the deletion of a key.
type lifetimeEvent struct {
	Event
	// offset is the total size of all earlier events. Unlike the revision, it is unique.
	offset int64
}

func (e Event) changesLifetime() bool { return e.Prev == nil || e.Deleted() }

// newLifetimes returns an empty set that is ordered by key, and then by time.
func newLifetimes() sorted.Set[lifetimeEvent] {
	return sorted.NewSet(func(a, b lifetimeEvent) bool {
		if order := strings.Compare(a.KV.Key, b.KV.Key); order != 0 {
			return order < 0
		}
		return a.offset < b.offset
	})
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
		history:   History{Revision: revision, Compacted: compacted, oldest: compacted},
		lifetimes: newLifetimes(),
	}
}

// Copy returns an independent copy in O(1). It must not be called on a view.
func (s *Store) Copy() *Store {
	return &Store{
		keys:      s.keys.Copy(),
		leased:    s.leased.Copy(),
		size:      s.size,
		history:   s.history.clipped(),
		lifetimes: s.lifetimes.Copy(),
	}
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

// ChangedAfter reports whether a key was written or deleted after a revision, which must not be compacted.
func (s *Store) ChangedAfter(key string, revision int64) (changed bool) {
	if kv := s.Get(key); kv != nil {
		return kv.Mod > revision
	}
	next := lifetimeEvent{Event: Event{KV: &KeyValue{Key: key}}, offset: s.history.bytesBefore(revision + 1)}
	s.lifetimes.Ascend(next, func(e lifetimeEvent) bool {
		changed = e.KV.Key == key
		return false
	})
	return changed
}

// All returns the current keys in order.
func (s *Store) All() iter.Seq[*KeyValue] { return s.Current(Span{End: Unbounded}) }

// Seek returns the first current key that is not less than key, or nil if there is none.
func (s *Store) Seek(key string) *KeyValue {
	for kv := range s.Current(Span{Key: key, End: Unbounded}) {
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

// AllLeased returns the keys that are attached to any lease, ordered by lease and key.
func (s *Store) AllLeased() iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) { s.leased.Ascend(&KeyValue{Lease: lowestLease}, yield) }
}

// HasLeased reports whether any key is attached to a lease.
func (s *Store) HasLeased(lease int64) bool { return s.firstLeased(lease, "") != nil }

// firstLeased returns the first key of a lease that is not less than from, or nil if there is none.
func (s *Store) firstLeased(lease int64, from string) *KeyValue {
	var first *KeyValue
	s.leased.Ascend(&KeyValue{Lease: lease, Key: from}, func(kv *KeyValue) bool {
		if kv.Lease == lease {
			first = kv
		}
		return false
	})
	return first
}

// Current returns the current keys of a span in order.
func (s *Store) Current(span Span) iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) {
		s.keys.Ascend(span.Key, func(key string, kv *KeyValue) bool { return span.Contains(key) && yield(kv) })
	}
}

// Versions returns the known changes of a span between two exclusive revisions, newest first: the events that are not
// compacted, and then the older versions that were still current at the compaction. The latter have no Prev. It omits
// those for which keep returns false.
func (s *Store) Versions(span Span, after, before int64, keep func(Event) bool) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		oldest := before
		for e := range s.history.Backward(span, before-1) {
			if e.KV.Mod <= after || (keep(e) && !yield(e)) {
				return
			}
			oldest = e.KV.Mod
		}
		if after >= s.history.Compacted {
			return
		}

		var older []Event
		atCompaction, _ := s.at(span, s.history.Compacted)
		for kv := range atCompaction {
			if e := (Event{KV: kv}); kv.Mod > after && kv.Mod < oldest && keep(e) {
				older = append(older, e)
			}
		}
		slices.SortFunc(older, func(a, b Event) int { return FieldMod.compare(b.KV, a.KV) })
		slices.Values(older)(yield)
	}
}

// Compact makes the history before a revision unavailable; [Store.Trim] frees it. Reads at that revision remain
// available, and so do its events, without the versions that they replaced. It returns ErrFutureRevision if the
// revision does not exist yet, and ErrCompacted if it is at or before the last compaction.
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

// Trim removes a limited number of compacted events from the history. It returns the removed part, which running watches
// may still need, or nil if at most about 1 MiB of compacted events is left.
func (s *Store) Trim() *History {
	trimmed := s.history.trim()
	if trimmed == nil {
		return nil
	}
	s.view = nil

	// Remove the trimmed creations and deletions from their index, which identifies an event by the total size of all
	// earlier ones.
	offset := trimmed.compactedBytes
	for _, b := range trimmed.full {
		for _, e := range b.events {
			if e.changesLifetime() {
				s.lifetimes.Delete(lifetimeEvent{Event: e, offset: offset})
			}
			offset += e.Size()
		}
	}
	return trimmed
}

// ResetHistory discards the history and continues at a later revision, which counts as compacted. Every watch therefore
// fails, and its client reads the keys again.
func (s *Store) ResetHistory(revision int64) {
	s.view = nil
	s.history = History{Revision: revision, Compacted: revision, oldest: revision}
	s.lifetimes = newLifetimes()
}

// DeleteLeased deletes the keys of a lease in one revision, and returns the events.
func (s *Store) DeleteLeased(lease int64, env Env) []Event {
	start := len(s.history.open.events)
	s.deleteAll(slices.Collect(s.Leased(lease)), s.history.Revision+1)
	events := s.eventsFrom(start)
	s.commit(events, env)
	return events
}

// Write executes any number of Puts and Deletes of distinct keys in one revision, and returns the events.
// Unlike [Store.Do], it leaves the checks of leases and space to the caller.
func (s *Store) Write(ops []Op, env Env) []Event {
	start := len(s.history.open.events)
	revision := s.history.Revision + 1
	var result Result
	for _, op := range ops {
		s.execute(op, revision, &result)
	}
	events := s.eventsFrom(start)
	s.commit(events, env)
	return events
}

// eventsFrom returns the events of the revision in progress, from a position in the open block on.
func (s *Store) eventsFrom(position int) []Event {
	return slices.Clip(s.history.open.events[position:])
}

// commit ends the revision in progress, and stamps its events, which no other goroutine can see yet.
func (s *Store) commit(events []Event, env Env) {
	stamp := env.Stamp()
	for _, e := range events {
		e.KV.Stamp = stamp
	}
	s.endRevision(env.Now())
}

func (s *Store) endRevision(now int64) {
	s.view = nil
	s.history.endRevision(now)
}

func (s *Store) deleteAll(list []*KeyValue, revision int64) {
	for _, prev := range list {
		s.keys.Delete(prev.Key)
		s.size -= prev.Size()
		s.record(&KeyValue{Key: prev.Key, Mod: revision}, prev)
	}
}

// put stores a new version of a key at the given revision, and records its event.
func (s *Store) put(p *Put, revision int64) {
	kv := &KeyValue{Key: p.Key, Value: p.Value, Create: revision, Mod: revision, Version: 1, Lease: p.Lease}
	prev, _ := s.keys.Set(kv.Key, kv)
	if prev != nil {
		// Share the memory of the key, and of an unchanged value, with the previous version. Event.Size relies on this.
		kv.Key = prev.Key
		kv.Create = prev.Create
		kv.Version = prev.Version + 1
		if p.IgnoreValue || p.Value == prev.Value {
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
	s.addEvent(Event{KV: kv, Prev: prev})
}

func (s *Store) addEvent(e Event) {
	if e.changesLifetime() {
		s.lifetimes.Set(lifetimeEvent{Event: e, offset: s.history.totalBytes})
	}
	s.history.add(e)
}
