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

// sector is the size in bytes of an atomic disk write.
const sector = 512

// damageMode is what happens to the unsynced bytes of a file.
type damageMode string

// Damage modes. Synced bytes are preserved in every mode.
const (
	lost      damageMode = "lost"      // all unsynced bytes are lost
	kept      damageMode = "kept"      // all unsynced bytes are kept
	cut       damageMode = "cut"       // the file is truncated at a random offset
	zeros     damageMode = "zeros"     // the length is kept, but unsynced sectors are zeroed
	scattered damageMode = "scattered" // the length is kept, but only random sectors are persisted
	garbage   damageMode = "garbage"   // like scattered, but lost sectors contain random bytes
)

var damageModes = []damageMode{lost, kept, cut, zeros, scattered, garbage}

// crashedDisk holds the files of a killed daemon and the record of which data was synced.
type crashedDisk struct {
	root   string
	record *faults.Record
	rng    *rand.Rand
	paths  map[uint64]string // current paths, keyed by inode
	// damageMode applies to all files; if empty, a random mode is chosen for each file. entries is the probability that
	// an unsynced directory change is lost.
	damageMode damageMode
	entries    float64
}

// newCrashedDisk reads a directory and the record of its syncs.
func newCrashedDisk(root, record string, rng *rand.Rand) (*crashedDisk, error) {
	r := &crashedDisk{root: root, rng: rng, paths: map[uint64]string{}}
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
	// Half of the power cuts use the same mode for all files. This tests dependencies between files, such as the
	// watermark file and the log.
	if rng.IntN(2) == 0 {
		r.damageMode = damageModes[rng.IntN(len(damageModes))]
	}
	r.entries = []float64{0, 0.5, 1}[rng.IntN(3)]
	return r, nil
}

// build re-creates the directory as it would be after the power cut. The directory itself always survives, because it
// was synced before the daemon started.
func (r *crashedDisk) build(to string) error {
	info, err := os.Stat(r.root)
	if err != nil {
		return err
	}
	return r.buildInode(faults.Inode(info), to)
}

// buildInode re-creates a file or directory as it would be after the power cut.
func (r *crashedDisk) buildInode(inode uint64, to string) error {
	path, exists := r.paths[inode]
	old, isDir := r.record.Directories[inode]
	if exists && !isDir {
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
	if exists {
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

// survivors returns the directory entries that survive. Each unsynced change is randomly lost or kept.
func (r *crashedDisk) survivors(old, now map[string]uint64) map[string]uint64 {
	all := maps.Clone(now)
	maps.Copy(all, old)
	left := map[string]uint64{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		before, child := old[name], now[name]
		if before != child && r.rng.Float64() < r.entries {
			child = before
		}
		if child != 0 {
			left[name] = child
		}
	}
	return left
}

// buildFile writes the surviving content of an inode to the path to.
func (r *crashedDisk) buildFile(inode uint64, to string) error {
	old := r.record.Files[inode]
	now := old
	if path, exists := r.paths[inode]; exists {
		var err error
		if now, err = os.ReadFile(path); err != nil {
			return err
		}
	}
	return os.WriteFile(to, r.damagedContent(old, now), 0o600)
}

// damagedContent returns a file's content after the power cut, given its last synced content (old) and its current
// content (now).
func (r *crashedDisk) damagedContent(old, now []byte) []byte {
	if string(old) == string(now) {
		return old
	}
	s := r.damageMode
	if s == "" {
		s = damageModes[r.rng.IntN(len(damageModes))]
	}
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
