package jepsen

import "maps"

// lifetimes tracks the keys that have a TTL while the log is replayed.
type lifetimes struct {
	open map[string]*logged // the event that set each key's current deadline
	// archives holds a copy of open for each store index that is restored later.
	archives map[uint64]map[string]*logged
}

func newLifetimes(l *eventLog) *lifetimes {
	v := &lifetimes{open: map[string]*logged{}, archives: map[uint64]map[string]*logged{}}
	for i := range l.restores {
		v.archives[l.restores[i].Archive] = nil
	}
	return v
}

// passed must be called after each event. It saves a copy of open if the index is restored later.
func (v *lifetimes) passed(index uint64) {
	if _, later := v.archives[index]; later {
		v.archives[index] = maps.Clone(v.open)
	}
}

// restore ends the lifetimes of the keys that a restore replaces. Keys from the archive start a new lifetime with their
// remaining TTL.
func (t *ttlCheck) restore(v *lifetimes, g *logged) {
	for _, key := range sortedBelow(v.open, "/") {
		if set := v.open[key]; g.replaces(key, set.Dir) {
			t.checkEnd(set, nil, g.At)
			delete(v.open, key)
		}
	}
	archive := v.archives[g.Archive]
	for _, key := range sortedBelow(archive, "/") {
		set := *archive[key].Event
		if !g.replaces(key, set.Dir) {
			continue
		}
		set.Index = g.Index
		set.Now = g.Event.Now
		set.Deadline = g.deadlineFrom(set.Deadline, g.nowAt())
		v.open[key] = &logged{Event: &set, Commit: g.Commit}
	}
}
