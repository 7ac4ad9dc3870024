package kernel

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"holdfast/kernel/author"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// A table is the unit of partial backups and restores. The table "app" consists of the v2 directory /app, and of the v3
// keys that start with "/app/" or "app/". Every key of both key spaces is in exactly one table.
const (
	// RootTable holds the keys that are in no other table: the v2 keys directly under the root, and v3 keys such as "a"
	// and "/a".
	RootTable = "_root"
	// RootDirTable is the table name of the directory /_root, which would otherwise collide with RootTable.
	RootDirTable = RootTable + "/"
)

// TableOfDir returns the table of a top-level directory, given its name without slashes.
func TableOfDir(name string) string {
	if name == RootTable {
		return RootDirTable
	}
	return name
}

// tableDir returns the directory of a table other than RootTable.
func tableDir(table string) string { return "/" + strings.TrimSuffix(table, "/") }

func validTable(name string) bool {
	if name == RootDirTable {
		return true
	}
	return name != "" && !strings.Contains(name, "/") && tree.ValidPath("/"+name)
}

// tableOfKey returns the table of a v2 or v3 key. Unless that is RootTable, all keys with the returned prefix are in the
// same table.
func tableOfKey(key string) (table, prefix string) {
	name, rest, isNested := strings.Cut(strings.TrimPrefix(key, "/"), "/")
	if !isNested || !validTable(name) {
		return RootTable, ""
	}
	return TableOfDir(name), key[:len(key)-len(rest)]
}

func tableOfNode(n *tree.Node) string {
	if n.Dir && tree.Parent(n.Path) == "/" {
		return TableOfDir(n.Name())
	}
	table, _ := tableOfKey(n.Path)
	return table
}

// TableAffects reports whether replacing a table can change what a v2 watch of a canonical path observes.
func TableAffects(table, path string) bool {
	if path == "/" {
		return true
	}
	// A top-level path may be a key of RootTable, or the directory of another table.
	return table == tableOfNode(&tree.Node{Path: path}) || table == tableOfNode(&tree.Node{Path: path, Dir: true})
}

// tableNodes returns the v2 nodes of a table in path order.
func tableNodes(t *tree.Tree, table string) iter.Seq[*tree.Node] {
	return func(yield func(*tree.Node) bool) {
		if table == RootTable {
			t.Children("/", "", func(n *tree.Node) bool { return n.Dir || yield(n) })
			return
		}
		dir := t.Get(tableDir(table))
		if dir != nil && dir.Dir && yield(dir) {
			t.Descendants(dir.Path, yield)
		}
	}
}

// topLevelKeys returns, in order and with their tables, the v3 keys of RootTable and the first key under each prefix of
// the other tables.
func topLevelKeys(keys *mvcc.Store) iter.Seq2[string, *mvcc.KeyValue] {
	return func(yield func(string, *mvcc.KeyValue) bool) {
		for kv := keys.Seek(""); kv != nil; {
			table, prefix := tableOfKey(kv.Key)
			if !yield(table, kv) {
				return
			}
			if table == RootTable {
				kv = keys.Seek(kv.Key + "\x00")
			} else {
				kv = keys.Seek(mvcc.Prefix(prefix).End)
			}
		}
	}
}

// tableKeys returns the v3 keys of a table in order.
func tableKeys(keys *mvcc.Store, table string) iter.Seq[*mvcc.KeyValue] {
	return func(yield func(*mvcc.KeyValue) bool) {
		if table == RootTable {
			for owner, kv := range topLevelKeys(keys) {
				if owner == RootTable && !yield(kv) {
					return
				}
			}
			return
		}
		withSlash := tableDir(table) + "/"
		prefixes := []string{withSlash, withSlash[1:]}
		slices.Sort(prefixes)
		for _, prefix := range prefixes {
			for kv := range keys.Current(mvcc.Prefix(prefix)) {
				if !yield(kv) {
					return
				}
			}
		}
	}
}

// Tables returns the tables that are not empty, except for RootTable. A table occurs up to three times: once for its v2
// directory and for each of its v3 prefixes.
func (v *View) Tables() iter.Seq[string] {
	return func(yield func(string) bool) {
		more := true
		v.Children("/", func(n *tree.Node) bool {
			more = !n.Dir || yield(tableOfNode(n))
			return more
		})
		if !more {
			return
		}
		for table := range topLevelKeys(v.V3.Keys) {
			if table != RootTable && !yield(table) {
				return
			}
		}
	}
}

// TableSize returns how many bytes the keys and directories of a table count against the quota. It is 0 only if the
// table does not exist.
func (v *View) TableSize(table string) int64 { return tableSize(&v.tree, v.V3.Keys, table) }

