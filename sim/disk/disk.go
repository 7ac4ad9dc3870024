package disk

import (
	"bytes"
	"io/fs"
	"slices"
	"strings"

	"github.com/tetratelabs/wazero/experimental/sys"
)

// NoSpace is the error returned when the disk is full. wazero cannot represent ENOSPC, so ERANGE, which file operations
// do not otherwise use, stands in for it.
const NoSpace = sys.ERANGE

// Limits of one disk.
const (
	// MaxBytes is the default and maximum capacity of a disk. Writes beyond the capacity fail with NoSpace.
	MaxBytes = 1 << 30
	// MaxNameBytes is the maximum length of a path element.
	MaxNameBytes = 255
)

// Disk is the file system of one simulated machine. Create it with [New]. It is not safe for concurrent use.
type Disk struct {
	// Ext4 limits what a power cut can lose, as described in the package documentation.
	Ext4 bool

	root     *inode
	lastIno  uint64
	used     int64 // total size of all linked files
	capacity int64 // in bytes
	hooks    Hooks
	unsynced []*nameOp    // directory operations that a power cut may undo, oldest first
	writing  pendingWrite // the write in progress
	// life is a generation number, incremented by each mount, power cut and wipe. Files opened in an earlier generation
	// are invalid.
	life uint64
}

// New returns an empty disk.
func New() *Disk {
	d := &Disk{hooks: quiet{}, capacity: MaxBytes}
	d.root = d.newInode(fs.ModeDir | 0o755)
	d.root.nlink = 1
	return d
}

// Mount returns the disk as a file system for one process, reporting each operation to hooks. Files left open by an
// earlier process return EIO.
func (d *Disk) Mount(hooks Hooks) sys.FS {
	d.hooks = hooks
	d.life++
	return &mount{d: d, hooks: hooks, life: d.life}
}

// Copy returns a new disk with the current contents of d, fully synced.
func (d *Disk) Copy() *Disk {
	c := New()
	c.root = c.copied(d.root)
	c.used = d.used
	c.Ext4 = d.Ext4
	return c
}

func (d *Disk) copied(n *inode) *inode {
	c := d.newInode(n.mode)
	c.nlink = 1
	c.target = n.target
	for _, e := range n.dir.entries {
		c.dir.entries = append(c.dir.entries, entry{name: e.name, node: d.copied(e.node)})
	}
	c.dir.synced = slices.Clone(c.dir.entries)
	c.file.restart(slices.Clone(n.file.data))
	return c
}

// SetCapacity sets the size of the disk, up to MaxBytes. A write that exceeds it is cut short and then fails with
// NoSpace. Existing data is kept even if it exceeds the new capacity.
func (d *Disk) SetCapacity(bytes int64) { d.capacity = min(bytes, MaxBytes) }

// Capacity returns the size of the disk in bytes.
func (d *Disk) Capacity() int64 { return d.capacity }

// Used returns the total size in bytes of all linked files.
func (d *Disk) Used() int64 { return d.used }

// Unsynced returns the number of sectors and directory entries that a power cut could lose.
func (d *Disk) Unsynced() (sectors, names int) {
	d.root.files("", volatile, func(_ string, n *inode) { sectors += n.file.unsynced() })
	return sectors, d.unsyncedNames()
}

func (d *Disk) newInode(mode fs.FileMode) *inode {
	d.lastIno++
	now := d.hooks.Now()
	return &inode{ino: d.lastIno, mode: mode, mtime: now, atime: now}
}

// maxLinks is the maximum number of symbolic links in one path, as in Linux.
const maxLinks = 40

// resolve returns the elements of path after replacing up to maxLinks symbolic links with their targets.
func (d *Disk) resolve(path string) []string {
	names := split(path)
	n := d.root
	links := 0
	for i := 0; i < len(names) && n != nil && links < maxLinks; i++ {
		n = n.dir.get(names[i])
		if n != nil && n.target != "" {
			base := names[:i]
			if strings.HasPrefix(n.target, "/") {
				base = nil
			}
			names = slices.Concat(base, split(n.target), names[i+1:])
			i = -1
			n = d.root
			links++
		}
	}
	return names
}

// entry is like walk, but does not follow a symbolic link in the final path element.
func (d *Disk) entry(path string) (*inode, sys.Errno) {
	if dir, name, errno := d.parent(path); errno == 0 && dir.dir.get(name) != nil {
		return dir.dir.get(name), 0
	}
	return d.walk(path)
}

// walk returns the inode for a clean relative path. "." and "" refer to the root.
func (d *Disk) walk(path string) (*inode, sys.Errno) {
	n := d.root
	for _, name := range d.resolve(path) {
		if !n.isDir() {
			return nil, sys.ENOTDIR
		}
		n = n.dir.get(name)
		if n == nil {
			return nil, sys.ENOENT
		}
		if n.target != "" {
			return nil, sys.ELOOP
		}
	}
	return n, 0
}

// parent returns the parent directory of path and the final path element.
func (d *Disk) parent(path string) (*inode, string, sys.Errno) {
	names := split(path)
	if len(names) == 0 {
		return nil, "", sys.EINVAL
	}
	name := names[len(names)-1]
	if len(name) > MaxNameBytes {
		return nil, "", sys.ENAMETOOLONG
	}
	n, errno := d.walk(strings.Join(names[:len(names)-1], "/"))
	if errno != 0 {
		return nil, "", errno
	}
	if !n.isDir() {
		return nil, "", sys.ENOTDIR
	}
	return n, name, 0
}

