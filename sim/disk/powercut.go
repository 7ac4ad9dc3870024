package disk

import (
	"bytes"
	"slices"
)

// Mode determines which unsynced changes survive a power cut.
type Mode string

// Power cut modes. Each power cut picks one at random.
const (
	KeptNothing Mode = "kept nothing" // no unsynced change persists
	KeptAll     Mode = "kept all"
	KeptZeros   Mode = "kept zeros" // directory entries and lengths persist, but data does not
	KeptSome    Mode = "kept some"  // a random subset of entries, lengths and sectors persists
	KeptStart   Mode = "kept start" // like KeptSome, but a prefix of each file's changed sectors persists
)

// Loss summarizes the data lost in a power cut.
type Loss struct {
	Mode    Mode
	Sectors int   // sectors that were reverted or lost
	Zeroed  int   // sectors that now contain only zeros
	Names   int   // reverted directory entries: one per create or remove, two per rename
	Bytes   int64 // bytes that are lost or changed
	Torn    bool  // a write in progress was partially applied
}

// PowerCut simulates a power failure. A random part of the unsynced data persists, as described in the package
// documentation, and open files become invalid. If it is called from Hooks.Before during a write, a random subset of
// that write's sectors is applied first.
//
// The process must not run afterward. Kill it after calling PowerCut, not before.
func (d *Disk) PowerCut(chance Chance) Loss {
	by := &randomSource{chance: chance}
	loss := Loss{Mode: []Mode{
		KeptNothing, KeptAll, KeptZeros, KeptSome, KeptSome, KeptStart, KeptStart, KeptStart,
	}[by.below(8)]}
	// Survival probabilities in quarters, for the partial modes.
	names := by.below(5)
	sectors := by.below(5)
	_, loss.Torn = d.tear(d.writing, by, true)
	d.writing = pendingWrite{}

	var had []survivor
	d.root.files("", volatile, func(_ string, n *inode) {
		had = append(had, survivor{n: n, was: n.file.data, clean: n.file.clean()})
		n.nlink = 0 // restored below if the entry survives
	})
	d.keep(func(*nameOp) bool {
		switch loss.Mode {
		case KeptNothing:
			return false
		case KeptSome, KeptStart:
			return by.quarters(names)
		}
		return true
	})
	d.settle()
	loss.Names = d.unsyncedNames()
	d.unsynced = nil

	d.used = 0
	d.root.restart(func(n *inode) {
		n.nlink = 1
		if !n.file.clean() {
			data := n.file.surviving(loss.Mode, sectors, by)
			if d.Ext4 {
				data = n.file.withoutHoles(data)
			}
			n.file.restart(data)
		}
		d.used += int64(len(n.file.data))
	})
	for _, s := range had {
		switch {
		case s.n.nlink == 0:
			loss.add(s.was, nil)
		case !s.clean:
			loss.add(s.was, s.n.file.data)
		}
	}
	d.life++
	return loss
}

// survivor records a file and its contents at the time of a power cut.
type survivor struct {
	n     *inode
	was   []byte
	clean bool
}

// restart reverts a directory tree to its durable entries and calls each for every file.
func (n *inode) restart(each func(*inode)) {
	if !n.isDir() {
		each(n)
		return
	}
	n.nlink = 1
	n.dir.entries = slices.Clone(n.dir.synced)
	for _, e := range n.dir.entries {
		e.node.restart(each)
	}
}

func (f *file) restart(b []byte) {
	*f = file{data: b, durableSize: len(b), lowest: len(b)}
}

// surviving returns the contents of the file after a power cut. In mode KeptSome, each changed sector persists with
// probability quarters/4.
func (f *file) surviving(mode Mode, quarters int, by *randomSource) []byte {
	base := f.durable()
	switch {
	case mode == KeptNothing:
		return base
	case mode == KeptAll:
		return slices.Clone(f.data)
	case f.lowest < len(base) && (mode == KeptZeros || by.coin()):
		base = base[:f.lowest] // the truncation persists
	}
	if mode == KeptStart {
		return f.firstSectors(base, by)
	}
	out := make([]byte, f.survivingSize(len(base), by))
	copy(out, base)
	if mode == KeptZeros {
		return out
	}
	for s := 0; s*SectorBytes < len(out); s++ {
		_, changed := f.before[s]
		if (changed || (s+1)*SectorBytes > len(base)) && by.quarters(quarters) {
			copy(sector(out, s), sector(f.data, s))
		}
	}
	return out
}

// withoutHoles adjusts the surviving contents of the file to ext4, which commits a new length only after the data.
func (f *file) withoutHoles(surviving []byte) []byte {
	if f.lowest < f.durableSize && bytes.Equal(surviving, f.durable()) { // a truncation is lost, with all that followed it
		return surviving
	}
	surviving = surviving[:min(len(surviving), len(f.data))]
	copy(surviving[f.lowest:], f.data[f.lowest:])
	return surviving
}

// firstSectors returns the file's contents with a random prefix of its changed sectors applied, as after a torn append.
// A file that has grown either ends after that prefix or has its latest length.
func (f *file) firstSectors(base []byte, by *randomSource) []byte {
	out := make([]byte, max(len(base), len(f.data)))
	copy(out, base)
	var changed []int
	for s := 0; s*SectorBytes < len(out); s++ {
		if _, c := f.before[s]; c || (s+1)*SectorBytes > len(base) {
			changed = append(changed, s)
		}
	}
	kept := by.below(len(changed) + 1)
	for _, s := range changed[:kept] {
		copy(sector(out, s), sector(f.data, s))
	}
	if kept < len(changed) && by.coin() {
		out = out[:max(len(base), changed[kept]*SectorBytes)]
	}
	return out
}

// survivingSize picks the file's length after a power cut: the old length was, the current length, or a sector boundary
// in between.
func (f *file) survivingSize(was int, by *randomSource) int {
	is := len(f.data)
	if is <= was {
		return was
	}
	first := was/SectorBytes + 1
	last := (is - 1) / SectorBytes
	switch by.below(3) {
	case 0:
		return was
	case 1:
		if first <= last {
			return SectorBytes * (first + by.below(last-first+1))
		}
	}
	return is
}

// add records the difference between a file's contents before and after the power cut.
func (l *Loss) add(was, is []byte) {
	for s := 0; s*SectorBytes < len(was); s++ {
		before := sector(was, s)
		now := sector(is, s)
		other := int64(len(before) - min(len(now), len(before)))
		zeros := len(now) > 0
		for i := range min(len(now), len(before)) {
			if now[i] != before[i] {
				other++
			}
			zeros = zeros && now[i] == 0
		}
		switch {
		case other == 0:
		case zeros:
			l.Zeroed++
		default:
			l.Sectors++
		}
		l.Bytes += other
	}
}
