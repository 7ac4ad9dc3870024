package node

import (
	"iter"
	"strings"

	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// MaxScannedKeys is the number of keys after which a search or a count of [Member.Browse] stops.
const MaxScannedKeys = 100_000

// maxSearchedBytes limits a search among long keys.
const maxSearchedBytes = 4 << 20

// Totals describes all keys with a prefix, including hidden keys.
type Totals struct {
	Keys int
	// Bytes is the length of their values.
	Bytes int64
	// Partial is set if there were too many keys to count. Keys and Bytes are then lower bounds.
	Partial bool
}

// scan returns the keys with a prefix that are not less than from, in order. In v2, it includes the directories, whose
// keys have no trailing slash. The caller must have checked the permission for the whole prefix.
func (b *Browser) scan(prefix, from string) iter.Seq[Entry] {
	from = max(from, prefix)
	return func(yield func(Entry) bool) {
		if !b.query.V3 {
			b.view.Ascend(from, func(n *tree.Node) bool {
				return strings.HasPrefix(n.Path, prefix) && yield(Entry{Key: n.Path, Value: n.Value, Dir: n.Dir})
			})
			return
		}
		for kv := range b.view.V3.Keys.Current(mvcc.Span{Key: from, End: mvcc.Prefix(prefix).End}) {
			if !yield(Entry{Key: kv.Key, Value: kv.Value}) {
				return
			}
		}
	}
}

// search fills the page with the keys that contain the query's text.
func (b *Browser) search() {
	from := b.query.After + "\x00"
	if len(b.query.After) >= MaxListedKeyBytes {
		// The cursor was truncated, and stands for all keys that begin with it.
		from = mvcc.Prefix(b.query.After).End
		if from == mvcc.Unbounded {
			return
		}
	}
	text := strings.ToLower(b.query.Contains)
	var keys, bytes int
	var last string
	for e := range b.scan(b.query.Prefix, from) {
		if len(b.page.Entries) == b.query.Limit || keys == MaxScannedKeys || bytes >= maxSearchedBytes {
			b.page.Next = last
			return
		}
		last = e.Key[:min(len(e.Key), MaxListedKeyBytes)]
		keys++
		bytes += len(last)
		if b.isSearchable(e) && strings.Contains(strings.ToLower(e.Key), text) {
			b.addKey(e.Key)
		}
	}
}

// isSearchable excludes directories, long keys, and the v2 keys that listings of the prefix would hide.
func (b *Browser) isSearchable(e Entry) bool {
	if e.Dir || len(e.Key) >= MaxListedKeyBytes {
		return false
	}
	return b.query.V3 || !strings.Contains(e.Key[strings.LastIndexByte(b.query.Prefix, '/'):], "/_")
}

// addKey adds a key or a v2 directory to the page, if it exists.
func (b *Browser) addKey(key string) {
	if b.query.V3 {
		if kv := b.view.V3.Keys.Get(key); kv != nil {
			b.add(v3Entry(kv, &b.view))
		}
	} else if n, missing := b.view.Get(key); missing == nil {
		b.add(v2Entry(n, &b.view))
	}
}

// addTotals counts the keys of the prefix and of each directory on the page. Each of the two visits at most
// MaxScannedKeys keys.
func (b *Browser) addTotals() {
	b.page.Totals = b.count(b.query.Prefix, MaxScannedKeys)
	limit := MaxScannedKeys
	if b.page.Totals.Partial {
		limit /= max(len(b.page.Entries), 1)
	}
	for i, e := range b.page.Entries {
		if e.Dir {
			b.page.Entries[i].Totals = b.count(e.Key, limit)
		}
	}
}

func (b *Browser) count(prefix string, limit int) *Totals {
	totals := new(Totals)
	visited := 0
	for e := range b.scan(prefix, "") {
		if visited == limit {
			totals.Partial = true
			break
		}
		visited++
		if !e.Dir {
			totals.Keys++
			totals.Bytes += int64(len(e.Value))
		}
	}
	return totals
}
