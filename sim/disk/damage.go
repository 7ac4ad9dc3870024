package disk

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// Corruption describes the corruption caused by [Disk.Rot].
type Corruption struct {
	Path   string
	Offset int64 // offset of the first damaged byte
	Bits   int   // number of flipped bits, all within one sector
}

// String describes the flipped bits.
func (c Corruption) String() string {
	return fmt.Sprintf("%d bits of %s, near offset %d", c.Bits, c.Path, c.Offset)
}

// Rot simulates bit rot by flipping one to eight bits in one sector of a file at or below the given path. The location
// is chosen uniformly among synced bytes of files with a fully synced path, excluding trailing zeros. It returns false
// if there are no such bytes.
func (d *Disk) Rot(chance Chance, under string) (Corruption, bool) {
	type candidate struct {
		path string
		f    *file
	}
	var all []candidate
	total := 0
	n, durably := d.durably(under)
	if !durably {
		return Corruption{}, false
	}
	n.files(strings.Join(split(under), "/"), inBoth, func(path string, n *inode) {
		if b := n.file.synced(); b > 0 {
			all = append(all, candidate{path: path, f: &n.file})
			total += b
		}
	})
	if total == 0 {
		return Corruption{}, false
	}
	by := &randomSource{chance: chance}
	at := by.below(total)
	for _, c := range all {
		if b := c.f.synced(); at >= b {
			at -= b
			continue
		}
		offset, bits := c.f.flip(at, by)
		return Corruption{Path: c.path, Offset: int64(offset), Bits: bits}, true
	}
	return Corruption{}, false
}

// durably is like walk, but follows only synced directory entries.
func (d *Disk) durably(path string) (*inode, bool) {
	n := d.root
	for _, name := range split(path) {
		n = lookup(inBoth(&n.dir), name)
		if n == nil {
			return nil, false
		}
	}
	return n, true
}

// inBoth returns the directory entries that are identical in the volatile and durable states.
func inBoth(d *dir) []entry {
	return slices.DeleteFunc(slices.Clone(d.entries), func(e entry) bool { return lookup(d.synced, e.name) != e.node })
}

// synced returns the number of synced bytes, excluding trailing zeros.
func (f *file) synced() int {
	n := f.syncedEnd()
	for s := range f.before { // iteration order does not matter
		n -= len(sector(f.data[:f.syncedEnd()], s))
	}
	return n
}

func (f *file) syncedEnd() int {
	return len(bytes.TrimRight(f.data[:min(len(f.data), f.durableSize)], "\x00"))
}

// flip corrupts the nth synced byte and possibly other bytes in the same sector.
func (f *file) flip(n int, by *randomSource) (first, bits int) {
	s := 0
	for ; ; s++ {
		if _, changed := f.before[s]; changed {
			continue
		}
		b := len(sector(f.data[:f.syncedEnd()], s))
		if n < b {
			break
		}
		n -= b
	}
	b := sector(f.data[:f.syncedEnd()], s)
	flipped := []int{n*8 + by.below(8)}
	if by.coin() {
		for range 1 + by.below(7) {
			if bit := by.below(8 * len(b)); !slices.Contains(flipped, bit) {
				flipped = append(flipped, bit)
			}
		}
	}
	for _, bit := range flipped {
		b[bit/8] ^= 1 << (bit % 8)
	}
	return s*SectorBytes + slices.Min(flipped)/8, len(flipped)
}

// Replace durably replaces the contents of a file, and creates the file if it is missing. Like Wipe, it also syncs all
// pending directory operations and invalidates open files. It returns false if path is a directory or has no parent.
func (d *Disk) Replace(path string, contents []byte) bool {
	above, name, errno := d.parent(path)
	if errno != 0 {
		return false
	}
	n := above.dir.get(name)
	if n == nil {
		n = d.newInode(0o600)
		d.link(above, name, n)
	}
	if !n.mode.IsRegular() {
		return false
	}
	d.keep(func(*nameOp) bool { return true })
	d.settle()
	d.life++
	d.used += int64(len(contents) - len(n.file.data))
	n.file.restart(slices.Clone(contents))
	return true
}

// Wipe durably removes a file or directory tree; "" or "." erases the whole disk. It also syncs all pending directory
// operations and invalidates open files. It returns false if the path does not exist.
func (d *Disk) Wipe(path string) bool {
	n, errno := d.walk(path)
	if errno != 0 {
		return false
	}
	d.keep(func(*nameOp) bool { return true })
	d.settle()
	n.files("", volatile, func(_ string, n *inode) {
		n.nlink = 0
		d.used -= int64(len(n.file.data))
	})
	d.life++
	if n == d.root {
		n.dir = dir{}
		return true
	}
	above, name, _ := d.parent(path) // cannot fail, because path exists
	above.dir.entries = set(above.dir.entries, name, nil)
	above.dir.synced = set(above.dir.synced, name, nil)
	return true
}
