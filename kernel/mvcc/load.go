package mvcc

import (
	"errors"
	"slices"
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

// HistoryLoader rebuilds the history of a store whose keys are loaded. It undoes the changes one by one, so a saved
// change needs only the version that it replaced, and no version is saved twice.
type HistoryLoader struct {
	store  *Store
	undone map[string]*KeyValue // version of each key before its oldest loaded change; nil if it did not exist
	events []Event              // newest first
}

// LoadHistory returns a loader for the history of s. No keys may be loaded afterward.
func (s *Store) LoadHistory() *HistoryLoader {
	return &HistoryLoader{store: s, undone: map[string]*KeyValue{}}
}

// Add adds the next older change: its key, its revision, and the version that it replaced, if any. It returns an error
// if the change contradicts the keys or the later changes.
func (l *HistoryLoader) Add(key string, revision int64, prev *KeyValue) error {
	kv, changed := l.undone[key]
	if !changed {
		kv = l.store.Get(key)
	}
	if kv == nil && prev != nil {
		kv = &KeyValue{Key: key, Mod: revision}
	}
	latest := l.store.Revision()
	if n := len(l.events); n > 0 {
		latest = l.events[n-1].KV.Mod
	}
	inOrder := l.store.history.Compacted <= revision && revision <= latest
	if kv == nil || kv.Mod != revision || !inOrder {
		return errors.New("the history does not match the keys")
	}
	if prev != nil {
		prev.Key = kv.Key
		if err := prev.check(revision); err != nil {
			return err
		}
	}
	l.undone[kv.Key] = prev
	l.events = append(l.events, Event{KV: kv, Prev: prev})
	return nil
}

// Finish adds the changes to the store. The loader must not be used again.
func (l *HistoryLoader) Finish() {
	for _, e := range slices.Backward(l.events) {
		l.store.history.add(e.KV, e.Prev)
	}
	l.store.view = nil
}
