package etcdv2

import (
	"math"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// A restore resets the store to a saved snapshot and is represented by a single event. The store index keeps
// increasing, so indexes still order all changes. Cluster time resumes from the time of the snapshot.

// restores holds the restore events of a run, in log order.
type restores []jepsen.Event

// ringStart returns the oldest index in the event ring of a member that has applied all events up to index. A restore
// of the whole store clears the ring.
func (l restores) ringStart(ring int, index uint64) uint64 {
	first := max(index, uint64(ring)) - uint64(ring) + 1
	for i := range l {
		if l[i].Index <= index && l[i].Table == "" {
			first = max(first, l[i].Index+1)
		}
	}
	return first
}

// pairRestore matches a restore event to an operation that may have caused it, and reports whether it found one.
// Restores are serialized and take effect before they are acknowledged, so the candidate that returned first is
// preferred.
//
// If a backup request received no response, the backup's index is unknown, so its restore may have been matched to the
// wrong event. If no candidate is free, pairRestore therefore tries to rematch another event. tried records the
// operations already visited.
func (m *causes) pairRestore(r *jepsen.Run, l *eventLog, g *loggedEvent, tried map[int]bool) bool {
	best := -1
	until := int64(math.MaxInt64)
	var taken []int
	for i := range r.History {
		o := &r.History[i]
		if !caused(o, g.Event) || o.Outcome == jepsen.Fail || o.Call > g.At || !l.indexFits(r, o, g) {
			continue
		}
		if k := l.upTo(o.ArchiveEntry); o.Op == jepsen.Restore && k != nil && k.Now != g.Commit.Now {
			continue // the cluster time belongs to a different archive
		}
		end := int64(math.MaxInt64)
		if o.Outcome == jepsen.OK {
			end = o.Return
		}
		switch {
		case end < g.At:
		case m.event[i] != 0:
			taken = append(taken, i)
		case best < 0 || end < until:
			best, until = i, end
		}
	}
	for _, i := range taken {
		if best < 0 && !tried[i] {
			tried[i] = true
			if m.pairRestore(r, l, l.at(m.event[i]), tried) {
				best = i
			}
		}
	}
	if best >= 0 {
		m.pair(best, g.Index)
	}
	return best >= 0
}

// foreignIndexGap is the minimum amount by which the store index must exceed the index of an archive from another cluster.
// See docs/reference/guarantees.md.
const foreignIndexGap = 100_000_000

// ClockIndex returns the lowest store index that is allowed after a recovery or a restore from another cluster at the
// given time: 50,000 for each second since the start of 2026.
func ClockIndex(now time.Time) uint64 {
	elapsed := now.Sub(time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC))
	return uint64(max(elapsed, 0) / (time.Second / 50_000))
}

// MaxIndex is the highest store index or revision that clients with 14 significant digits can send back.
const MaxIndex = 1e14 - 1

// indexFits reports whether a restore event has the store index that o requires. The index increases by one, unless the
// archive is from another cluster, in which case it must exceed every index that the other cluster may have issued.
func (l *eventLog) indexFits(r *jepsen.Run, o *jepsen.Operation, g *loggedEvent) bool {
	if !hasVariant(o, foreignArchive) {
		return g.Index == 1 || l.at(g.Index-1) != nil || l.gap != 0
	}
	earliest, _ := wallTimes(r, o.Call)
	return g.Index > max(o.Archive+foreignIndexGap, ClockIndex(time.Unix(0, earliest))) && g.Index <= MaxIndex
}

// matchRestore checks that a restore event has a cause and that a restored backup is a consistent point-in-time copy.
func (m *causes) matchRestore(r *jepsen.Run, l *eventLog, g *loggedEvent, c *jepsen.Collector) {
	if !m.pairRestore(r, l, g, map[int]bool{}) && r.Complete {
		c.Add(anomaly.PhantomWrite, "", g.At,
			"event %d (%s) at cluster time %s, has no cause: every matching request, if any, produced another event, was rejected, or requires another index",
			g.Index, g, jepsen.Seconds(g.Commit.Now))
	}
	if why := l.inconsistentBackup(g.Event, r.Tick); g.Table != "" && why != "" {
		c.Add(anomaly.IncorrectRestore, "", g.At, "event %d (%s) restores a backup from cluster time %s, but %s",
			g.Index, g, jepsen.Seconds(g.ArchiveNow), why)
	}
}

// reportMissingRestores reports acknowledged restores that were never applied.
func (m *causes) reportMissingRestores(r *jepsen.Run, c *jepsen.Collector) {
	for i := range r.History {
		if o := &r.History[i]; o.Op.Restores() && o.Outcome == jepsen.OK && m.event[i] == 0 {
			c.Add(anomaly.LostWrite, o.Key, o.Return,
				"%s of the archive from index %d was acknowledged, but no member applied it during the request",
				r.Describe(o), o.Archive)
		}
	}
}

// addRestores adds each restore to the history of every affected key, as a write of the restored value. The write is
// instantaneous, at the time when a member first applied it, because the log fixes its order and a longer interval
// would slow the search.
func (l *eventLog) addRestores(byKey map[string]jepsen.History) {
	if len(l.restores) == 0 {
		return
	}
	t := l.newTree()
	for g := range l.known {
		t.apply(g.Event, g.nowAt())
		if g.Action != jepsen.ActionRestore {
			continue
		}
		for key, h := range byKey { // keys are independent, so iteration order does not matter
			if !replaces(g.Event, key, false) {
				continue
			}
			o := jepsen.Operation{
				Process:    -1 - int(g.Index),
				Call:       g.At,
				Return:     g.At,
				Op:         jepsen.Restore,
				Key:        key,
				Outcome:    jepsen.OK,
				NodeResult: jepsen.NodeResult{ModifiedIndex: g.Index, Missing: true},
			}
			if n := t.get(key); n != nil {
				o.Arg = n.value
				o.ModifiedIndex = n.modified
				o.Missing = false
			}
			byKey[key] = append(h, o)
		}
	}
}
