package node_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// The pages of Browse, joined together, equal a naive grouping, count or search of all keys.
func TestBrowsePagesCoverAllKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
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
		// rapid would call T.Deadline, which panics in a bubble.
		rapid.Check(struct{ testing.TB }{TB: t}, func(t *rapid.T) {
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
			q.Totals = true
			var got []string
			for _, page := range browseAll(t, m, q) {
				require.True(t, len(page.Entries) == q.Limit || page.Next == "")
				require.Equal(t, totalsOf(stored[q.V3], q.Prefix), page.Totals)
				for _, e := range page.Entries {
					require.Equal(t, e.Dir || e.Truncated, e.Value == "")
					if e.Dir {
						require.Equal(t, totalsOf(stored[q.V3], e.Key), e.Totals)
					}
					got = append(got, e.Key)
				}
			}
			require.ElementsMatch(t, slices.Collect(maps.Keys(want)), got)

			q.Contains = rapid.SampledFrom([]string{"A", "/b", "."}).Draw(t, "text")
			matches := slices.DeleteFunc(slices.Clone(stored[q.V3]), func(key string) bool {
				hidden := !q.V3 && strings.Contains(key, "/_") && !strings.HasPrefix(q.Prefix, "/_b/")
				return hidden || len(key) >= len(long) || !strings.HasPrefix(key, q.Prefix) ||
					!strings.Contains(key, strings.ToLower(q.Contains))
			})
			require.ElementsMatch(t, matches, keysOfPages(browseAll(t, m, q)))

			page, err := browse(ctx, m, root, node.BrowseQuery{V3: q.V3, Prefix: key, Exact: true, Limit: 1})
			require.NoError(t, err)
			require.Len(t, page.Entries, 1)
			require.Equal(t, key, page.Entries[0].Value)
		})
	})
}

func TestBrowseLimitsScans(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startNode(t).Member()
		for first := 0; first <= node.MaxScannedKeys; first += mvcc.DefaultTxnOps {
			txn := new(mvcc.Txn)
			for i := range mvcc.DefaultTxnOps {
				txn.Then = append(txn.Then, &mvcc.Put{Key: fmt.Sprintf("d/%06d", first+i)})
			}
			_, err := m.V3(node.Embedder()).Do(t.Context(), txn, false)
			require.NoError(t, err)
		}

		last := fmt.Sprint(node.MaxScannedKeys)
		pages := browseAll(t, m, node.BrowseQuery{V3: true, Contains: last, Totals: true, Limit: 10})
		require.Empty(t, pages[0].Entries)
		require.Equal(t, []string{"d/" + last}, keysOfPages(pages))
		require.Equal(t, &node.Totals{Keys: node.MaxScannedKeys, Partial: true}, pages[0].Totals)
	})
}

func browseAll(t require.TestingT, m *node.Member, q node.BrowseQuery) (pages []node.BrowsePage) {
	for {
		page, err := browse(context.Background(), m, node.Embedder(), q)
		require.NoError(t, err)
		pages = append(pages, page)
		if page.Next == "" {
			return pages
		}
		q.After = page.Next
	}
}

func keysOfPages(pages []node.BrowsePage) (keys []string) {
	for _, page := range pages {
		for _, e := range page.Entries {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// totalsOf returns the totals of a prefix if each value equals its key.
func totalsOf(keys []string, prefix string) *node.Totals {
	totals := new(node.Totals)
	for _, key := range keys {
		if strings.HasPrefix(key, prefix) {
			totals.Keys++
			totals.Bytes += int64(len(key))
		}
	}
	return totals
}

func browse(ctx context.Context, m *node.Member, c node.Caller, q node.BrowseQuery) (node.BrowsePage, error) {
	browser, err := m.Browse(ctx, c, q)
	if err != nil {
		return node.BrowsePage{}, err
	}
	return browser.Page(), nil
}
