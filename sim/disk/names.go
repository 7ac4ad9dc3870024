package disk

import (
	"slices"
	"strings"
)

// MaxUnsyncedOps is the maximum number of unsynced directory operations. Beyond this limit, the oldest becomes durable,
// which models background writeback.
const MaxUnsyncedOps = 512

// entry is a directory entry.
type entry struct {
	name string
	node *inode
}

// dir holds the entries of a directory, sorted by name.
type dir struct {
	entries []entry // volatile state
	synced  []entry // durable state
}

func find(entries []entry, name string) (int, bool) {
	return slices.BinarySearchFunc(entries, name, func(e entry, name string) int { return strings.Compare(e.name, name) })
}

func lookup(entries []entry, name string) *inode {
	if i, ok := find(entries, name); ok {
		return entries[i].node
	}
	return nil
}

func (d *dir) get(name string) *inode { return lookup(d.entries, name) }

// set binds name to node, or removes name if node is nil.
func set(entries []entry, name string, node *inode) []entry {
	i, ok := find(entries, name)
	switch {
	case node == nil && ok:
		return slices.Delete(entries, i, i+1)
	case node != nil && ok:
		entries[i].node = node
	case node != nil:
		return slices.Insert(entries, i, entry{name: name, node: node})
	}
	return entries
}

// change is the effect of an operation on one directory entry. A nil node removes the entry.
type change struct {
	dir  *inode
	name string
	node *inode
}

// nameOp is an unsynced directory operation.
type nameOp struct {
	changes []change
	// within lists the ancestors of the target of a cross-directory rename. They must also persist, or a previously
	// durable file would be lost.
	within []*inode
	// removed is the directory that the operation removes, if any. Earlier renames out of it must persist first.
	removed *inode
	// needs lists the earlier operations that must persist for this operation to persist.
	needs []*nameOp
	kept  bool
}

func (o *nameOp) touches(dir *inode) bool {
	return slices.ContainsFunc(o.changes, func(c change) bool { return c.dir == dir })
}

// follows reports whether o depends on an earlier operation: they modify the same entry, or o needs a directory that
// earlier created or emptied. Successive operations on one file always share an entry.
func (o *nameOp) follows(earlier *nameOp) bool {
	for _, e := range earlier.changes {
		if e.dir == o.removed || slices.Contains(o.within, e.node) {
			return true
		}
		if slices.ContainsFunc(o.changes, func(c change) bool { return c.dir == e.dir && c.name == e.name }) {
			return true
		}
	}
	return false
}

// do applies an operation to the volatile state.
func (d *Disk) do(o *nameOp) {
	for i, earlier := range d.unsynced {
		if o.follows(earlier) || d.Ext4 && i == len(d.unsynced)-1 {
			o.needs = append(o.needs, earlier)
		}
	}
	for _, c := range o.changes {
		c.dir.dir.entries = set(c.dir.dir.entries, c.name, c.node)
		c.dir.mtime = d.hooks.Now()
	}
	d.unsynced = append(d.unsynced, o)
	if len(d.unsynced) > MaxUnsyncedOps {
		d.unsynced[0].kept = true
		d.settle()
	}
}

// keep marks the selected operations and their dependencies to be made durable.
func (d *Disk) keep(which func(*nameOp) bool) {
	for _, o := range slices.Backward(d.unsynced) {
		if o.kept = which(o) || o.kept; !o.kept {
			continue
		}
		for _, n := range o.needs {
			n.kept = true
		}
	}
}

// settle makes the marked operations durable, oldest first.
func (d *Disk) settle() {
	rest := d.unsynced[:0]
	for _, o := range d.unsynced {
		if !o.kept {
			rest = append(rest, o)
			continue
		}
		for _, c := range o.changes {
			c.dir.dir.synced = set(c.dir.dir.synced, c.name, c.node)
		}
		o.needs = nil // otherwise a chain of needs would keep all earlier operations in memory
	}
	clear(d.unsynced[len(rest):])
	d.unsynced = rest
}

// syncDir makes a directory's entries durable. If failing is not nil, only a random subset is synced.
func (d *Disk) syncDir(n *inode, failing *randomSource) {
	d.keep(func(o *nameOp) bool { return o.touches(n) && (failing == nil || failing.coin()) })
	d.settle()
}

// unsyncedNames returns the number of directory entries modified by unsynced operations.
func (d *Disk) unsyncedNames() int {
	type place struct {
		dir  *inode
		name string
	}
	seen := map[place]struct{}{} // never iterated
	for _, o := range d.unsynced {
		for _, c := range o.changes {
			seen[place{dir: c.dir, name: c.name}] = struct{}{}
		}
	}
	return len(seen)
}
