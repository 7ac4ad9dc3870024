package mvcc

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// keysUpTo returns every key of at most n bytes over a small alphabet with both extreme bytes.
func keysUpTo(n int) (keys []string) {
	for _, first := range []string{"\x00", "a", "\xff"} {
		keys = append(keys, first)
		if n > 1 {
			for _, rest := range keysUpTo(n - 1) {
				keys = append(keys, first+rest)
			}
		}
	}
	return keys
}

func TestSpanSetCoversExactlyItsKeys(t *testing.T) {
	bounds := rapid.SampledFrom(keysUpTo(2))
	universe := keysUpTo(3)
	spans := rapid.Custom(func(t *rapid.T) Span {
		return Span{Key: bounds.Draw(t, "key"), End: rapid.OneOf(rapid.Just(""), bounds).Draw(t, "end")}
	})
	rapid.Check(t, func(t *rapid.T) {
		granted := rapid.SliceOfN(spans, 0, 6).Draw(t, "granted")
		wanted := spans.Draw(t, "wanted")
		outside := func(key string) bool {
			return !slices.ContainsFunc(granted, func(s Span) bool { return s.Contains(key) })
		}
		var parts []SpanSet
		for part := range slices.Chunk(granted, rapid.IntRange(1, 6).Draw(t, "spans per layer")) {
			parts = append(parts, Union(part...))
		}
		set := Overlay(parts...)
		require.Equal(t, Union(granted...), set.Flatten())
		require.Equal(t, Union(granted...).HasRange(), set.HasRange())
		require.Equal(t, !outside(wanted.Key), set.Contains(wanted.Key))
		require.Equal(t, !outside(wanted.Key) &&
			!slices.ContainsFunc(universe, func(key string) bool { return wanted.Contains(key) && outside(key) }),
			set.Covers(wanted))

		store := New()
		leased := rapid.SliceOfN(rapid.SampledFrom(universe), 0, 3).Draw(t, "leased")
		store.put(&Put{Key: "other", Lease: 2}, 2)
		for _, key := range leased {
			store.put(&Put{Key: key, Lease: 1}, 2)
		}
		require.Equal(t, !slices.ContainsFunc(leased, outside), set.CoversLease(store, 1))

		prefix := bounds.Draw(t, "prefix")
		for _, key := range universe {
			require.Equal(t, len(key) >= len(prefix) && key[:len(prefix)] == prefix, Prefix(prefix).Contains(key))
		}
	})
}
