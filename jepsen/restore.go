package jepsen

import (
	"bytes"
	"math"
	"slices"
	"time"

	"holdfast/jepsen/internal/forge"
	"holdfast/kernel"
)

// A restore puts the store back into the state of a saved snapshot. It has an event of its own, which
// stands for all changes that it makes. The store index goes on behind it, so indices still are the order
// of all changes. Cluster time goes on from that of the snapshot.

// actionRestore is the action of the event of a restore in the committed log. Clients never see it.
const actionRestore = "restore"

// archived is a snapshot that a client has saved and can restore.
type archived struct {
	body         []byte
	index, entry uint64 // the store index and the log index that it ends with
}

// keep keeps the archive of a Save that was answered.
func (c *Client) keep(o *Operation) {
	if c.KeepArchive && o.Outcome == OK {
		c.archive = archived{bytes.Clone(c.resp.Body()), o.EtcdIndex, o.RaftIndex}
	}
}

// upload returns the body of a Restore.
func (a *archived) upload(o *Operation) ([]byte, error) {
	switch {
	case o.in(truncatedArchive):
		return a.body[:len(a.body)-1-int(a.index%64)], nil
	case o.in(foreignArchive):
		return forge.OtherLineage(a.body)
	}
	return a.body, nil
}

// restoring reports whether operations of this type have an event for all that they change.
func restoring(k Kind) bool { return k == Restore || k == RestoreTable }

// EventsOf converts the events of an entry. Parameter swapped describes the restore that the entry has
// completed, nil if there was none.
func EventsOf(events []*kernel.Event, swapped *kernel.Swapped) []Event {
	var out []Event
	for _, e := range events {
		one := EventOf(e)
		switch {
		case swapped == nil:
		case e.Index == swapped.Index:
			one.describeSwap(swapped)
		case e.Index < swapped.Index:
			one.Now = int64(e.Clock.Now)
		}
		out = append(out, one)
	}
	return out
}

// Swaps reports whether the entry has put the state of an archive in place, or a table of a backup.
func (k *Commit) Swaps() bool {
	return slices.ContainsFunc(k.Events, func(e Event) bool { return e.Action == actionRestore })
}

// swapsTime reports whether the entry has restored the whole store, and with it the cluster time.
func (k *Commit) swapsTime() bool {
	return slices.ContainsFunc(k.Events, func(e Event) bool { return e.Action == actionRestore && e.Table == "" })
}

// restores has the events of all restores of a run, in the order of the log.
type restores []Event

func restoresOf(commits []Commit) (list restores) {
	for i := range commits {
		for _, e := range commits[i].Events {
			if e.Action == actionRestore && !slices.ContainsFunc(list, func(known Event) bool { return known.Index == e.Index }) {
				list = append(list, e)
			}
		}
	}
	slices.SortFunc(list, func(a, b Event) int { return int(a.Index) - int(b.Index) })
	return list
}

// undid reports whether a restore up to an index has undone the change of a key or directory at an earlier
// one. A later restore may have brought it back.
func (l restores) undid(key string, dir bool, change, until uint64) bool {
	return slices.ContainsFunc(l, func(e Event) bool {
		return e.Archive < change && change < e.Index && e.Index <= until && e.replaces(key, dir)
	})
}

// stands reports whether the state at an index is the result of an earlier change of a key or directory, among
// others: no restore has undone it, or a later one has brought it back.
func (l restores) stands(key string, dir bool, change, at uint64) bool {
	for i := len(l) - 1; i >= 0; i-- { // a restore leads back to the state of its archive
		if e := &l[i]; change < e.Index && e.Index <= at && e.replaces(key, dir) {
			at = e.Archive
		}
	}
	return change <= at
}

// ringStart returns where the event ring of a member begins that has applied all up to a store index. A
// restore empties it.
func (l restores) ringStart(ring int, index uint64) uint64 {
	first := max(index, uint64(ring)) - uint64(ring) + 1
	for i := range l {
		if l[i].Index <= index {
			first = max(first, l[i].Index+1)
		}
	}
	return first
}

