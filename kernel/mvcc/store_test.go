package mvcc

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func put(key string) *Put     { return &Put{Key: key} }
func then(ops ...Op) *Txn     { return &Txn{Then: ops} }
func del(key, end string) Op  { return &Delete{Span: Span{Key: key, End: end}} }
func times(n int, op Op) []Op { return slices.Repeat([]Op{op}, n) }

func TestValidateRejectsInvalidOperations(t *testing.T) {
	get := &Range{Span: Span{Key: "a"}}
	scan := &Range{Span: Span{Key: "a", End: "b"}}
	for name, c := range map[string]struct {
		op   Op
		want error
	}{
		"nil":                    {nil, ErrInvalidOp},
		"empty key":              {then(put("")), ErrEmptyKey},
		"empty key in compare":   {&Txn{If: []Compare{{Field: FieldMod}}}, ErrEmptyKey},
		"unknown relation":       {&Txn{If: []Compare{{Span: get.Span, Field: FieldMod, Relation: 4}}}, ErrInvalidOp},
		"sort by lease":          {&Range{Span: get.Span, SortBy: FieldLease}, ErrInvalidSort},
		"ignored value":          {&Put{Key: "a", Value: "v", IgnoreValue: true}, ErrValueProvided},
		"ignored lease":          {&Put{Key: "a", Lease: 1, IgnoreLease: true}, ErrLeaseProvided},
		"too large":              {&Put{Key: "a", Value: strings.Repeat("v", DefaultRequestBytes)}, ErrTooLarge},
		"longest branch":         {then(times(DefaultTxnOps, scan)...), nil},
		"too many":               {then(times(DefaultTxnOps+1, get)...), ErrTooManyOps},
		"too many nested":        {then(then(times(DefaultTxnOps, get)...)), ErrTooManyOps},
		"many nested keys":       {then(times(20, then(times(20, get)...))...), nil},
		"too many nested spans":  {then(times(20, then(times(20, scan)...))...), ErrTooManyOps},
		"put twice":              {then(put("b"), put("a"), put("b")), ErrDuplicateKey},
		"put in both branches":   {then(&Txn{Then: []Op{put("a")}, Else: []Op{put("a")}}), nil},
		"put twice, once nested": {then(&Txn{Else: []Op{put("a")}}, put("a")), ErrDuplicateKey},
		"put and delete":         {then(put("b"), del("a", "c")), ErrDuplicateKey},
		"delete and nested put":  {&Txn{Else: []Op{del("b", ""), then(put("b"))}}, ErrDuplicateKey},
		"put or delete":          {then(&Txn{Then: []Op{put("a")}, Else: []Op{del("a", "c")}}, put("c")), nil},
		"put or delete, and put": {then(&Txn{Then: []Op{put("a")}, Else: []Op{del("a", "c")}}, put("b")), ErrDuplicateKey},
		"replace all keys":       {then(del("a", Unbounded), put("b")), nil},
		"put or delete all":      {&Txn{Then: []Op{put("b")}, Else: []Op{del("a", Unbounded)}}, nil},
		"put and delete all":     {then(then(put("b")), del("a", Unbounded)), ErrDuplicateKey},
		"keep a deleted value":   {then(del("a", Unbounded), &Put{Key: "b", IgnoreValue: true}), ErrDuplicateKey},
		"put after a span":       {then(del("a", "c"), put("c")), nil},
		"delete twice":           {then(del("a", "c"), del("b", "")), nil},
	} {
		assert.Equal(t, c.want, Limits{}.OrDefault().Validate(c.op), name)
	}

	// The state machine accepts whatever a member with the highest limits may propose.
	longest := &Txn{Else: times(MaxTxnOps, scan)}
	for i := range MaxTxnOps {
		longest.Then = append(longest.Then, put(fmt.Sprint(i)))
	}
	assert.NoError(t, Validate(longest))
	assert.Equal(t, ErrTooManyOps, Validate(then(longest)))
	deep := then()
	for range MaxTxnDepth {
		deep = then(deep)
	}
	assert.NoError(t, Validate(deep))
	assert.Equal(t, ErrTooManyOps, Validate(then(deep)))
}

