package node_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// The pages of Browse, joined together, equal a naive grouping of all keys.
func TestBrowsePagesCoverAllKeys(t *testing.T) {
	m := startNode(t).Member()
	ctx := context.Background()
	root := node.Embedder()

	// "." sorts just before the slash, and "0" just after it.
	stored := map[bool][]string{
		false: {"/a/a", "/a/a.", "/a/b/a", "/a/b/b", "/a/b0", "/a.", "/a0/a", "/a\xff", "/b", "/a/_a", "/_b/a"},
		true: {
			"a", "a/", "a//", "a/a", "a/a/", "a/a/b", "a/a.", "a.", "a0/a", "/", "/a/b", "\x00", "\xff", "\xff/a",
			"\xff\xff", "_b",
		},
	}
	long := strings.Repeat("\xff", node.MaxListedKeyBytes)
	stored[true] = append(stored[true], long[1:], long, long+"a", long+"b/c", "a"+long, "a"+long+"/")
	for _, key := range stored[false] {
		_, err := m.Write(ctx, root, &kernel.KeyCommand{Op: kernel.OpSet, Path: key, Value: key}, false)
		require.NoError(t, err)
	}
	for _, key := range stored[true] {
		_, err := m.V3(root).Do(ctx, &mvcc.Put{Key: key, Value: key}, false)
		require.NoError(t, err)
	}
	rapid.Check(t, func(t *rapid.T) {
		q := node.BrowseQuery{V3: rapid.Bool().Draw(t, "v3"), Limit: rapid.IntRange(1, 3).Draw(t, "limit")}
		key := rapid.SampledFrom(stored[q.V3]).Draw(t, "key")
		q.Prefix = key[:rapid.IntRange(0, len(key)).Draw(t, "length")]
		if !q.V3 && q.Prefix == "" {
			q.Prefix = "/"
		}
		want := map[string]bool{}
		for _, key := range stored[q.V3] {
			if rest, ok := strings.CutPrefix(key, q.Prefix); ok {
				name := q.Prefix + strings.SplitAfter(rest, "/")[0]
				name = name[:min(len(name), max(node.MaxListedKeyBytes, len(q.Prefix)+1))]
				if base := name[strings.LastIndex(strings.TrimSuffix(name, "/"), "/")+1:]; q.V3 ||
					!strings.HasPrefix(base, "_") {
					want[name] = true
				}
			}
		}
		var got []string
		for more := true; more; {
			var page []node.Entry
			var err error
			page, more, err = m.Browse(ctx, root, q)
			require.NoError(t, err)
			require.True(t, len(page) == q.Limit || !more)
			for _, e := range page {
				require.Equal(t, e.Dir || e.Truncated, e.Value == "")
				got = append(got, e.Key)
				q.After = e.Key
			}
		}
		require.ElementsMatch(t, slices.Collect(maps.Keys(want)), got)

		page, _, err := m.Browse(ctx, root, node.BrowseQuery{V3: q.V3, Prefix: key, Exact: true, Limit: 1})
		require.NoError(t, err)
		require.Len(t, page, 1)
		require.Equal(t, key, page[0].Value)
	})
}
