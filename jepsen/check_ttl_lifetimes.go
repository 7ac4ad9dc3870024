package jepsen

import "maps"

// lifetimes tracks the keys that have a TTL while the log is replayed.
type lifetimes struct {
	open  map[string]*logged // the event that set each key's current deadline
	tops  map[string]int     // number of keys with a TTL under each directory
	order []string
	// archives holds a copy of open for each store index that is restored later.
	archives map[uint64]map[string]*logged
}

func newLifetimes(l *eventLog) *lifetimes {
	v := &lifetimes{open: map[string]*logged{}, tops: map[string]int{}, archives: map[uint64]map[string]*logged{}}
	for i := range l.restores {
		v.archives[l.restores[i].Archive] = nil
	}
	return v
}

// put records the event that set the deadline of key. A nil g clears the deadline.
func (v *lifetimes) put(key string, g *logged) {
	if _, had := v.open[key]; had != (g != nil) {
		step := 1
		if had {
			step = -1
		}
		for dir := parent(key); ; dir = parent(dir) {
			v.tops[dir] += step
			if dir == "/" {
				break
			}
		}
	}
	if g == nil {
		delete(v.open, key)
		return
	}
	v.open[key] = g
	v.order = append(v.order, key)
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
			v.put(key, nil)
		}
	}
	archive := v.archives[g.Archive]
	for _, key := range sortedBelow(archive, "/") {
		set := *archive[key].Event
		if !g.replaces(key, set.Dir) {
			continue
		}
		set.Index, set.Now, set.Deadline = g.Index, g.Event.Now, g.deadlineFrom(set.Deadline, g.nowAt())
		v.put(key, &logged{&set, g.Commit})
	}
}
