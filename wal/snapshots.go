package wal

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/wal/durable"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

var _ raft.SnapshotStore = (*Snapshots)(nil)

// Snapshots is a raft.SnapshotStore. A snapshot becomes visible only once it is completely durable.
type Snapshots struct {
	dir         string
	keep        int // number of intact snapshots to keep
	changes     atomic.Uint64
	lastWritten atomic.Uint64            // see LastWritten
	readers     atomic.Int64             // the results of Open that have not been closed
	observeSync func(took time.Duration) // may be nil

	mu       sync.Mutex
	counter  uint64 // highest snapID.counter in use
	logf     func(format string, args ...any)
	reported map[string]bool // damaged snapshots that have already been logged
	metas    metaCache
}

// OpenSnapshots opens the store in dir, creating the directory if necessary, and removes incomplete snapshots. keep is
// the number of intact snapshots to retain, at least 1; older ones are removed whenever a snapshot completes.
func OpenSnapshots(dir string, keep int) (*Snapshots, error) {
	if keep < 1 {
		return nil, fmt.Errorf("open snapshots: retain count is %d, must be at least 1", keep)
	}
	if err := durable.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}

	s := &Snapshots{
		dir:      dir,
		keep:     keep,
		logf:     func(string, ...any) {},
		reported: map[string]bool{},
		metas:    metaCache{byID: map[snapID]cachedMeta{}},
	}

	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}
	for _, f := range files {
		if isIncompleteSnapshot(f.Name()) {
			if err := durable.RemoveAll(filepath.Join(dir, f.Name())); err != nil {
				return nil, fmt.Errorf("open snapshots: remove temporary files: %w", err)
			}
		}
		// New snapshots must not reuse the ID of an existing one, even if that is quarantined.
		if id, isSnapshot := parseSnapID(strings.TrimSuffix(f.Name(), damagedSuffix)); isSnapshot {
			s.counter = max(s.counter, id.counter)
		}
	}

	// A process may have been killed after it renamed a snapshot and before it synced the
	// directory. Raft will rely on the snapshots in List, so they must be durable.
	if err := durable.SyncDir(dir); err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}
	return s, nil
}

// isIncompleteSnapshot reports whether name is that of a snapshot whose creation or removal has not finished.
func isIncompleteSnapshot(name string) bool {
	id, isTemporary := strings.CutSuffix(name, durable.TempSuffix)
	if !isTemporary {
		return false
	}
	_, isSnapshot := parseSnapID(id)
	return isSnapshot
}

// LogTo sets the logger for corrupt snapshots, each of which is reported once, and for the actions of Reconcile. It
// must be called before any other method.
func (s *Snapshots) LogTo(logf func(format string, args ...any)) { s.logf = logf }

// ObserveSyncs sets a function that is called with the time that it took to sync the state of each new snapshot. It must
// be called before Create.
func (s *Snapshots) ObserveSyncs(observe func(took time.Duration)) { s.observeSync = observe }

// foundSnapshot is a snapshot in the directory.
type foundSnapshot struct {
	id         snapID
	meta       snapMeta
	corruption error // a *CorruptionError, or nil
}

// scanSnapshots returns all snapshots, newest first. It does not read their state. A missing directory is treated as
// empty.
func scanSnapshots(dir string) ([]foundSnapshot, error) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	return (*metaCache)(nil).findSnapshots(dir, files)
}

// scan is like scanSnapshots, but uses the cache and also returns the directory entries. The caller holds s.mu.
func (s *Snapshots) scan() ([]foundSnapshot, []os.DirEntry, error) {
	files, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("list snapshots: %w", err)
	}
	found, err := s.metas.findSnapshots(s.dir, files)
	if err == nil {
		s.metas.keepOnly(found)
	}
	return found, files, err
}

// List returns the snapshots whose metadata is intact, newest first. It logs and omits the others.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found, _, err := s.scan()
	if err != nil {
		return nil, err
	}
	metas := []*raft.SnapshotMeta{}
	for i := range found {
		snapshot := &found[i]
		if snapshot.corruption != nil {
			s.logDamageOnce(snapshot)
			continue
		}
		metas = append(metas, &snapshot.meta.SnapshotMeta)
	}
	return metas, nil
}

