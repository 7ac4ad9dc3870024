package etcdv3

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"holdfast/jepsen/internal/values"
	"holdfast/kernel/mvcc"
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
	return s.filter(func(kv KV) bool { return lease != 0 && kv.Lease == lease })
}

// get returns a key's version, which is zero if the key is missing.
func (s store) get(key string) KV {
	if i, found := slices.BinarySearchFunc(s, KV{Key: key}, byKey); found {
		return s[i]
	}
	return KV{}
}

// size returns the bytes that a version counts against the quota.
func (kv KV) size() int64 {
	if kv.Version == 0 {
		return 0
	}
	return int64(mvcc.OverheadBytes + len(kv.Key) + values.Len(kv.Value))
}

func (s store) size() (total int64) {
	for _, kv := range s {
		total += kv.size()
	}
	return total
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
			pb.Compare_VERSION: cmp.Compare(kv.Version, c.Version),
			pb.Compare_CREATE:  cmp.Compare(kv.Create, c.Create),
			pb.Compare_MOD:     cmp.Compare(kv.Mod, c.Mod),
			pb.Compare_LEASE:   cmp.Compare(kv.Lease, c.Lease),
			pb.Compare_VALUE:   cmp.Compare(kv.Value, c.Value), // short forms sort like the values that they stand for
		}[c.Target]
		return ![...]bool{
			pb.Compare_EQUAL:     order == 0,
			pb.Compare_NOT_EQUAL: order != 0,
			pb.Compare_LESS:      order < 0,
			pb.Compare_GREATER:   order > 0,
		}[c.Result]
	})
}

// read returns the response to a range request.
func (s store) read(r *Request) Response {
	selected := store(s.in(r.Span))
	resp := Response{Count: int64(len(selected))}
	if r.CountOnly {
		return resp
	}
	within := func(n, lowest, highest int64) bool { return n >= lowest && (n <= highest || highest == 0) }
	resp.KVs = selected.filter(func(kv KV) bool {
		return within(kv.Mod, r.MinMod, r.MaxMod) && within(kv.Create, r.MinCreate, r.MaxCreate)
	})
	slices.SortStableFunc(resp.KVs, r.order)
	if r.Limit > 0 && int64(len(resp.KVs)) > r.Limit {
		resp.KVs = resp.KVs[:r.Limit]
		resp.More = true
	}
	for i := 0; r.KeysOnly && i < len(resp.KVs); i++ {
		resp.KVs[i].Value = ""
		if r.SortTarget != pb.RangeRequest_VALUE { // as in etcd
			resp.KVs[i].Lease = 0
		}
	}
	return resp
}

// order compares two keys in the sort order of a range request.
func (r *Request) order(a, b KV) int {
	if r.SortOrder == pb.RangeRequest_DESCEND {
		a, b = b, a
	}
	return [...]int{
		pb.RangeRequest_KEY:     byKey(a, b),
		pb.RangeRequest_VERSION: cmp.Compare(a.Version, b.Version),
		pb.RangeRequest_CREATE:  cmp.Compare(a.Create, b.Create),
		pb.RangeRequest_MOD:     cmp.Compare(a.Mod, b.Mod),
		pb.RangeRequest_VALUE:   cmp.Compare(a.Value, b.Value),
	}[r.SortTarget]
}

// written returns the version with which a put replaces old.
func (r *Request) written(old KV, revision int64) KV {
	kv := KV{
		Key:     r.Key,
		Value:   r.Value,
		Create:  cmp.Or(old.Create, revision),
		Mod:     revision,
		Version: old.Version + 1,
		Lease:   r.Lease,
	}
	if r.IgnoreValue {
		kv.Value = old.Value
	}
	if r.IgnoreLease {
		kv.Lease = old.Lease
	}
	return kv
}

// revision is the state of the store at one revision.
type revision struct {
	number int64
	store
	// previous and events are nil if the mirrors missed the change that created this revision.
	previous *revision
	events   []Event
}

// execution is the result of a request in the model.
type execution struct {
	base *revision
	now  store
	// response lacks the results of reads at a specified revision, which do not depend on base.
	response Response
	// events holds the events of the next revision, if the request creates one.
	events []Event
	// growth is the space that the puts need. Deletions do not offset it.
	growth int64
	// missesKey reports whether a put needs a key that does not exist. The request must then fail.
	missesKey bool
}

// execute executes a valid request of the KV service at this revision. It assumes that all leases exist.
func (rev *revision) execute(r *Request) *execution {
	x := &execution{base: rev, now: rev.store}
	x.response = x.run(r)
	if x.missesKey {
		x.events = nil
	}
	return x
}

// resultsFrom reports whether a request would create exactly this revision, whose events must be known.
func (rev *revision) resultsFrom(r *Request) bool {
	return slices.Equal(rev.previous.execute(r).events, rev.events)
}

func (x *execution) run(r *Request) (resp Response) {
	if r.PrevKV {
		resp.KVs = x.now.in(r.Span)
	}
	switch r.Kind {
	case Range, RangeStream:
		if r.Revision <= 0 {
			return x.now.read(r)
		}
	case Put:
		old := x.now.get(r.Key)
		kv := r.written(old, x.base.number+1)
		x.missesKey = x.missesKey || r.needsKey() && old.Version == 0
		x.growth += kv.size() - x.base.get(r.Key).size()
		x.emit(Event{KV: kv})
	case Delete:
		for _, kv := range x.now.in(r.Span) {
			resp.Count++
			x.emit(Event{KV: KV{Key: kv.Key, Mod: x.base.number + 1}, Deleted: true})
		}
	case Txn: // nested comparisons also see the store before the first write
		resp.Succeeded = !slices.ContainsFunc(r.If, func(c Compare) bool { return !x.base.holds(c) })
		resp.Responses = convert(r.branch(resp.Succeeded), x.runInTxn)
	}
	return resp
}

// runInTxn is like run, but adds the revision so far. As in etcd, a nested transaction has none.
func (x *execution) runInTxn(r Request) Response {
	resp := x.run(&r)
	switch {
	case r.Kind == Txn:
	case x.events == nil:
		resp.Header.Revision = x.base.number
	default:
		resp.Header.Revision = x.base.number + 1
	}
	return resp
}

func (x *execution) emit(e Event) {
	x.now = x.now.apply(&e)
	x.events = append(x.events, e)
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
		if _, known := lists[o.readRevision()]; o.Mirror && o.Request.Kind == Range && o.Outcome == ok && !known {
			lists[o.readRevision()] = o.Response.KVs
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
