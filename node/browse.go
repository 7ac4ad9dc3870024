package node

import (
	"context"
	"errors"
	"strings"
	"time"

	"holdfast/kernel/author"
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
	// Stamp describes the last write of a v3 key.
	Stamp author.Stamp
	// Totals is set for a directory if it is set for the page.
	Totals *Totals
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
	// Contains, unless it is empty, selects the keys at any depth that contain it, ignoring case.
	Contains string
	// Totals requests [BrowsePage.Totals].
	Totals bool
	// After is the Next of the previous page, or "".
	After string
	// Limit is the maximum number of entries. It must be positive.
	Limit int
}

// BrowsePage is the result of [Browser.Page].
type BrowsePage struct {
	Entries []Entry
	// Next continues the query, and is "" on the last page. A page of a search can be empty even if it is not the last.
	Next string
	// Totals describes the prefix. It is nil unless it was requested and the caller may read all of these keys.
	Totals *Totals
	// ShowAddresses reports whether the caller may see the client addresses in the stamps.
	ShowAddresses bool
}

// Browser fills one page from one view.
type Browser struct {
	query BrowseQuery
	view  View
	page  BrowsePage
	// mayScan reports whether the caller may read all keys with the query's prefix.
	mayScan bool
	// visible selects the v2 children that the caller may see. It is nil if the caller may see all of them.
	visible func(*tree.Node) bool
}

// Browse authorizes a query of this member's state, which may be stale. It requires the permissions of the equivalent
// [Member.Get] or v3 Range.
func (m *Member) Browse(ctx context.Context, c Caller, q BrowseQuery) (_ *Browser, err error) {
	b := &Browser{query: q}
	if q.V3 {
		err = b.openV3(ctx, m.V3(c))
	} else {
		err = b.openV2(m, c)
	}
	if err != nil {
		return nil, err
	}
	if q.Contains != "" && !b.mayScan {
		return nil, ErrForbidden
	}
	return b, nil
}

// Page executes the query, and must be called only once. It seeks to the page instead of scanning the keys before it. If
// nothing matches, the page is empty.
func (b *Browser) Page() BrowsePage {
	q := b.query
	switch {
	case q.Exact:
		b.addKey(q.Prefix)
	case q.Contains != "":
		b.search()
	case q.V3:
		b.listV3()
	default:
		b.listV2()
	}
	if q.Totals && b.mayScan {
		b.addTotals()
	}
	return b.page
}

// add adds an entry to the page, or returns false if the page is full.
func (b *Browser) add(e Entry) bool {
	if n := len(b.page.Entries); n == b.query.Limit {
		b.page.Next = b.page.Entries[n-1].Key
		return false
	}
	b.page.Entries = append(b.page.Entries, e)
	return true
}

// v2Directory returns the directory that contains the keys with a prefix. The root keeps its slash.
func v2Directory(prefix string) string {
	return prefix[:max(strings.LastIndexByte(prefix, '/'), 1)]
}

// openV2 authorizes a v2 query, and sets the view.
func (b *Browser) openV2(m *Member, c Caller) (err error) {
	q := &b.query
	q.Prefix = "/" + strings.TrimPrefix(q.Prefix, "/")
	readQuery := Query{Path: q.Prefix}
	if !q.Exact {
		readQuery = Query{Path: v2Directory(q.Prefix), AsDir: true}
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
	b.view = listing.View
	b.visible = listing.Visible
	// The permission for the directory /app does not cover /app-billing, which has the same prefix. Only a wildcard does.
	sibling := q.Prefix + "\x00"
	b.mayScan = !q.Exact && mayRead(Query{Path: q.Prefix, Recursive: true}) && mayRead(Query{Path: sibling, Recursive: true})
	return nil
}

// listV2 fills the page with the children of a v2 directory that the caller may read.
func (b *Browser) listV2() {
	q := b.query
	from := q.Prefix
	if q.After != "" {
		// Appending a zero byte yields the smallest key after the previous page.
		from = max(from, strings.TrimSuffix(q.After, "/")+"\x00")
	}
	b.view.ChildrenFrom(v2Directory(q.Prefix), from, func(n *tree.Node) bool {
		if !strings.HasPrefix(n.Path, q.Prefix) {
			return false
		}
		if n.Hidden() {
			return true
		}
		if b.visible != nil && !b.visible(n) {
			return true
		}
		return b.add(v2Entry(n, &b.view))
	})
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

// openV3 authorizes a v3 query, and sets the view.
func (b *Browser) openV3(ctx context.Context, v *V3) (err error) {
	span := mvcc.Prefix(b.query.Prefix)
	if b.query.Exact {
		span = mvcc.Span{Key: b.query.Prefix}
	}
	b.view, err = v.read(ctx, serializableRead, func(p *permissions) bool { return p.Allows(&mvcc.Range{Span: span}) })
	if err != nil {
		return err
	}
	b.mayScan = !b.query.Exact
	b.page.ShowAddresses = v.IsRoot()
	return nil
}

// listV3 fills the page with v3 entries. Keys that share a directory, or that are too long to list, are collapsed into
// one entry.
func (b *Browser) listV3() {
	q := b.query
	span := mvcc.Prefix(q.Prefix)
	keys := b.view.V3.Keys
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
		entry := v3Entry(kv, &b.view)
		afterPrefix := kv.Key[len(q.Prefix):min(len(kv.Key), maxKeyBytes)]
		if slash := strings.IndexByte(afterPrefix, '/'); slash >= 0 {
			entry = Entry{Key: kv.Key[:len(q.Prefix)+slash+1], Dir: true}
		} else if len(kv.Key) >= maxKeyBytes {
			entry = Entry{Key: kv.Key[:maxKeyBytes], Truncated: true}
		}
		kv = seekPast(entry.Key)
		if !b.add(entry) {
			break
		}
	}
}

// v3Entry converts a key of view to an Entry.
func v3Entry(kv *mvcc.KeyValue, view *View) Entry {
	entry := Entry{
		Key:      kv.Key,
		Value:    kv.Value,
		Created:  kv.Create,
		Modified: kv.Mod,
		Version:  kv.Version,
		Lease:    kv.Lease,
		Stamp:    kv.Stamp,
	}
	if lease, ok := view.V3.Leases.Get(kv.Lease); ok {
		entry.Expires = true
		entry.TTL = max(time.Duration(lease.Deadline-int64(view.Clock.Now)), 0)
	}
	return entry
}
