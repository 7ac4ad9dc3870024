package etcdv2

import (
	"cmp"
	"math"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// maxSegmentEvents bounds the memory usage of the linearizability search in long runs.
const maxSegmentEvents = 20_000

// CheckExternal runs every v2 checker that works without the members' internal reports. r needs History, Ring, Addrs,
// Outages and End. proxies lists the endpoints that have no local state.
//
// The committed log is reconstructed from the event histories in the snapshots that clients saved. A restore has no
// event per node, so the log consists of segments, each of which is checked on its own. An operation between two
// segments is only compared with other operations. Raft indexes and terms, late expiry, and watches that stay silent
// are not checked.
func CheckExternal(r *jepsen.Run, proxies []string, lim jepsen.Limits) []jepsen.Result {
	direct := *r
	direct.History = slices.DeleteFunc(slices.Clone(r.History), func(o jepsen.Operation) bool {
		return slices.Contains(proxies, o.Member)
	})
	results := []jepsen.Result{
		checkOrder(r, lim), checkInOrder(r, lim), checkLocalReads(&direct, lim), checkResponses(r, lim),
		checkRestoredWatches(r),
	}

	lim.KeyOperations = math.MaxInt
	seen := observationsOf(r.History)
	for _, s := range segmentsOf(r.History) {
		run := s.run(r, seen)
		timed := *run
		searched := *run
		timed.Tick = time.Second
		searched.History = append(s.initialWrites(), run.History...)
		for _, next := range []jepsen.Result{
			checkOrder(run, lim), checkWatch(run, lim), checkLifetimes(&timed, false),
			checkLinearizable(&searched, lim), checkUnanswered(run, lim),
		} {
			results = mergeResult(results, next)
		}
	}
	return results
}

// mergeResult merges next into the existing result of the same checker, or appends it.
func mergeResult(results []jepsen.Result, next jepsen.Result) []jepsen.Result {
	i := slices.IndexFunc(results, func(r jepsen.Result) bool { return r.Checker == next.Checker })
	if i < 0 {
		return append(results, next)
	}
	sum := &results[i]
	sum.Operations += next.Operations
	if sum.Verdict != jepsen.Illegal && next.Verdict != jepsen.Legal {
		sum.Verdict = next.Verdict
		sum.Findings = next.Findings
	}
	return results
}

// segment is a contiguous part of the committed log.
type segment struct {
	base   jepsen.Operation // the Save that precedes the segment; the zero value means an empty store
	events []jepsen.Event
}

func (s *segment) end() uint64 { return s.base.EtcdIndex + uint64(len(s.events)) }

// historyStart returns the index of the oldest event in a saved snapshot.
func historyStart(save *jepsen.Operation) uint64 {
	return save.EtcdIndex + 1 - uint64(len(save.Events))
}

// lastTableRestore returns the index at which the nodes of a table were last replaced, or 0 if the event history of a
// saved snapshot shows no such restore.
func lastTableRestore(save *jepsen.Operation) uint64 {
	if e := jepsen.LastWhere(save.Events, func(e *jepsen.Event) bool { return e.ReplacesNodes }); e != nil {
		return e.Index
	}
	return 0
}

func savedSnapshots(h jepsen.History) (list []*jepsen.Operation) {
	for i := range h {
		if h[i].Op.Saves() && h[i].Outcome == jepsen.OK {
			list = append(list, &h[i])
		}
	}
	slices.SortStableFunc(list, func(a, b *jepsen.Operation) int { return cmp.Compare(a.EtcdIndex, b.EtcdIndex) })
	return list
}

func segmentsOf(h jepsen.History) []*segment {
	list := []*segment{{}}
	for _, save := range savedSnapshots(h) {
		s := list[len(list)-1]
		first := historyStart(save)
		contiguous := first <= s.end()+1 && lastTableRestore(save) <= s.end()
		if contiguous {
			s.events = append(s.events, save.Events[s.end()+1-first:]...)
		}
		if !contiguous || len(s.events) > maxSegmentEvents {
			list = append(list, &segment{base: *save})
		}
	}
	return slices.DeleteFunc(list, func(s *segment) bool { return s.end() == 0 })
}

// observation records when a client observed a store index.
type observation struct {
	index uint64
	at    int64
}

// observationsOf returns, ordered by index, the earliest time at which each index or a higher one had been seen. It is
// an upper bound for the time at which the event was first applied.
func observationsOf(h jepsen.History) (list []observation) {
	for i := range h {
		o := &h[i]
		if hasResponse(o) {
			list = append(list, observation{index: o.EtcdIndex, at: o.Return})
		}
		for j := 0; j < len(o.Events) && o.Op.Watches(); j++ {
			list = append(list, observation{index: o.Events[j].Index, at: eventAt(o, j)})
		}
	}
	slices.SortFunc(list, func(a, b observation) int { return cmp.Compare(a.index, b.index) })
	for i := len(list) - 2; i >= 0; i-- {
		list[i].at = min(list[i].at, list[i+1].at)
	}
	return list
}

// run returns the part of r that belongs to the segment, with one log entry of term 1 per event.
func (s *segment) run(r *jepsen.Run, seen []observation) *jepsen.Run {
	const member = "the cluster"
	start := s.base.EtcdIndex
	run := &jepsen.Run{Addrs: r.Addrs, Outages: r.Outages, End: r.End, Rho: r.Rho, Complete: r.Complete, Base: s.base.Nodes}
	if start == 0 {
		run.Ring = r.Ring
	} else {
		padding := make([]jepsen.Event, start)
		for i := range padding {
			padding[i] = jepsen.Event{Index: uint64(i) + 1, Action: jepsen.ActionInternal}
		}
		run.Commits = []jepsen.Commit{{Member: member, LogIndex: start, Term: 1, StoreIndex: start, Events: padding}}
	}
	now := int64(0) // a lower bound for the cluster time; exact for an event that sets a TTL
	for i, e := range s.events {
		if e.Action == jepsen.ActionExpire {
			now = max(now, e.PrevExpires-e.Offset)
		} else if e.Deadline != 0 {
			now = max(now, e.Deadline-e.TTLLeft*int64(time.Second))
		}
		first, _ := slices.BinarySearchFunc(seen, e.Index, func(o observation, index uint64) int {
			return cmp.Compare(o.index, index)
		})
		run.Commits = append(run.Commits, jepsen.Commit{
			Member:     member,
			At:         seen[min(first, len(seen)-1)].at,
			LogIndex:   e.Index,
			Term:       1,
			StoreIndex: e.Index,
			Now:        now,
			Events:     s.events[i : i+1],
		})
	}
	for _, o := range r.History {
		if !s.contains(&o) {
			continue
		}
		o.RaftIndex = o.EtcdIndex
		o.RaftTerm = 1
		o.Events = slices.DeleteFunc(slices.Clone(o.Events), func(e jepsen.Event) bool {
			return e.Index > s.end() || o.Op.Saves() && e.Index <= start
		})
		run.History = append(run.History, o)
	}
	return run
}

// contains reports whether an operation may have taken effect within the segment.
func (s *segment) contains(o *jepsen.Operation) bool {
	start := s.base.EtcdIndex
	within := o.EtcdIndex >= start && o.EtcdIndex <= s.end()
	switch {
	case o.Op.Watches():
		return within && o.EtcdIndex != 0 && (o.WaitIndex == 0 || o.WaitIndex > start)
	case revealsState(o):
		return within
	case o.Op.Reads():
		return false
	case o.Outcome == jepsen.OK && o.ModifiedIndex != 0:
		return o.ModifiedIndex > start && o.ModifiedIndex <= s.end()
	}
	return true
}

// initialWrites returns synthetic writes that initialize each key to its value at the start of the segment.
func (s *segment) initialWrites() (h jepsen.History) {
	for _, n := range s.base.Nodes {
		h = append(h, jepsen.Operation{
			Process:    -1,
			Call:       -2,
			Return:     -1,
			Op:         jepsen.Write,
			Key:        n.Key,
			Arg:        n.Value,
			Outcome:    jepsen.OK,
			NodeResult: jepsen.NodeResult{Dir: n.Dir, ModifiedIndex: n.ModifiedIndex},
		})
	}
	return h
}

// load adds the nodes of a saved snapshot, in which each directory precedes its children.
func (t *modelTree) load(nodes []jepsen.ListedNode) {
	for _, n := range nodes {
		added := &treeNode{value: n.Value, dir: n.Dir, created: n.CreatedIndex, modified: n.ModifiedIndex, deadline: n.Deadline}
		if n.Dir {
			added.children = map[string]*treeNode{}
		}
		t.put(n.Key, added, n.CreatedIndex)
	}
}

// checkRestoredWatches checks that no watch continues across a restore of the whole store. A snapshot whose event
// history is not full reveals the index of the last such restore.
func checkRestoredWatches(r *jepsen.Run) jepsen.Result {
	c := &jepsen.Collector{Checker: "watch"}
	var restored []uint64
	for _, save := range savedSnapshots(r.History) {
		if first := historyStart(save); first > 1 && len(save.Events) < r.Ring {
			restored = append(restored, first-1)
		}
	}
	for i := range r.History {
		o := &r.History[i]
		if !o.Op.Watches() || o.Outcome != jepsen.OK || o.EtcdIndex == 0 {
			continue
		}
		reached := o.EtcdIndex
		if len(o.Events) > 0 {
			reached = max(reached, o.Events[len(o.Events)-1].Index)
		}
		if next, _ := slices.BinarySearch(restored, cmp.Or(o.WaitIndex, o.EtcdIndex+1)); next < len(restored) &&
			restored[next] <= reached {
			c.Add(anomaly.MissedEvent, o.Key, o.Return,
				"%s (waitIndex %d, started at index %d) reached index %d despite the restore at index %d",
				r.Describe(o), o.WaitIndex, o.EtcdIndex, reached, restored[next])
		}
	}
	return c.Result()
}