// A full store rejects only what grows it, and accepts writes again after a deletion, without a compaction.
func TestFullStoreRejectsOnlyWritesThatIncreaseSize(t *testing.T) {
	s := New()
	do := func(op Op) error {
		_, err := s.Do(op, testEnv{store: s, quota: OverheadBytes + 3})
		return err
	}
	require.NoError(t, do(&Put{Key: "a", Value: "12"}))
	assert.Equal(t, ErrNoSpace, do(&Put{Key: "a", Value: "123"}))
	assert.Equal(t, ErrNoSpace, do(then(del("a", ""), put("b"))))
	assert.EqualValues(t, 2, s.Revision())
	assert.NoError(t, do(&Put{Key: "a", Value: "34"}))
	assert.NoError(t, do(del("a", "")))
	assert.NoError(t, do(put("b")))
}

// Where to compact depends only on the writes, not on how the history is divided into blocks or how much is trimmed.
func TestHistoryLimitCompactsDeterministically(t *testing.T) {
	const limit, valueBytes = 2 << 20, 64 << 10
	s := New()
	reloaded := New()
	for i := range int64(200) {
		value := strings.Repeat(strconv.FormatInt(i%10, 10), valueBytes)
		for _, store := range []*Store{s, reloaded} {
			_, err := store.Do(&Put{Key: strconv.FormatInt(i%3, 10), Value: value}, testEnv{now: 10 * i})
			require.NoError(t, err)
			_ = store.Compact(store.history.OldestWithin(limit)) // fails if there is nothing to compact
			store.Trim()
		}
		reloaded = reload(t, reloaded)
		h := s.History()
		require.Equal(t, reloaded.history.Compacted, h.Compacted)
		require.LessOrEqual(t, h.Size(), int64(limit))
		require.LessOrEqual(t, h.totalBytes-h.block(0).start, int64(limit+maxBlockBytes+valueBytes), "memory is freed")
		for _, store := range []*Store{s, reloaded} {
			require.Equal(t, max(i-1, 1), store.history.RevisionAt(10*i-21))
			require.Equal(t, max(h.Compacted, 1), store.history.RevisionAt(-1))
			require.Equal(t, h.Revision, store.history.RevisionAt(10*i))
		}
	}
	assert.Greater(t, s.history.Size(), int64(limit-2*valueBytes))
	assert.Equal(t, s.Revision(), s.history.OldestWithin(0), "the last revision remains")
	assert.Zero(t, s.lifetimes.Len())
}

// With many keys, recent revisions are read by searching the later events, and old ones through the index.
func TestLargeStoreIsReadAtOldRevisions(t *testing.T) {
	const keys = 4 * maxBlockEvents
	s := New()
	listed := map[int64][]*KeyValue{}
	for i := range 4 * keys {
		key := strconv.Itoa(i * 7 % keys)
		op := Op(put(key))
		if i > keys && i%5 == 0 {
			op = del(key, "")
		}
		_, err := s.Do(op, testEnv{})
		require.NoError(t, err)
		if i%199 == 0 {
			listed[s.Revision()] = slices.Collect(s.All())
		}
	}
	spans := []Span{All, {Key: "2", End: "5"}, {Key: "5", End: "2"}, {Key: "7", End: "a"}, {Key: "35"}, {Key: "a"}}
	for revision, all := range listed {
		for _, span := range spans {
			want := slices.DeleteFunc(slices.Clone(all), func(kv *KeyValue) bool { return !span.Contains(kv.Key) })
			r, err := s.Do(&Range{Span: span, Revision: revision}, nil)
			require.NoError(t, err)
			page := r.Page()
			require.EqualValues(t, len(want), page.Count, "revision %d, span %v", revision, span)
			require.True(t, slices.Equal(want, page.KVs), "revision %d, span %v", revision, span)
		}
	}
}