// logDamageOnce logs that a snapshot is damaged, unless that has been logged before. The caller holds s.mu.
func (s *Snapshots) logDamageOnce(snapshot *foundSnapshot) {
	id := snapshot.id.String()
	if !s.reported[id] {
		s.reported[id] = true
		s.logf("ignoring damaged snapshot %s: %v", id, snapshot.corruption)
	}
}

// Changes returns the number of snapshots that were completed or quarantined since the store was opened. A caller can
// cache the result of List for as long as this number is unchanged.
func (s *Snapshots) Changes() uint64 { return s.changes.Load() }

// LastWritten returns the index of the snapshot that was completed last since the store was opened, or 0. Unlike List, it
// includes a snapshot that has been damaged since.
func (s *Snapshots) LastWritten() uint64 { return s.lastWritten.Load() }

// DiskBytes returns the size of each snapshot's state, including snapshots that are being written or removed. It omits
// any that cannot be examined.
func (s *Snapshots) DiskBytes() (sizes []uint64) {
	files, _ := os.ReadDir(s.dir)
	for _, f := range files {
		if info, err := os.Stat(filepath.Join(s.dir, f.Name(), snapStateFile)); err == nil {
			sizes = append(sizes, uint64(info.Size()))
		}
	}
	return sizes
}

// Open returns a snapshot's metadata and a reader of its state. The reader withholds the last bytes until it has
// verified the checksum, and returns a *CorruptionError on a mismatch.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.readers.Add(1)
	release := sync.OnceFunc(func() { s.readers.Add(-1) })
	meta, state, err := openSnapshot(s.dir, id)
	if err != nil {
		release()
		return nil, nil, err
	}
	return meta, countedReader{ReadCloser: state, release: release}, nil
}

// countedReader is a reader that counts toward Snapshots.readers until it is closed.
type countedReader struct {
	io.ReadCloser
	release func()
}

func (r countedReader) Close() error {
	r.release()
	return r.ReadCloser.Close()
}

// openSnapshot returns the metadata of the named snapshot in dir, and a reader of its state that verifies the checksum.
func openSnapshot(dir, name string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	id, ok := parseSnapID(name)
	if !ok {
		return nil, nil, fmt.Errorf("open snapshot %.64q: no such snapshot", name)
	}
	meta, err := readSnapMeta(filepath.Join(dir, name), id)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	f, err := os.Open(filepath.Join(dir, name, snapStateFile))
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	state := &stateReader{f: f, left: meta.Size, sum: xxhash.New(), want: meta.StateXXH64}
	return &meta.SnapshotMeta, state, nil
}

// checkSnapshot reads a whole snapshot and returns an error if it is damaged.
func checkSnapshot(dir string, id snapID) error { return loadSnapshot(dir, id, ignoreState) }

func ignoreState(io.Reader) error { return nil }

// loadSnapshot passes a snapshot's state to load, and verifies all of it. If the snapshot is damaged, the error is a
// *CorruptionError, whatever load has returned.
func loadSnapshot(dir string, id snapID, load func(io.Reader) error) error {
	_, r, err := openSnapshot(dir, id.String())
	if err != nil {
		return err
	}
	defer r.Close()
	loadErr := load(r)

	// The checksum is verified at the end of the state, so read whatever load has left.
	if _, err := io.Copy(io.Discard, r); err != nil {
		return err
	}
	if loadErr != nil {
		return fmt.Errorf("snapshot %s: %w", id, loadErr)
	}
	return nil
}

// stateReader reads a snapshot's state and verifies its checksum.
type stateReader struct {
	f    *os.File
	left int64
	sum  *xxhash.Digest
	want uint64
}

// Read implements [io.Reader]. If the checksum does not match, it returns a *CorruptionError in place of the last
// bytes, so that a caller never receives the whole of a damaged state.
func (r *stateReader) Read(p []byte) (int, error) {
	if r.left == 0 && r.sum.Sum64() == r.want {
		return 0, io.EOF
	}
	if int64(len(p)) > r.left {
		p = p[:r.left]
	}

	n, err := r.f.Read(p)
	_, _ = r.sum.Write(p[:n]) // never fails
	r.left -= int64(n)

	switch {
	case r.left == 0 && r.sum.Sum64() != r.want:
		return 0, &CorruptionError{File: r.f.Name(), Cause: "snapshot state checksum mismatch"}
	case err == io.EOF && r.left > 0:
		return n, &CorruptionError{
			File:  r.f.Name(),
			Cause: fmt.Sprintf("snapshot state is truncated: %d bytes are missing", r.left),
		}
	case err == io.EOF:
		err = nil // the next call returns io.EOF
	}
	return n, err
}

