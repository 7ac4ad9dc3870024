package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/wal/durable"
)

var _ raft.StableStore = (*Stable)(nil)

// stableFile is the only file of a Stable.
const stableFile = "stable"

// Raft stores a vote under these two keys.
const (
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
)

// Stable is a raft.StableStore for the term and vote. All keys are stored in one checksummed record, in a file that is
// replaced atomically.
//
// There is deliberately no fallback to an older record: a member that forgets its vote could vote twice in one term. An
// unreadable record is an error.
type Stable struct {
	path        string
	deadline    time.Duration // write timeout
	interrupted bool          // see Interrupted

	mu     sync.Mutex
	number uint64            // sequence number of the record, incremented by each write
	values map[string][]byte // the durable values
	// pendingVoteTerm is a LastVoteTerm that is not written yet. Raft sets LastVoteTerm and then LastVoteCand. If each
	// were persisted separately, a crash in between would pair the new term with the previous candidate, and Raft would
	// grant that candidate its vote without comparing logs. So both are written together.
	pendingVoteTerm []byte
	failure         error
}

// OpenStable opens the store in dir, creating the directory and the store if necessary. A corrupt record results in a
// *CorruptionError. Every write, including the one in OpenStable, times out after DefaultSyncDeadline, so that a hung
// disk does not block Raft silently.
func OpenStable(dir string) (*Stable, error) { return loadStable(dir, DefaultSyncDeadline) }

func loadStable(dir string, deadline time.Duration) (*Stable, error) {
	if err := durable.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("open stable store: %w", err)
	}
	s := &Stable{path: filepath.Join(dir, stableFile), deadline: deadline}
	left, err := removeTmp(s.path)
	if err != nil {
		return nil, fmt.Errorf("open stable store: %w", err)
	}
	s.interrupted = left
	rec, err := readStable(s.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("open stable store: %w", err)
	}
	s.number, s.values = rec.number, rec.values
	// The process that wrote this record may have been killed before the last sync. Raft will rely
	// on the record, so it is written again to make it durable.
	if err := s.put(maps.Clone(s.values)); err != nil {
		return nil, fmt.Errorf("open stable store: %w", err)
	}
	return s, nil
}

// Interrupted reports whether OpenStable found the temporary file of an interrupted write. The previous record is still
// valid.
func (s *Stable) Interrupted() bool { return s.interrupted }

// Set stores a value durably, except that LastVoteTerm is deferred until LastVoteCand is set. After any error other
// than ErrTooLarge, the value may or may not be durable, and the store is unusable.
func (s *Stable) Set(key, val []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		return s.failure
	}
	if len(key) > MaxStableKeyBytes || len(val) > MaxStableValueBytes {
		return fmt.Errorf("set %.32q: %w; the limit is %d bytes for a key and %d for a value", key, ErrTooLarge, MaxStableKeyBytes, MaxStableValueBytes)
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
	if err := s.put(values); err != nil {
		s.failure = fmt.Errorf("%w: %w; the write may not have been persisted; restart the process", ErrFailed, err)
	}
	return s.failure
}

// Get returns the durable value of a key, or ErrNotFound. The caller must not modify it.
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
	if len(val) != 8 {
		return 0, fmt.Errorf("get %.32q: value of %d bytes is not a uint64", key, len(val))
	}
	return be64(val), nil
}

// put writes the values with a timeout. After an error the store is unusable, because a hung write may still complete.
func (s *Stable) put(values map[string][]byte) error {
	err := runWithTimeout(s.deadline, func() error { return s.write(values) })
	if errors.Is(err, ErrWriteTimeout) {
		err = fmt.Errorf("write stable record: %s: %w", s.path, err)
	}
	return err
}

func (s *Stable) write(values map[string][]byte) error {
	rec := stableRecord{number: s.number + 1, values: values}
	if err := durable.ReplaceFile(s.path, rec.encode()); err != nil {
		return fmt.Errorf("write stable record: %w", err)
	}
	s.number, s.values = rec.number, values
	return nil
}

func sameValues(a, b map[string][]byte) bool {
	return maps.EqualFunc(a, b, func(x, y []byte) bool { return string(x) == string(y) })
}
