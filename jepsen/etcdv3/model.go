package etcdv3

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// store is a naive model of the keys at one revision, sorted by key. It is immutable.
type store []KV

// filter returns the keys for which keep is true, or nil.
func (s store) filter(keep func(KV) bool) (out []KV) {
	for _, kv := range s {
		if keep(kv) {
			out = append(out, kv)
		}
	}
	return out
}

func (s store) in(span Span) []KV { return s.filter(func(kv KV) bool { return span.contains(kv.Key) }) }

func (s store) attached(lease int64) []KV {
	return s.filter(func(kv KV) bool { return kv.Lease == lease })
}

func byKey(a, b KV) int { return strings.Compare(a.Key, b.Key) }

// apply returns the store after an event, and sets e.Prev.
func (s store) apply(e *Event) store {
	from, found := slices.BinarySearchFunc(s, e.KV, byKey)
	to := from
	e.Prev = (KV{})
	if found {
		e.Prev = s[from]
		to = from + 1
	}
	if e.Deleted {
		return slices.Concat(s[:from], s[to:])
	}
	return slices.Concat(s[:from], store{e.KV}, s[to:])
}

// holds evaluates a comparison.
func (s store) holds(c Compare) bool {
	kvs := s.in(c.Span)
	if kvs == nil && c.Target == pb.Compare_VALUE {
		return false
	} else if kvs == nil {
		kvs = []KV{{}}
	}
	return !slices.ContainsFunc(kvs, func(kv KV) bool {
		order := [...]int{
			pb.Compare_VERSION: cmp.Compare(kv.Version, c.With.Version),
			pb.Compare_CREATE:  cmp.Compare(kv.Create, c.With.Create),
			pb.Compare_MOD:     cmp.Compare(kv.Mod, c.With.Mod),
			pb.Compare_LEASE:   cmp.Compare(kv.Lease, c.With.Lease),
			pb.Compare_VALUE:   cmp.Compare(kv.Value, c.With.Value), // short forms sort like the values that they stand for
		}[c.Target]
		return ![...]bool{
			pb.Compare_EQUAL:     order == 0,
			pb.Compare_NOT_EQUAL: order != 0,
			pb.Compare_LESS:      order < 0,
			pb.Compare_GREATER:   order > 0,
		}[c.Result]
	})
}

// revision is the state of the store at one revision.
type revision struct {
	number int64
	store
	// previous and events are nil if the mirrors missed the change that created this revision.
	previous *revision
	events   []Event
}

// execute returns the response to a request at this revision, and the events of the next revision if the request
// creates one. It assumes that all leases exist.
func (rev *revision) execute(r *Request) (Response, []Event) {
	now := rev.store
	events := []Event(nil)
	emit := func(e Event) {
		e.Mod = rev.number + 1
		now = now.apply(&e)
		events = append(events, e)
	}
	var run func(Request) Response
	run = func(r Request) (resp Response) {
		kvs := now.in(r.Span)
		switch r.Kind {
		case Range:
			if r.NewestFirst {
				slices.SortStableFunc(kvs, func(a, b KV) int { return cmp.Compare(b.Mod, a.Mod) })
			}
			resp.Count = int64(len(kvs))
			if !r.CountOnly {
				resp.KVs = kvs[:min(cmp.Or(r.Limit, resp.Count), resp.Count)]
				resp.More = len(resp.KVs) < len(kvs)
			}
		case Put:
			kv := KV{Key: r.Key, Value: r.Value, Create: rev.number + 1, Version: 1, Lease: r.Lease}
			if kvs != nil {
				kv.Create = kvs[0].Create
				kv.Version = kvs[0].Version + 1
			}
			emit(Event{KV: kv})
		case Delete:
			resp.Count = int64(len(kvs))
			for _, kv := range kvs {
				emit(Event{KV: KV{Key: kv.Key}, Deleted: true})
			}
		case Txn: // nested comparisons also see the store before the first write
			resp.Succeeded = !slices.ContainsFunc(r.If, func(c Compare) bool { return !rev.holds(c) })
			resp.Responses = convert(r.branch(resp.Succeeded), run)
		}
		if r.PrevKV {
			resp.KVs = kvs
		}
		return resp
	}
	resp := run(*r)
	return resp, events
}

// endedLease returns the lease whose end would produce exactly this revision's events, or 0.
func (rev *revision) endedLease() int64 {
	id := rev.events[0].Prev.Lease
	if id == 0 || rev.attached(id) != nil ||
		slices.ContainsFunc(rev.events, func(e Event) bool { return !e.Deleted || e.Prev.Lease != id }) {
		return 0
	}
	return id
}

// reconstruct returns the revisions that the mirrors observed, in order. If mirrors disagree, the first one wins, and
// the checkers report the others.
func reconstruct(ops []*Op) (list []*revision) {
	lists := map[int64]store{1: nil}
	events := map[int64][]Event{}
	for _, o := range ops {
		if _, known := lists[o.Request.Revision]; o.Mirror && o.Request.Kind == Range && o.Outcome == ok && !known {
			lists[o.Request.Revision] = o.Response.KVs
		}
		for i := 0; o.Mirror && i < len(o.Messages); i++ {
			for _, group := range byRevision(o.Messages[i].Events) {
				if events[group[0].Mod] == nil {
					events[group[0].Mod] = slices.Clone(group)
				}
			}
		}
	}
	numbers := slices.AppendSeq(slices.Collect(maps.Keys(lists)), maps.Keys(events))
	slices.Sort(numbers)
	for _, n := range slices.Compact(numbers) {
		if last := len(list) - 1; last >= 0 && list[last].number == n-1 && events[n] != nil {
			rev := &revision{number: n, store: list[last].store, previous: list[last], events: events[n]}
			for i := range rev.events {
				rev.store = rev.apply(&rev.events[i])
			}
			list = append(list, rev)
		} else if s, listed := lists[n]; listed {
			list = append(list, &revision{number: n, store: s})
		}
	}
	return list
}

// byRevision splits events into runs with the same revision.
func byRevision(events []Event) (groups [][]Event) {
	for start, i := 0, 1; i <= len(events); i++ {
		if i == len(events) || events[i].Mod != events[start].Mod {
			groups = append(groups, events[start:i])
			start = i
		}
	}
	return groups
}