// above returns the ancestor directories of path, excluding the root.
func (d *Disk) above(path string) []*inode {
	names := split(path)
	var out []*inode
	n := d.root
	for _, name := range d.resolve(strings.Join(names[:len(names)-1], "/")) {
		n = n.dir.get(name)
		out = append(out, n)
	}
	return out
}

func split(path string) []string {
	path = strings.Trim(path, "/")
	if path == "" || path == "." {
		return nil
	}
	return strings.Split(path, "/")
}

// link adds an entry for a new inode to a directory.
func (d *Disk) link(dir *inode, name string, n *inode) {
	n.nlink = 1
	d.do(&nameOp{changes: []change{{dir: dir, name: name, node: n}}})
}

// unlink removes an entry from a directory.
func (d *Disk) unlink(dir *inode, name string) {
	n := dir.dir.get(name)
	o := &nameOp{changes: []change{{dir: dir, name: name, node: nil}}}
	d.free(o, n)
	d.do(o)
}

// free releases the space of an unlinked inode.
func (d *Disk) free(o *nameOp, n *inode) {
	n.nlink = 0
	d.used -= int64(len(n.file.data))
	if n.isDir() {
		o.removed = n
	}
}

// resized updates the space accounting after n has been resized. size is its previous length.
func (d *Disk) resized(n *inode, size int) {
	if n.nlink > 0 { // unlinked files do not count
		d.used += int64(len(n.file.data) - size)
	}
}

// pendingWrite is a write in progress. node is nil if there is none.
type pendingWrite struct {
	node *inode
	p    []byte
	off  int
}

// Tears reports whether the current operation is a write that a power cut could visibly tear, that is, a nonzero write
// that spans sectors. Call it from Hooks.Before.
func (d *Disk) Tears() bool {
	w := d.writing
	return len(w.p) > 0 && w.off/SectorBytes != (w.off+len(w.p)-1)/SectorBytes && len(bytes.TrimRight(w.p, "\x00")) > 0
}

// tear applies a random prefix of a write's sectors to the volatile state, or a random subset if scattered is set. It
// returns the number of bytes written and whether the write was partial.
func (d *Disk) tear(w pendingWrite, by *randomSource, scattered bool) (n int, torn bool) {
	if w.node == nil || len(w.p) == 0 {
		return 0, false
	}
	first := w.off / SectorBytes
	last := (w.off + len(w.p) - 1) / SectorBytes
	prefix := by.below(last - first + 2) // in sectors
	scattered = scattered && by.coin()
	before := len(w.node.file.data)
	for s := first; s <= last; s++ {
		if scattered && !by.coin() || !scattered && s-first >= prefix {
			continue
		}
		from := max(s*SectorBytes, w.off)
		to := min((s+1)*SectorBytes, w.off+len(w.p))
		w.node.file.writeAt(w.p[from-w.off:to-w.off], from)
		n += to - from
	}
	d.resized(w.node, before)
	return n, n > 0 && n < len(w.p)
}

// entrySet selects either the volatile or the durable entries of a directory.
type entrySet func(*dir) []entry

func volatile(d *dir) []entry { return d.entries }

// files calls each for every file below n in lexical order. The function in selects the volatile or durable directory
// entries.
func (n *inode) files(path string, in entrySet, each func(path string, n *inode)) {
	if !n.isDir() {
		each(path, n)
		return
	}
	for _, e := range in(&n.dir) {
		e.node.files(strings.TrimPrefix(path+"/"+e.name, "/"), in, each)
	}
}

// Files returns the sorted paths of all files at or below a path, including unsynced files. The result is empty if the
// path does not exist.
func (d *Disk) Files(under string) []string {
	var out []string
	if n, errno := d.walk(under); errno == 0 {
		n.files(strings.Join(split(under), "/"), volatile, func(path string, _ *inode) { out = append(out, path) })
	}
	slices.Sort(out)
	return out
}

// ReadFile returns a copy of a file's current contents. It returns false if path is not a regular file.
func (d *Disk) ReadFile(path string) ([]byte, bool) {
	n, errno := d.walk(path)
	if errno != 0 || n.isDir() {
		return nil, false
	}
	return append([]byte{}, n.file.data...), true
}

// SyncedPrefix returns the longest prefix of a file's current contents that is also in its synced contents. It returns nil if
// the path itself is not synced. The result is valid until the disk changes, and must not be modified.
func (d *Disk) SyncedPrefix(path string) []byte {
	n := d.root
	for _, name := range d.resolve(path) {
		next := n.dir.get(name)
		if next == nil || next != lookup(n.dir.synced, name) {
			return nil
		}
		n = next
	}
	f := &n.file
	end := min(f.durableSize, f.lowest)
	for s, old := range f.before { // iteration order does not matter
		for i, b := range sector(f.data[:end], s) {
			if i >= len(old) || b != old[i] {
				end = s*SectorBytes + i
				break
			}
		}
	}
	return f.data[:end]
}
