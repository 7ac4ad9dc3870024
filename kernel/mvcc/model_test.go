package mvcc

import (
	"maps"
	"slices"
	"sort"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holdfast/kernel/author"
)

// model is a naive store: it keeps a complete copy of the keys for every revision.
type model struct {
	states    []map[string]KeyValue // indexed by revision
	compacted int64
}

func (m *model) revision() int64 { return int64(len(m.states) - 1) }

func inSpan(state map[string]KeyValue, s Span) (list []KeyValue) {
	for _, key := range slices.Sorted(maps.Keys(state)) {
		if key == s.Key && s.End == "" || s.End != "" && key >= s.Key && (s.End == "\x00" || key < s.End) {
			list = append(list, state[key])
		}
	}
	return list
}

func less(f Field, a, b KeyValue) bool {
	return map[Field]bool{
		FieldKey:     a.Key < b.Key,
		FieldVersion: a.Version < b.Version,
		FieldCreate:  a.Create < b.Create,
		FieldMod:     a.Mod < b.Mod,
		FieldValue:   a.Value < b.Value,
		FieldLease:   a.Lease < b.Lease,
	}[f]
}

// outcome is a Result in a form that can be compared.
type outcome struct {
	Revision, Count int64
	More, Succeeded bool
	KVs, Replaced   []KeyValue
	Inner           []outcome
}

func outcomeOf(op Op, r *Result) outcome {
	o := outcome{Revision: r.Revision, Succeeded: r.Succeeded}
	switch op := op.(type) {
	case *Range:
		p := r.Page()
		o.Count = p.Count
		o.More = p.More
		for _, kv := range p.KVs {
			o.KVs = append(o.KVs, *kv)
		}
	case *Txn:
		for i, inner := range op.Branch(r.Succeeded) {
			o.Inner = append(o.Inner, outcomeOf(inner, &r.Results[i]))
		}
	default:
		for _, e := range r.Events {
			if e.Prev != nil {
				o.Replaced = append(o.Replaced, *e.Prev)
			}
		}
	}
	return o
}

// do executes op on a copy of the latest state, which it keeps if there was a change and no error.
func (m *model) do(op Op) (outcome, error) {
	next := maps.Clone(m.states[m.revision()])
	o, err := m.run(op, next)
	if err == nil && o.Revision > m.revision() {
		m.states = append(m.states, next)
	}
	return o, err
}

func (m *model) run(op Op, next map[string]KeyValue) (o outcome, err error) {
	before := m.states[m.revision()]
	switch op := op.(type) {
	case *Range:
		if o, err = m.read(op, next); err != nil {
			return o, err
		}
	case *Put:
		prev, exists := next[op.Key]
		kv := KeyValue{
			Key:     op.Key,
			Value:   op.Value,
			Create:  m.revision() + 1,
			Mod:     m.revision() + 1,
			Version: prev.Version + 1,
			Lease:   op.Lease,
		}
		switch {
		case op.Lease == missingLease:
			return o, ErrLeaseNotFound
		case exists:
			kv.Create = prev.Create
			o.Replaced = []KeyValue{prev}
		case op.IgnoreValue || op.IgnoreLease:
			return o, ErrKeyNotFound
		}
		if op.IgnoreValue {
			kv.Value = prev.Value
		}
		if op.IgnoreLease {
			kv.Lease = prev.Lease
		}
		next[op.Key] = kv
	case *Delete:
		o.Replaced = inSpan(next, op.Span)
		for _, kv := range o.Replaced {
			delete(next, kv.Key)
		}
	case *Txn:
		o.Succeeded = !slices.ContainsFunc(op.If, func(c Compare) bool { return !holds(c, inSpan(before, c.Span)) })
		for _, inner := range op.Branch(o.Succeeded) {
			result, err := m.run(inner, next)
			if err != nil {
				return o, err
			}
			o.Inner = append(o.Inner, result)
		}
	}
	o.Revision = m.revision()
	if !maps.Equal(before, next) {
		o.Revision++
	}
	return o, nil
}

func holds(c Compare, list []KeyValue) bool {
	if len(list) == 0 {
		return c.Field != FieldValue && holds(c, []KeyValue{{}})
	}
	operand := KeyValue{Key: "", Value: c.Value, Create: c.Number, Mod: c.Number, Version: c.Number, Lease: c.Number}
	return !slices.ContainsFunc(list, func(kv KeyValue) bool {
		lt := less(c.Field, kv, operand)
		gt := less(c.Field, operand, kv)
		return !map[Relation]bool{Equal: !lt && !gt, NotEqual: lt || gt, Less: lt, Greater: gt}[c.Relation]
	})
}

