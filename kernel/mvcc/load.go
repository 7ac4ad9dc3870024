package mvcc

import (
	"errors"
	"iter"
	"slices"

	"holdfast/kernel/author"
)

// check returns an error unless kv could have been written by the given revision.
func (kv *KeyValue) check(revision int64) error {
	validRevisions := 1 <= kv.Create && kv.Create <= kv.Mod && kv.Mod <= revision
	if kv.Key == "" || !validRevisions || kv.Version < 1 {
		return errors.New("invalid key or revisions")
	}
	return nil
}

// Load adds a saved key without recording an event. It returns an error if kv is invalid or is not loaded in ascending
// key order.
func (s *Store) Load(kv *KeyValue) error {
	if err := kv.check(s.history.Revision); err != nil {
		return err
	}
	if last, _, ok := s.keys.Max(); ok && kv.Key <= last {
		return errors.New("keys out of order")
	}
	s.keys.Load(kv.Key, kv)
	if kv.Lease != 0 {
		s.leased.Set(kv)
	}
	s.view = nil
	s.size += kv.Size()
	return nil
}

// Repack lets the garbage collector free the loaded versions once they are compacted; see [sorted.Map.Repack].
// It takes O(n).
func (s *Store) Repack() {
	s.view = nil
	s.keys.Repack()
	s.leased.Repack()
}

// Change is the saved form of an event. It lacks the new version, which is either current or in a later change, so no
// version is saved twice.
type Change struct {
	Key            string
	Revision, Time int64
	// Prev is the version that was replaced, or nil if there was none or it is compacted. Its Key is ignored.
	Prev *KeyValue
	// KeptValue reports whether the new version has the same value as Prev, whose Value is then ignored.
	KeptValue bool
	// Deletion is the stamp of a change that deleted its key, and otherwise zero.
	Deletion author.Stamp
}

// Changes returns the events that are not compacted, newest first, as [HistoryLoader.Add] expects them.
func (h *History) Changes() iter.Seq[Change] {
	return func(yield func(Change) bool) {
		for i := len(h.full); i >= 0; i-- {
			b := h.block(i)
			// Walk the block's revisions backward along with its events, to find the time of each event.
			revisionPos := len(b.revisions) - 1
			for _, e := range slices.Backward(b.events) {
				if b.revisions[revisionPos].number != e.KV.Mod {
					revisionPos--
				}
				// A version that its own revision has replaced is still needed, as the KV of an earlier event.
				if e.Prev != nil && e.Prev.Mod < e.KV.Mod {
					e = e.AsOfCompaction(h.Compacted)
				}
				change := Change{
					Key:       e.KV.Key,
					Revision:  e.KV.Mod,
					Time:      b.revisions[revisionPos].time,
					Prev:      e.Prev,
					KeptValue: e.KeptValue(),
				}
				if e.Deleted() {
					change.Deletion = e.KV.Stamp
				}
				if change.Revision < h.Compacted || !yield(change) {
					return
				}
			}
		}
	}
}

// HistoryLoader rebuilds the history of a store whose keys are loaded, by undoing the changes one by one.
type HistoryLoader struct {
	store  *Store
	undone map[string]*KeyValue // version of each key before its oldest loaded change; nil if it did not exist
	events []timedEvent         // newest first
	size   int64                // see SetSize
}

type timedEvent struct {
	Event
	time int64
}

// LoadHistory returns a loader for the history of s. No keys may be loaded afterward.
func (s *Store) LoadHistory() *HistoryLoader {
	return &HistoryLoader{store: s, undone: map[string]*KeyValue{}}
}

// Add adds the next older change, and takes ownership of c.Prev. It returns an error if the change contradicts the
// keys or the later changes.
func (l *HistoryLoader) Add(c Change) error {
	// Find the version that the change wrote: the one that the key's next change replaced, or else the current one.
	written, changedLater := l.undone[c.Key]
	if !changedLater {
		written = l.store.Get(c.Key)
	}
	mayHaveExisted := c.Prev != nil || c.Revision == l.store.history.Compacted
	if written == nil && mayHaveExisted {
		// The key existed before the change but not after it, so the change is a deletion.
		written = &KeyValue{Key: c.Key, Mod: c.Revision, Stamp: c.Deletion}
	} else if c.Deletion != (author.Stamp{}) {
		return errors.New("a deleted key still exists")
	}
	if written == nil || written.Mod != c.Revision || !l.mayPrecede(c) {
		return errors.New("the history does not match the keys")
	}

	// Fill in the parts of the previous version that were not saved.
	event := Event{KV: written, Prev: c.Prev}
	if event.Prev != nil {
		event.Prev.Key = written.Key
		if c.KeptValue {
			event.Prev.Value = written.Value
		}
		if err := event.Prev.check(c.Revision); err != nil {
			return err
		}
	}
	if event.KeptValue() != c.KeptValue {
		return errors.New("a value is saved twice")
	}

	l.undone[written.Key] = event.Prev
	l.events = append(l.events, timedEvent{Event: event, time: c.Time})
	return nil
}

// mayPrecede reports whether the revision and the time of c fit before the changes that are loaded.
func (l *HistoryLoader) mayPrecede(c Change) bool {
	if c.Revision < l.store.history.Compacted {
		return false
	}
	if len(l.events) == 0 {
		return c.Revision == l.store.Revision()
	}
	next := l.events[len(l.events)-1]
	if c.Revision == next.KV.Mod {
		return c.Time == next.time
	}
	return c.Revision < next.KV.Mod && c.Time <= next.time
}

// SetSize sets the [History.Size] of the saved history. It includes the versions that the compacted revision replaced,
// which are not saved, but which other members still hold in memory.
func (l *HistoryLoader) SetSize(bytes int64) { l.size = bytes }

// Finish adds the changes to the store. The loader must not be used again.
func (l *HistoryLoader) Finish() {
	for i, e := range slices.Backward(l.events) {
		l.store.addEvent(e.Event)
		if i == 0 || l.events[i-1].KV.Mod != e.KV.Mod {
			l.store.endRevision(e.time)
		}
	}
	if history := &l.store.history; l.size != 0 {
		history.compactedBytes = history.totalBytes - l.size // until the next compaction computes it again
	}
}
