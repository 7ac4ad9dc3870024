package kernel

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// scan returns a transaction that compares each key with the prefix "k/" at the given cost, and then puts a key.
func scan(costPerKey, maxScan int) *V3Write {
	differs := mvcc.Compare{
		Span:     mvcc.Prefix("k/"),
		Field:    mvcc.FieldValue,
		Relation: mvcc.NotEqual,
		Value:    strings.Repeat("x", (costPerKey-1)*mvcc.BytesPerCost+1),
	}
	txn := &mvcc.Txn{If: []mvcc.Compare{differs}, Then: []mvcc.Op{&mvcc.Put{Key: "done"}}}
	return &V3Write{Op: txn, MaxScan: maxScan}
}

// The keys change between the commands of an entry, so no estimate of a proposer can be trusted.
func TestScansStayWithinLimitsOfCommandAndEntry(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := &leader{t: t, s: New()}
		l.open(ClockSession{Term: 1})
		keys := 0
		for range 3 {
			var commands []Command
			var want []error
			scanned, fixed := 0, 0
			for range rapid.IntRange(1, 12).Draw(t, "commands") {
				if rapid.IntRange(0, 3).Draw(t, "kind") == 0 {
					fill := new(mvcc.Txn)
					for range 200 {
						fill.Then = append(fill.Then, &mvcc.Put{Key: fmt.Sprint("k/", keys)})
						keys++
					}
					commands = append(commands, &V3Write{Op: fill})
					want = append(want, nil)
					fixed += mvcc.FixedCost(fill)
					continue
				}

				costPerKey := rapid.SampledFrom([]int{1, 500}).Draw(t, "cost per key")
				maxScan := rapid.SampledFrom([]int{1, 200, 100_000, maxEntryScan}).Draw(t, "limit")
				command := scan(costPerKey, maxScan)
				commands = append(commands, command)
				fixed += Cost(command) - maxScan
				switch {
				case scanned >= maxEntryScan:
					want = append(want, ErrDeferred)
				case keys*costPerKey > maxScan:
					want = append(want, ErrDeferred)
					scanned += maxScan / costPerKey * costPerKey
				default:
					want = append(want, nil)
					scanned += keys * costPerKey
				}
			}

			revision := l.s.V3().Keys.Revision()
			out := l.batch(commands...)
			for i, result := range out.Results {
				require.Equal(t, want[i], result.V3.Err, i)
				if want[i] != nil {
					require.Equal(t, revision, result.V3.Revision, "a deferred command has no effect")
				}
				revision = result.V3.Revision
			}
			require.Equal(t, fixed+uncachedScanFactor*scanned, out.Cost)
			require.Less(t, scanned, 2*maxEntryScan)
		}
	})
}

func TestEntryDefersScansOnceItsLimitIsSpent(t *testing.T) {
	l := newLeader(t)
	for i := range 512 {
		l.v3(put(fmt.Sprint("k/", i), "", 0))
	}
	half := scan(maxEntryScan/2/512, maxEntryScan)
	results := l.batch(half, half, half, put("other", "", 0)).Results
	for i, want := range []error{nil, nil, ErrDeferred, nil} {
		assert.Equal(t, want, results[i].V3.Err, i)
	}
	l.v3(half)

	excessive := scan(2*maxEntryScan/512, 0)
	excessive.MaxScan = l.s.V3().Keys.EstimateScan(excessive.Op)
	assert.Equal(t, mvcc.ErrTooManyOps, l.do(excessive).V3.Err, "a retry would not help")
}

func TestCostGrowsWithEveryPartOfRequest(t *testing.T) {
	write := func(ops ...mvcc.Op) Command { return &V3Write{Op: &mvcc.Txn{Then: ops}} }
	single := &mvcc.Range{Span: mvcc.Span{Key: "k"}}
	many := slices.Repeat([]mvcc.Op{single}, 100)
	nested := mvcc.Op(&mvcc.Txn{Then: many})
	for range 20 {
		nested = &mvcc.Txn{Then: []mvcc.Op{nested}}
	}
	for name, pair := range map[string][2]Command{
		"operations": {write(single), write(many...)},
		"views":      {write(single), write(&mvcc.Range{Span: mvcc.All})},
		"nesting":    {write(many...), write(nested)},
		"renewals":   {&RenewLeases{IDs: make([]int64, 1)}, &RenewLeases{IDs: make([]int64, 3)}},
		"v2 depth":   {set("/a", ""), set(strings.Repeat("/a", 10), "")},
	} {
		assert.Greater(t, Cost(pair[1]), 2*Cost(pair[0]), name)
	}
}

// A small command that keeps a large value does not read it. The test shows that by changing the value unnoticed.
func TestKeptValueIsNotHashedAgain(t *testing.T) {
	refresh := withTTL(&KeyCommand{Op: OpUpdate, Path: "/k", Refresh: true}, 60)
	touch := &V3Write{Op: &mvcc.Put{Key: "k", IgnoreValue: true}}
	hashAfter := func(value string) uint64 {
		l := newLeader(t)
		l.batch(set("/k", value), put("k", value, 0))
		l.s.historyHash = 0
		out := l.batch(refresh, touch)
		require.Len(t, out.Events, 1)
		require.Len(t, out.Changes, 1)
		return l.s.HistoryHash()
	}
	assert.Equal(t, hashAfter("a"), hashAfter("b"))
	assert.NotEqual(t, hashAfter("a"), hashAfter("ab"))
}

func TestFailedComparisonQuotesOnlyStartOfLargeValue(t *testing.T) {
	l := newLeader(t)
	start := strings.Repeat("v", maxCauseValueBytes)
	swap := &KeyCommand{Op: OpCompareAndSwap, Path: "/k", PrevValue: "w"}
	l.must(set("/k", start))
	assert.Equal(t, "[w != "+start+"]", l.do(swap).Err.FullCause())
	l.must(set("/k", start+start))
	assert.Equal(t, "[w != "+start+"...]", l.do(swap).Err.FullCause())
}

// Every member applies failed comparisons, and holds the results of thousands of them at a time.
func TestFailedComparisonDoesNotCopyStoredValue(t *testing.T) {
	l := newLeader(t)
	l.must(set("/k", strings.Repeat("v", maxCauseValueBytes)))
	failure := l.do(&KeyCommand{Op: OpCompareAndSwap, Path: "/k", PrevValue: "w"}).Err
	assert.Empty(t, failure.Cause)
	assert.Same(t, unsafe.StringData(l.s.tree.Get("/k").Value), unsafe.StringData(failure.GotValue))
}