func (m *model) read(r *Range, state map[string]KeyValue) (o outcome, _ error) {
	switch {
	case r.Revision > m.revision():
		return o, ErrFutureRevision
	case r.Revision > 0 && r.Revision < m.compacted:
		return o, ErrCompacted
	case r.Revision > 0:
		state = m.states[r.Revision]
	}
	outside := func(v, low, high int64) bool { return low != 0 && v < low || high != 0 && v > high }
	for _, kv := range inSpan(state, r.Span) {
		o.Count++
		if !r.CountOnly && !outside(kv.Mod, r.MinMod, r.MaxMod) && !outside(kv.Create, r.MinCreate, r.MaxCreate) {
			o.KVs = append(o.KVs, kv)
		}
	}
	sort.SliceStable(o.KVs, func(i, j int) bool {
		if r.Descending {
			i, j = j, i
		}
		return less(r.SortBy, o.KVs[i], o.KVs[j])
	})
	if r.Limit > 0 && len(o.KVs) > int(r.Limit) {
		o.KVs = o.KVs[:r.Limit]
		o.More = true
	}
	return o, nil
}

const missingLease = 3

// testEnv has the leases 1 and 2, and limits the size of a store unless it is nil.
type testEnv struct {
	store *Store
	quota int64
	now   int64
}

func (e testEnv) Now() int64        { return e.now }
func (testEnv) Stamp() author.Stamp { return author.Stamp{} }

func (testEnv) HasLease(id int64) bool  { return id != missingLease }
func (e testEnv) HasSpace(n int64) bool { return e.store == nil || e.store.Size()+n <= e.quota }

// generator draws operations on a few keys, with numbers around the revisions of a store.
type generator struct {
	*rapid.T
	revision int64
}

func (g generator) chance(n int) bool { return rapid.IntRange(1, n).Draw(g.T, "chance") == n }
func (g generator) value() string {
	return rapid.SampledFrom([]string{"", "x", "y"}).Draw(g.T, "value")
}
func (g generator) key() string {
	return rapid.SampledFrom([]string{"\x00", "a", "a\x00", "ab", "b", "c", "d", "\xff"}).Draw(g.T, "key")
}

func (g generator) number() int64 { return rapid.Int64Range(-1, g.revision+1).Draw(g.T, "number") }

func (g generator) maybe() int64 {
	if g.chance(4) {
		return g.number()
	}
	return 0
}

func (g generator) span() Span {
	if g.chance(2) {
		return Span{Key: g.key()}
	}
	return Span{Key: g.key(), End: g.key()}
}

func (g generator) op(depth int) Op {
	switch rapid.IntRange(0, 5+min(depth, 2)).Draw(g.T, "kind") {
	case 0, 1, 2:
		p := &Put{Key: g.key(), IgnoreValue: g.chance(8), IgnoreLease: g.chance(8)}
		if !p.IgnoreValue {
			p.Value = g.value()
		}
		if !p.IgnoreLease {
			p.Lease = rapid.SampledFrom([]int64{0, 0, 1, 2, 1, 2, missingLease}).Draw(g.T, "lease")
		}
		return p
	case 3:
		return &Delete{Span: g.span()}
	case 4, 5:
		return &Range{
			Span: g.span(), Revision: g.maybe(), Limit: rapid.Int64Range(-1, 3).Draw(g.T, "limit"), CountOnly: g.chance(6),
			SortBy: Field(rapid.IntRange(0, int(FieldValue)).Draw(g.T, "sort")), Descending: g.chance(3),
			MinMod: g.maybe(), MaxMod: g.maybe(), MinCreate: g.maybe(), MaxCreate: g.maybe(),
		}
	}
	t := new(Txn)
	for g.chance(2) && len(t.If) < 3 {
		field := rapid.IntRange(int(FieldVersion), int(FieldLease)).Draw(g.T, "field")
		relation := rapid.IntRange(0, 3).Draw(g.T, "relation")
		t.If = append(t.If, Compare{
			Span:     g.span(),
			Field:    Field(field),
			Relation: Relation(relation),
			Value:    g.value(),
			Number:   g.number(),
		})
	}
	for _, branch := range []*[]Op{&t.Then, &t.Else} {
		for range rapid.IntRange(0, 3).Draw(g.T, "length") {
			*branch = append(*branch, g.op(depth-1))
		}
	}
	return t
}

// reload rebuilds a store as a snapshot does.
func reload(t require.TestingT, s *Store) *Store {
	history := s.History()
	loaded := NewAt(history.Revision, history.Compacted)
	for kv := range s.All() {
		require.NoError(t, loaded.Load(new(*kv)))
	}
	l := loaded.LoadHistory()
	for c := range history.Changes() {
		if c.Prev != nil {
			require.True(t, c.Revision > history.Compacted || c.Prev.Mod == c.Revision, "a compacted version is saved")
			c.Prev = new(*c.Prev)
		}
		require.NoError(t, l.Add(c))
	}
	l.SetSize(history.Size())
	l.Finish()
	require.Equal(t, history.Size(), loaded.history.Size())
	return loaded
}