func tableSize(nodes *tree.Tree, keys *mvcc.Store, table string) (size int64) {
	for n := range tableNodes(nodes, table) {
		size += n.Size()
	}
	for kv := range tableKeys(keys, table) {
		size += kv.Size()
	}
	return size
}

// TableItems returns the contents of a table, in the order of [TableItem.Compare].
func (v *View) TableItems(table string) iter.Seq[*TableItem] { return tableItems(&v.tree, v.V3, table) }

func tableItems(nodes *tree.Tree, v3 V3, table string) iter.Seq[*TableItem] {
	return func(yield func(*TableItem) bool) {
		for n := range tableNodes(nodes, table) {
			if !yield(&TableItem{Node: n}) {
				return
			}
		}
		for _, id := range leaseIDs(tableKeys(v3.Keys, table)) {
			l, _ := v3.Leases.Get(id) // a key is deleted with its lease
			if !yield(&TableItem{Lease: &l}) {
				return
			}
		}
		for kv := range tableKeys(v3.Keys, table) {
			if !yield(&TableItem{Key: kv}) {
				return
			}
		}
	}
}

// leaseIDs returns the leases that the keys are attached to, in ascending order.
func leaseIDs(keys iter.Seq[*mvcc.KeyValue]) []int64 {
	var ids []int64
	for kv := range keys {
		if kv.Lease != 0 {
			ids = append(ids, kv.Lease)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// TableItem is a v2 node, a v3 key, or the lease of such a key. Exactly one field is set.
type TableItem struct {
	Node  *tree.Node
	Lease *lease.Lease
	Key   *mvcc.KeyValue
}

// Name returns the path of a node, a v3 key, or "" for a lease.
func (i *TableItem) Name() string {
	switch {
	case i.Node != nil:
		return i.Node.Path
	case i.Key != nil:
		return i.Key.Key
	}
	return ""
}

// IsKey reports whether the item is a v2 or v3 key, as opposed to a directory or a lease.
func (i *TableItem) IsKey() bool { return i.Key != nil || i.Node != nil && !i.Node.Dir }

// Size returns how many bytes the item counts against the quota.
func (i *TableItem) Size() int64 {
	switch {
	case i.Node != nil:
		return i.Node.Size()
	case i.Key != nil:
		return i.Key.Size()
	}
	return lease.SizeBytes
}

// InTable reports whether the item belongs in a table. A lease can be in any table.
func (i *TableItem) InTable(table string) bool {
	switch {
	case i.Node != nil:
		return tableOfNode(i.Node) == table
	case i.Key != nil:
		owner, _ := tableOfKey(i.Key.Key)
		return owner == table
	}
	return true
}

// Compare orders items as in a snapshot: nodes by path, then leases by ID, and then v3 keys. The result is as in
// [cmp.Compare].
func (i *TableItem) Compare(other *TableItem) int {
	if i.Lease != nil && other.Lease != nil {
		return cmp.Compare(i.Lease.ID, other.Lease.ID)
	}
	return cmp.Or(cmp.Compare(i.rank(), other.rank()), cmp.Compare(i.Name(), other.Name()))
}

func (i *TableItem) rank() int {
	switch {
	case i.Node != nil:
		return 0
	case i.Lease != nil:
		return 1
	}
	return 2
}

// record returns the item's snapshot record.
func (i *TableItem) record() []byte {
	b := make([]byte, 0, i.Size())
	switch {
	case i.Node != nil:
		return tree.AppendNode(append(b, recordNode), i.Node)
	case i.Lease != nil:
		return appendLease(append(b, recordV3, v3Lease), *i.Lease)
	}
	return appendKey(append(b, recordV3, v3Key), i.Key)
}

// Append appends the item's snapshot record, preceded by its length. It adds at most MaxChunkBytes.
func (i *TableItem) Append(b []byte) []byte { return appendRecord(b, i.record()) }

// DecodeTableItems calls visit for each item in b, a concatenation of [TableItem.Append]'s output. It returns an error
// from visit unchanged. Any other error wraps ErrMalformed.
func DecodeTableItems(b []byte, visit func(*TableItem) error) error {
	var authors author.Cache
	return splitRecords(b, func(record []byte) error {
		r := &wire.Reader{Rest: record}
		item := readTableItem(r, &authors)
		if err := r.End(); err != nil {
			return fmt.Errorf("table item: %w", err)
		}
		return visit(item)
	})
}

// readTableItem decodes the output of TableItem.record. It reports errors through r.
func readTableItem(r *wire.Reader, authors *author.Cache) *TableItem {
	switch r.Byte() {
	case recordNode:
		return &TableItem{Node: tree.ReadNode(r)}
	case recordV3:
		switch r.Byte() {
		case v3Lease:
			return &TableItem{Lease: new(readLease(r, authors))}
		case v3Key:
			return &TableItem{Key: readKey(r, authors)}
		}
	}
	r.Fail("unknown kind of record")
	return nil
}
