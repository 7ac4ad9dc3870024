//go:build linux

package campaign

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"holdfast/wal/faults"
)

// sector is the unit that a disk writes completely or not at all.
const sector = 512

// damageMode is what happens to the unsynced bytes of a file.
type damageMode string

// The modes. In all of them a sector with synced bytes keeps those.
const (
	lost      damageMode = "lost"      // all are lost
	kept      damageMode = "kept"      // all are kept
	cut       damageMode = "cut"       // those from a random byte on are lost
	zeros     damageMode = "zeros"     // the length is kept, their sectors are zeros
	scattered damageMode = "scattered" // the length is kept, and any of their sectors
	garbage   damageMode = "garbage"   // the same, but with random bytes in place of the lost sectors
)

var damageModes = []damageMode{lost, kept, cut, zeros, scattered, garbage}

// crashedDisk has the files of a killed daemon, and what of them was durable.
type crashedDisk struct {
	root   string
	record *faults.Record
	rng    *rand.Rand
	paths  map[uint64]string // of everything in the directory now
	// counts records by name what happened to files and directory entries.
	counts map[string]int
	// damageMode is the mode of all files, or drawn for each if empty. entries is the probability that
	// an unsynced change of a directory is lost.
	damageMode damageMode
	entries    float64
}

// newCrashedDisk reads a directory and the record of its syncs.
func newCrashedDisk(root, record string, rng *rand.Rand) (*crashedDisk, error) {
	r := &crashedDisk{root: root, rng: rng, paths: map[uint64]string{}, counts: map[string]int{}}
	var err error
	if r.record, err = faults.ReadRecord(record); err != nil {
		return nil, err
	}
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			r.paths[faults.Inode(info)] = path
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("inspect %s: %w", root, err)
	}
	// Half of the power cuts treat all files alike. This tests what one file says about another,
	// such as the hint about the log.
	if rng.IntN(2) == 0 {
		r.damageMode = damageModes[rng.IntN(len(damageModes))]
	}
	r.entries = []float64{0, 0.5, 1}[rng.IntN(3)]
	return r, nil
}

// build creates the directory as the power cut left it. The directory itself exists, because it had
// been synced before the daemon got it.
func (r *crashedDisk) build(to string) error {
	info, err := os.Stat(r.root)
	if err != nil {
		return err
	}
	return r.buildInode(faults.Inode(info), to)
}

// buildInode creates what the power cut left of an inode.
func (r *crashedDisk) buildInode(inode uint64, to string) error {
	path, there := r.paths[inode]
	old, isDir := r.record.Directories[inode]
	if there && !isDir {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		isDir = info.IsDir()
	}
	if !isDir {
		return r.buildFile(inode, to)
	}
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	now := map[string]uint64{}
	if there {
		var err error
		if now, err = entriesOf(path); err != nil {
			return err
		}
	}
	left := r.survivors(old, now)
	for _, name := range slices.Sorted(maps.Keys(left)) {
		if err := r.buildInode(left[name], filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return nil
}

func entriesOf(dir string) (map[string]uint64, error) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	entries := map[string]uint64{}
	for _, e := range list {
		info, err := e.Info()
		if err != nil {
			return nil, err
		}
		entries[e.Name()] = faults.Inode(info)
	}
	return entries, nil
}

// survivors draws the entries of a directory. Each unsynced change is lost or kept.
func (r *crashedDisk) survivors(old, now map[string]uint64) map[string]uint64 {
	all := maps.Clone(now)
	maps.Copy(all, old)
	left := map[string]uint64{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		before, child := old[name], now[name]
		if before != child {
			what := "entry kept"
			if r.rng.Float64() < r.entries {
				what = lossOf(before, child)
				child = before
			}
			r.counts[what]++
		}
		if child != 0 {
			left[name] = child
		}
	}
	return left
}

// lossOf describes the loss of a change of a directory entry from before to now.
func lossOf(before, now uint64) string {
	switch {
	case before == 0:
		return "entry lost"
	case now == 0:
		return "removed entry reappeared"
	}
	return "replaced entry reappeared"
}

// buildFile creates what is left of a file, whatever its name is.
func (r *crashedDisk) buildFile(inode uint64, to string) error {
	old := r.record.Files[inode]
	now := old
	if path, there := r.paths[inode]; there {
		var err error
		if now, err = os.ReadFile(path); err != nil {
			return err
		}
	}
	return os.WriteFile(to, r.damagedContent(old, now), 0o600)
}

// damagedContent draws the content of a file that was old at the last sync and is now.
func (r *crashedDisk) damagedContent(old, now []byte) []byte {
	if string(old) == string(now) {
		return old
	}
	s := r.damageMode
	if s == "" {
		s = damageModes[r.rng.IntN(len(damageModes))]
	}
	r.counts[string(s)]++
	length := len(now)
	switch {
	case s == lost:
		return old
	case s == kept:
		return now
	case s == cut:
		low := min(len(old), len(now))
		length = low + r.rng.IntN(max(len(old), len(now))-low+1)
	}
	b := make([]byte, length)
	if s == garbage {
		for i := range b {
			b[i] = byte(r.rng.Uint32())
		}
	}
	copy(b, old)
	for at := 0; at < min(length, len(now)); at += sector {
		end := min(at+sector, length, len(now))
		overwritten := at < len(old) && string(b[at:min(end, len(old))]) != string(now[at:min(end, len(old))])
		persisted := s == cut && !overwritten || s != zeros && r.rng.IntN(2) == 0
		if persisted {
			copy(b[at:end], now[at:end])
		}
	}
	return b
}
