package node

import (
	"context"
	"errors"
	"strings"
	"time"

	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// MaxListedKeyBytes is the length at which [Member.Browse] truncates v3 keys, which limits the size of a page.
const MaxListedKeyBytes = 2048

// Entry is a key or a directory of either key space, as shown by a key browser.
type Entry struct {
	// Key ends with a slash if Dir is set. In the v3 key space, a directory stands for all keys with that prefix.
	Key, Value string
	Dir        bool
	// Truncated is set if the entry stands for all v3 keys that begin with Key, because they are too long to list.
	Truncated bool
	// Created and Modified are store indices (v2) or revisions (v3). Version and Lease apply only to v3 keys.
	Created, Modified, Version, Lease int64
	// Expires reports whether the entry has a TTL or a lease, and TTL is then its remaining time.
	Expires bool
	TTL     time.Duration
}

// BrowseQuery selects entries in key order.
type BrowseQuery struct {
	// V3 selects the v3 key space instead of the v2 key space.
	V3 bool
	// Prefix selects the keys that begin with it. Keys with a slash after the prefix are grouped into one directory.
	// The leading slash of a v2 prefix is optional.
	Prefix string
	// Exact selects only the key that equals Prefix, even if it is hidden.
	Exact bool
	// After is the Key of the last entry of the previous page, or "".
	After string
	// Limit is the maximum number of entries. It must be positive.
	Limit int
}

// Browse returns one page of entries from this member's state, which may be stale, and whether more entries follow. It
// seeks to the page instead of scanning the keys before it. It requires the permissions of the equivalent [Member.Get]
// or v3 Range. If nothing matches, the page is empty.
func (m *Member) Browse(ctx context.Context, c Caller, q BrowseQuery) (page []Entry, more bool, err error) {
	add := func(e Entry) bool {
		if len(page) == q.Limit {
			more = true
			return false
		}
		page = append(page, e)
		return true
	}
	if q.V3 {
		err = m.V3(c).browse(ctx, q, add)
	} else {
		err = m.browseV2(c, q, add)
	}
	return page, more, err
}

// browseV2 passes the v2 entries that q selects and that the caller may read to add, in key order, until add returns
// false.
func (m *Member) browseV2(c Caller, q BrowseQuery, add func(Entry) bool) (err error) {
	q.Prefix = "/" + strings.TrimPrefix(q.Prefix, "/")
	readQuery := Query{Path: q.Prefix}
	if !q.Exact {
		dirEnd := max(strings.LastIndexByte(q.Prefix, '/'), 1) // the root keeps its slash
		readQuery = Query{Path: q.Prefix[:dirEnd], AsDir: true}
	}

	var listing Listing
	listing.View, err = m.replica.Local()
	if err == nil {
		err = m.authorizeRead(&listing, c, readQuery)
	}
	// A pattern such as "/conf*" covers a prefix, but not the directory that contains it.
	mayRead := func(target Query) bool { return m.authorizeRead(&Listing{View: listing.View}, c, target) == nil }
	if errors.Is(err, ErrForbidden) && !q.Exact && mayRead(Query{Path: q.Prefix}) {
		err = nil
		listing.Visible = func(n *tree.Node) bool { return mayRead(Query{Path: n.Path, AsDir: n.Dir}) }
	}
	if err != nil {
		return err
	}

	if q.Exact {
		if n, missing := listing.View.Get(q.Prefix); missing == nil {
			add(v2Entry(n, &listing.View))
		}
		return nil
	}

	from := q.Prefix
	if q.After != "" {
		// Appending a zero byte yields the smallest key after the previous page.
		from = max(from, strings.TrimSuffix(q.After, "/")+"\x00")
	}
	listing.View.ChildrenFrom(readQuery.Path, from, func(n *tree.Node) bool {
		if !strings.HasPrefix(n.Path, q.Prefix) {
			return false
		}
		if n.Hidden() {
			return true
		}
		if listing.Visible != nil && !listing.Visible(n) {
			return true
		}
		return add(v2Entry(n, &listing.View))
	})
	return nil
}

// v2Entry converts a node of view to an Entry.
func v2Entry(n *tree.Node, view *View) Entry {
	entry := Entry{
		Key:      n.Path,
		Value:    n.Value,
		Dir:      n.Dir,
		Created:  int64(n.Created),
		Modified: int64(n.Modified),
		Expires:  n.Deadline != 0,
	}
	if n.Dir {
		entry.Key = strings.TrimSuffix(n.Path, "/") + "/"
	}
	if entry.Expires {
		entry.TTL = max(time.Duration(n.Deadline-view.Clock.Now), 0)
	}
	return entry
}

// browse passes the v3 entries that q selects to add, in key order, until add returns false. Keys that share a
// directory, or that are too long to list, are collapsed into one entry.
func (v *V3) browse(ctx context.Context, q BrowseQuery, add func(Entry) bool) error {
	span := mvcc.Prefix(q.Prefix)
	if q.Exact {
		span = mvcc.Span{Key: q.Prefix}
	}
	view, err := v.read(ctx, serializableRead, func(p *permissions) bool { return p.Allows(&mvcc.Range{Span: span}) })
	if err != nil {
		return err
	}

	keys := view.V3.Keys
	maxKeyBytes := max(MaxListedKeyBytes, len(q.Prefix)+1)
	// seekPast returns the first key that follows the entry and all keys that it represents, or nil.
	seekPast := func(key string) *mvcc.KeyValue {
		isDir := len(key) > len(q.Prefix) && strings.HasSuffix(key, "/")
		if len(key) < maxKeyBytes && !isDir {
			return keys.Seek(max(key+"\x00", span.Key))
		}
		if end := mvcc.Prefix(key).End; end != mvcc.Unbounded {
			return keys.Seek(max(end, span.Key))
		}
		return nil
	}

	for kv := seekPast(q.After); kv != nil && span.Contains(kv.Key); {
		entry := Entry{
			Key:      kv.Key,
			Value:    kv.Value,
			Created:  kv.Create,
			Modified: kv.Mod,
			Version:  kv.Version,
			Lease:    kv.Lease,
		}
		afterPrefix := kv.Key[len(q.Prefix):min(len(kv.Key), maxKeyBytes)]
		if slash := strings.IndexByte(afterPrefix, '/'); slash >= 0 {
			entry = Entry{Key: kv.Key[:len(q.Prefix)+slash+1], Dir: true}
		} else if len(kv.Key) >= maxKeyBytes {
			entry = Entry{Key: kv.Key[:maxKeyBytes], Truncated: true}
		} else if lease, ok := view.V3.Leases.Get(kv.Lease); ok {
			entry.Expires = true
			entry.TTL = max(time.Duration(lease.Deadline-int64(view.Clock.Now)), 0)
		}
		kv = seekPast(entry.Key)
		if !add(entry) {
			break
		}
	}
	return nil
}