func TestSharedValueIsCountedOnce(t *testing.T) {
	const valueBytes = 1 << 20
	s := New()
	for _, p := range []*Put{
		{Key: "a", Value: strings.Repeat("v", valueBytes)},
		{Key: "a", IgnoreValue: true},
		{Key: "a", Value: strings.Repeat("v", valueBytes)},
		{Key: "a", Value: "other"},
	} {
		_, err := s.Do(p, testEnv{})
		require.NoError(t, err)
	}
	assert.InDelta(t, valueBytes, reload(t, s).history.Size(), 4*OverheadBytes)
}

func TestLoadRejectsInconsistentRevisions(t *testing.T) {
	s := NewAt(5, 3)
	assert.Error(t, s.Load(&KeyValue{Key: "b", Create: 2, Mod: 6, Version: 1}), "from the future")
	require.NoError(t, s.Load(&KeyValue{Key: "b", Create: 2, Mod: 4, Version: 2}))
	assert.Error(t, s.Load(&KeyValue{Key: "a", Create: 2, Mod: 2, Version: 1}), "out of order")
	l := s.LoadHistory()
	change := func(key string, revision, time int64) Change {
		return Change{Key: key, Revision: revision, Time: time, Prev: &KeyValue{Value: "old", Create: 2, Mod: 2, Version: 1}}
	}
	assert.Error(t, l.Add(change("b", 5, 7)), "not the key's revision")
	assert.Error(t, l.Add(Change{Key: "c", Revision: 5}), "created but missing")
	assert.Error(t, l.Add(change("b", 4, 7)), "the last revision is missing")
	require.NoError(t, l.Add(change("d", 5, 7)))
	assert.Error(t, l.Add(change("b", 4, 8)), "time goes backward")
	require.NoError(t, l.Add(change("b", 4, 7)))
	assert.Error(t, l.Add(change("c", 5, 7)), "out of order")
	assert.Error(t, l.Add(Change{Key: "b", Revision: 2}), "compacted")
}

func TestTxnMayBeLargeOrDeepButNotBoth(t *testing.T) {
	nest := func(op Op, width, depth int) Op {
		for range depth {
			op = &Txn{Then: slices.Repeat([]Op{op}, width)}
		}
		return op
	}
	limits := Limits{}.OrDefault()
	read := &Range{Span: Span{Key: "k"}}
	large := nest(read, 24, 3)
	assert.NoError(t, limits.Validate(large))
	assert.NoError(t, limits.Validate(nest(read, 1, DefaultTxnOps)))
	assert.Equal(t, ErrTooManyOps, limits.Validate(nest(large, 1, 10)))
}

func TestTxnThatComparesTooManyKeysIsRejected(t *testing.T) {
	s := NewAt(2, 0)
	for i := range 10_000 {
		require.NoError(t, s.Load(&KeyValue{Key: strconv.Itoa(1e6 + i), Create: 2, Mod: 2, Version: 1}))
	}
	exist := []Compare{{Span: Span{Key: "\x00", End: Unbounded}, Field: FieldVersion, Relation: Greater}}
	_, err := s.Do(&Txn{If: slices.Repeat(exist, 100)}, nil)
	assert.NoError(t, err)
	_, err = s.Do(&Txn{If: slices.Repeat(exist, DefaultTxnOps)}, nil)
	assert.Equal(t, ErrTooManyOps, err)
}

// The scan cost decides whether a logged transaction is executed, so every release must compute it in the same way.
func TestScanCostIsStable(t *testing.T) {
	for size := range 1000 {
		text := strings.Repeat("x", size)
		for _, c := range []Compare{
			{Span: Span{Key: "a" + text, End: "b"}},
			{Span: Span{Key: "a", End: "b" + text}},
			{Span: Span{Key: "a", End: "b"}, Field: FieldValue, Value: text},
		} {
			require.Equal(t, 1+(size+2)/256, c.scanCost(), "size %d", size)
		}
	}
	s := New()
	require.NoError(t, s.Load(&KeyValue{Key: "a", Create: 1, Mod: 1, Version: 1}))
	require.Equal(t, 1<<20+2, s.scanLimit())
}