// pairRestore gives a restore an operation that may have caused it, and reports whether there is one. There is one restore at a
// time, and each has certainly happened before its confirmation. So of several candidates the first to return is the cause.
//
// But a client that got no answer to its backup does not know which state it restores, and may have been given the event of
// another. So if no candidate is free, one is taken from an event that can have another cause. Parameter tried has those.
func (m *causes) pairRestore(r *Run, l *eventLog, g *logged, tried map[int]bool) bool {
	best, until := -1, int64(math.MaxInt64)
	var taken []int
	for i := range r.History {
		o := &r.History[i]
		if !o.caused(g.Event) || o.Outcome == Fail || o.Call > g.At || !l.indexFits(r, o, g) {
			continue
		}
		if k := l.upTo(o.ArchiveEntry); o.Op == Restore && k != nil && k.Now != g.Commit.Now {
			continue // the time of the cluster is that of another archive
		}
		end := int64(math.MaxInt64)
		if o.Outcome == OK {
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
			if tried[i] = true; m.pairRestore(r, l, l.at(m.event[i]), tried) {
				best = i
			}
		}
	}
	if best >= 0 {
		m.pair(best, g.Index)
	}
	return best >= 0
}

// foreignStep is how far the store index must exceed that of an archive from another cluster: see docs/guarantees.md.
const foreignStep = 1_000_000_000

// indexFits reports whether the event of a restore has the store index that an operation requires. The index increases by
// one, unless the archive is from another cluster. It must then exceed every index that the other cluster may have issued.
func (l *eventLog) indexFits(r *Run, o *Operation, g *logged) bool {
	if !o.in(foreignArchive) {
		return g.Index == 1 || l.at(g.Index-1) != nil || l.gap != 0
	}
	earliest, _ := r.wallTimes(o.Call)
	return g.Index > max(o.Archive+foreignStep, uint64(earliest/int64(time.Microsecond)))
}

// matchRestore checks that a restore has a cause, and a backup of one moment.
func (m *causes) matchRestore(r *Run, l *eventLog, g *logged, c *collector) {
	if !m.pairRestore(r, l, g, map[int]bool{}) && r.Whole {
		c.add("", g.At, "event %d (%s), first applied by %s at %s, at cluster time %s, has no cause: every matching request, if any, produced another event, was rejected, or requires another index",
			g.Index, g.Event, g.Member, sec(g.At), sec(g.Commit.Now))
	}
	if why := l.inconsistentBackup(g.Event, r.Tick); g.Table != "" && why != "" {
		c.add("", g.At, "event %d (%s), first applied by %s at %s, restores a backup from cluster time %s, but %s", g.Index, g.Event, g.Member, sec(g.At), sec(g.ArchiveNow), why)
	}
}

// missRestores reports each confirmed restore that did not take place.
func (m *causes) missRestores(r *Run, c *collector) {
	for i := range r.History {
		if o := &r.History[i]; restoring(o.Op) && o.Outcome == OK && m.event[i] == 0 {
			c.add(o.Key, o.Return, "%s of the archive from index %d was acknowledged, but no member applied it during the request", r.describe(o), o.Archive)
		}
	}
}

// addRestores adds the restores to the histories of keys, as operations that put back what each key was. Each
// takes place at one moment, when a member first applies it: the log has no other order, and a longer time
// would make the search long.
func (l *eventLog) addRestores(byKey map[string]History) {
	if len(l.restores) == 0 {
		return
	}
	t := l.newTree()
	for g := range l.known {
		t.apply(g.Event, g.nowAt())
		if g.Action != actionRestore {
			continue
		}
		for key, h := range byKey { // each key has its own history: no order matters
			if !g.replaces(key, false) {
				continue
			}
			o := Operation{Process: -1 - int(g.Index), Call: g.At, Return: g.At, Op: Restore, Key: key, Outcome: OK, ModifiedIndex: g.Index, Missing: true}
			if n := t.get(key); n != nil {
				o.Arg, o.ModifiedIndex, o.Missing = n.value, n.modified, false
			}
			byKey[key] = append(h, o)
		}
	}
}