// check compares every revision that is not compacted, and the events that lead to it, with the model.
func (m *model) check(t require.TestingT, s *Store) {
	require.Equal(t, m.revision(), s.Revision())
	history := s.History()
	all := Span{Key: "\x00", End: Unbounded}
	require.Equal(t, m.compacted, history.Compacted)
	require.LessOrEqual(t, history.Oldest(), m.compacted)
	events := slices.Collect(history.Events(all, m.compacted))
	var eventsSize int64
	for _, e := range events {
		eventsSize += e.Size()
	}
	if s.history.compactedBytes == history.bytesBefore(m.compacted) { // otherwise a reload has omitted versions
		require.Equal(t, eventsSize, history.Size())
	}
	for e := range history.Backward(all, m.compacted) {
		require.Nil(t, e.Prev)
	}
	for revision := max(m.compacted, 1); revision <= m.revision(); revision++ {
		read := &Range{Span: all, Revision: revision}
		r, err := s.Do(read, nil)
		require.NoError(t, err)
		o := outcomeOf(read, &r)
		require.Equal(t, inSpan(m.states[revision], all), o.KVs)
		require.EqualValues(t, len(o.KVs), o.Count)

		replayed := maps.Clone(m.states[revision-1])
		for ; len(events) > 0 && events[0].KV.Mod == revision; events = events[1:] {
			e := events[0]
			prev, existed := replayed[e.KV.Key]
			if revision > m.compacted {
				require.True(t, existed == (e.Prev != nil) && (!existed || prev == *e.Prev))
			}
			replayed[e.KV.Key] = *e.KV
			if e.Deleted() {
				delete(replayed, e.KV.Key)
			}
		}
		require.Equal(t, m.states[revision], replayed)
	}
	var size int64
	for kv := range s.All() {
		size += kv.Size()
	}
	require.Equal(t, size, s.Size())
}

// endBlock ends the open block of the history as if it were full.
func endBlock(s *Store) {
	if h := &s.history; len(h.open.events) > 0 {
		h.endBlock()
	}
}

func TestStoreMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		m := &model{states: []map[string]KeyValue{{}, {}}}
		var later []func() // results and views must not change when the store does
		do := func(t *rapid.T) {
			op := generator{T: t, revision: s.Revision()}.op(2)
			if Validate(op) != nil {
				return
			}
			want, wantErr := m.do(op)
			estimate := s.EstimateScan(op)
			r, scanned, err := s.DoWithin(op, testEnv{}, rapid.IntRange(0, 8).Draw(t, "scan limit"))
			if err == ErrUnderestimated { // the store must be unchanged, so that a retry has the model's result
				r, scanned, err = s.DoWithin(op, testEnv{}, estimate)
			}
			require.LessOrEqual(t, 2*scanned, estimate)
			require.Equal(t, wantErr, err)
			if err == nil {
				require.Equal(t, want, outcomeOf(op, &r))
				later = append(later, func() { require.Equal(t, want, outcomeOf(op, &r)) })
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"do1": do, "do2": do, "do3": do, "do4": do, "do5": do, "do6": do,
			"compact": func(t *rapid.T) {
				revision := generator{T: t, revision: s.Revision()}.number()
				valid := revision > m.compacted && revision <= m.revision() || revision == 0 && m.compacted == 0
				require.Equal(t, valid, s.Compact(revision) == nil)
				if valid {
					m.compacted = revision
				}
			},
			"revoke": func(t *rapid.T) {
				id := rapid.Int64Range(1, 2).Draw(t, "lease")
				next := maps.Clone(m.states[m.revision()])
				maps.DeleteFunc(next, func(_ string, kv KeyValue) bool { return kv.Lease == id })
				if len(next) < s.Len() {
					m.states = append(m.states, next)
				}
				s.DeleteLeased(id, testEnv{})
			},
			"end block": func(*rapid.T) { endBlock(s) },
			"trim":      func(*rapid.T) { s.Trim() },
			"events": func(t *rapid.T) {
				g := generator{T: t, revision: s.Revision()}
				span := g.span()
				from := g.number()
				history := s.History()
				want := slices.DeleteFunc(slices.Collect(history.Events(All, 0)), func(e Event) bool {
					return e.KV.Mod < from || !span.Contains(e.KV.Key)
				})
				require.True(t, slices.Equal(want, slices.Collect(history.Events(span, from))))
			},
			"reload": func(t *rapid.T) { s = reload(t, s) },
			"view": func(t *rapid.T) {
				view := s.View()
				then := *m
				later = append(later, func() { then.check(t, view) })
			},
		})
		m.check(t, s)
		for _, check := range later {
			check()
		}
	})
}