func (r *stateReader) Close() error { return r.f.Close() }

// quarantine renames a corrupt snapshot to ID.damaged, which hides it from List but preserves its files.
func (s *Snapshots) quarantine(id snapID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changes.Add(1)
	path := filepath.Join(s.dir, id.String())
	if err := durable.Rename(path, path+damagedSuffix); err != nil {
		return fmt.Errorf("quarantine damaged snapshot: %w", err)
	}
	return durable.SyncDir(s.dir)
}

// removeOld removes every snapshot, intact or not, that is older than the retained ones. Deleting a large file takes
// long, so it does not hold s.mu meanwhile.
func (s *Snapshots) removeOld() error {
	hidden, err := s.hideOld()
	for _, path := range hidden {
		err = errors.Join(err, s.removeDir(path))
	}
	if err != nil {
		return fmt.Errorf("remove old snapshots: %w", err)
	}
	return nil
}

// removeDir removes the directory of a snapshot that has a temporary name. It frees the state in steps, unless a
// snapshot is open: a follower may still be receiving this one, which a removal alone does not disturb.
func (s *Snapshots) removeDir(path string) error {
	if s.readers.Load() == 0 {
		_ = durable.Shrink(filepath.Join(path, snapStateFile)) // only an optimization; a damaged snapshot may lack the file
	}
	return durable.RemoveAll(path)
}

// hideOld durably gives temporary names to the snapshots that are older than the retained ones, so that an interrupted
// removal does not leave a damaged snapshot. It returns their paths, also after an error.
func (s *Snapshots) hideOld() (hidden []string, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found, files, err := s.scan()
	if err != nil {
		return nil, err
	}

	// found is sorted newest first. Nothing is removed until there are s.keep intact snapshots.
	kept := 0
	var oldestKept snapID
	for _, f := range found {
		if f.corruption == nil && kept < s.keep {
			kept++
			oldestKept = f.id
		}
	}
	if kept < s.keep {
		return nil, nil
	}

	for _, f := range files {
		id, isSnapshot := parseSnapID(strings.TrimSuffix(f.Name(), damagedSuffix))
		if !isSnapshot || !oldestKept.newer(id) {
			continue
		}
		tmp := filepath.Join(s.dir, id.String()+durable.TempSuffix)
		if err := durable.Rename(filepath.Join(s.dir, f.Name()), tmp); err != nil {
			return hidden, err
		}
		if err := durable.SyncDir(s.dir); err != nil {
			return hidden, err
		}
		hidden = append(hidden, tmp)
	}
	return hidden, nil
}

// Create starts a snapshot, which exists once the sink's Close returns nil. Cancel or a crash discards it. The
// transport argument is unused; Raft needs it only for a legacy configuration format.
func (s *Snapshots) Create(
	version raft.SnapshotVersion,
	index, term uint64,
	configuration raft.Configuration,
	configurationIndex uint64,
	_ raft.Transport,
) (raft.SnapshotSink, error) {
	if version != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("create snapshot: unsupported version %d, expected %d", version, raft.SnapshotVersionMax)
	}

	s.mu.Lock()
	s.counter++
	id := snapID{term: term, index: index, counter: s.counter}
	s.mu.Unlock()

	snapshot := &sink{
		store: s,
		sum:   xxhash.New(),
		tmp:   filepath.Join(s.dir, id.String()+durable.TempSuffix),
		meta: snapMeta{SnapshotMeta: raft.SnapshotMeta{
			Version:            version,
			ID:                 id.String(),
			Index:              index,
			Term:               term,
			Configuration:      configuration.Clone(),
			ConfigurationIndex: configurationIndex,
		}},
	}

	if err := durable.Mkdir(snapshot.tmp); err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	f, err := durable.Create(filepath.Join(snapshot.tmp, snapStateFile), os.O_EXCL)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create snapshot: %w", err), durable.RemoveAll(snapshot.tmp))
	}
	snapshot.file = &durable.LargeWriter{File: f}
	snapshot.w = bufio.NewWriterSize(snapshot.file, fileBufferBytes)
	return snapshot, nil
}
