package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"holdfast/wal/durable"
)

var _ raft.StableStore = (*Stable)(nil)

// stableFiles are the names of the two copies of the record.
var stableFiles = [2]string{"stable.0", "stable.1"}

// Raft stores a vote under these two keys.
const (
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
)

// Stable is a raft.StableStore for the term and vote. All keys are stored in one checksummed record.
//
// Every write delays an election, so it costs only one sync. The record is kept in two files. A write overwrites and
// syncs one of them, while the other still holds the previous record durably. It then copies the new record to the
// other file, without a sync, and the next write starts with that file.
//
// Without that copy, corruption of the newest record would look like a torn write. The member would fall back to the
// previous record, and could vote twice in one term. With it, this also takes a power failure that loses the copy.
type Stable struct {
	dir         string
	interrupted bool // see Interrupted

	writeMu  sync.Mutex // held during a write
	unsynced int        // index of the file that the next write overwrites first
	number   uint64     // sequence number of the record, incremented by each write
	// pendingVoteTerm is a LastVoteTerm that is not written yet. Raft sets LastVoteTerm and then LastVoteCand. If each
	// were persisted separately, a crash in between would pair the new term with the previous candidate, and Raft would
	// grant that candidate its vote without comparing logs. So both are written together.
	pendingVoteTerm []byte

	// Changing these fields requires both locks, and reading them requires either. mu is never held during I/O.
	mu      sync.Mutex
	values  map[string][]byte // the durable values
	failure error
}

// OpenStable opens the store in dir, creating the directory and the store if necessary. If neither copy of the record
// is valid, the error is a *CorruptionError.
func OpenStable(dir string) (*Stable, error) {
	s := &Stable{dir: dir}
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("open stable store: %w", err)
	}
	return s, nil
}

// load reads the newest valid record, or starts with an empty one in a new store, and writes it to both files.
func (s *Stable) load() error {
	if err := durable.MkdirAll(s.dir); err != nil {
		return err
	}
	rec, damage, err := readStable(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.interrupted = damage != nil
	s.number = rec.number
	s.values = rec.values
	// The process that wrote this record may have been killed before the sync. Raft will rely on the record, so it is
	// written again. The files are replaced atomically, because it is not known which of them is durable.
	for _, name := range stableFiles {
		if err := durable.ReplaceFile(filepath.Join(s.dir, name), rec.encode()); err != nil {
			return fmt.Errorf("write stable record: %w", err)
		}
	}
	return nil
}

// Interrupted reports whether OpenStable repaired an invalid copy of the record, which an interrupted write leaves
// behind.
func (s *Stable) Interrupted() bool { return s.interrupted }

// Set stores a value durably, except that LastVoteTerm is deferred until LastVoteCand is set. After any error other
// than ErrTooLarge, the value may or may not be durable, and the store is unusable.
func (s *Stable) Set(key, val []byte) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if s.failure != nil {
		return s.failure
	}
	if len(key) > MaxStableKeyBytes || len(val) > MaxStableValueBytes {
		return fmt.Errorf("set %.32q: %w; the limit is %d bytes for a key and %d for a value",
			key, ErrTooLarge, MaxStableKeyBytes, MaxStableValueBytes)
	}
	name := string(key)
	if name == keyLastVoteTerm {
		s.pendingVoteTerm = append([]byte{}, val...)
		return nil
	}
	values := maps.Clone(s.values)
	values[name] = append([]byte{}, val...)
	if name == keyLastVoteCand && s.pendingVoteTerm != nil {
		values[keyLastVoteTerm] = s.pendingVoteTerm
	}
	if len(values) > MaxStableKeys {
		return fmt.Errorf("set %.32q: %w; the limit is %d keys", key, ErrTooLarge, MaxStableKeys)
	}
	if name == keyLastVoteCand {
		s.pendingVoteTerm = nil
	}
	if sameValues(values, s.values) {
		return nil // already durable; Raft sets its term again on every start
	}

	err := s.write(values)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.failure = fmt.Errorf("%w: %w; the write may not have been persisted; restart the process", ErrFailed, err)
		return s.failure
	}
	s.values = values
	return nil
}

// Get returns the durable value of a key, or ErrNotFound. The caller must not modify it. Get does not wait for a write
// that is in progress.
func (s *Stable) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		return nil, s.failure
	}
	val, ok := s.values[string(key)]
	if !ok {
		return nil, ErrNotFound
	}
	return val, nil
}

// SetUint64 stores a number durably, like Set.
func (s *Stable) SetUint64(key []byte, val uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, val))
}

// GetUint64 returns the number stored under key, or 0 and ErrNotFound.
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	val, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(val) != uint64Bytes {
		return 0, fmt.Errorf("get %.32q: value of %d bytes is not a uint64", key, len(val))
	}
	return be64(val), nil
}

// write stores a new record as described on [Stable].
func (s *Stable) write(values map[string][]byte) error {
	rec := stableRecord{number: s.number + 1, values: values}
	data := rec.encode()
	if err := durable.WriteFile(filepath.Join(s.dir, stableFiles[s.unsynced]), data); err != nil {
		return fmt.Errorf("write stable record: %w", err)
	}
	s.number = rec.number
	s.unsynced = 1 - s.unsynced
	if err := writeWithoutSync(filepath.Join(s.dir, stableFiles[s.unsynced]), data); err != nil {
		return fmt.Errorf("copy stable record: %w", err)
	}
	return nil
}

func sameValues(a, b map[string][]byte) bool {
	return maps.EqualFunc(a, b, func(x, y []byte) bool { return string(x) == string(y) })
}
