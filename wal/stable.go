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

// raft stores a vote under these two keys.
const (
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
)

// Stable stores raft's term and vote. It is a raft.StableStore. All keys are in one record with a
// checksum, in one file that is replaced atomically. So after a power cut the file always has a
// content that was written as a whole.
//
// No older record is kept as a backup. It would contain an older vote, and a member that forgets
// its vote may vote twice in a term. So a record that cannot be read is an error.
type Stable struct {
	path        string
	deadline    time.Duration // for a write
	interrupted bool          // the result of Interrupted

	mu     sync.Mutex
	number uint64            // of the record, incremented with each write
	values map[string][]byte // as on disk
	// pendingVoteTerm is a LastVoteTerm that was set and not written yet. raft sets LastVoteTerm
	// first and LastVoteCand after it. If LastVoteTerm alone was durable, a crash between the two
	// would leave the new term with the candidate of an older vote. raft would then grant that
	// candidate its vote without comparing the logs. So both are written together.
	pendingVoteTerm []byte
	failure         error
}

// OpenStable opens the stable store in dir, and creates both if they do not exist. A damaged record
// is an error, a *Fault (ErrCorrupt). A write that takes longer than DefaultSyncDeadline, here or
// later, counts as failed. Otherwise raft would wait for a hanging disk without an error that
// anybody could see.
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
	// The process that wrote this record may have been killed before the last sync. raft will rely
	// on the record, so it is written again to make it durable.
	if err := s.put(maps.Clone(s.values)); err != nil {
		return nil, fmt.Errorf("open stable store: %w", err)
	}
	return s, nil
}

// Interrupted reports whether a write was interrupted before the store was opened: a temporary file was
// left. The record before it is still valid.
func (s *Stable) Interrupted() bool { return s.interrupted }

// Set stores a value durably. See pendingVoteTerm for the keys of a vote. After any error but
// ErrTooLarge it is unknown whether the value is durable, and the store can no longer be used.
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
		return nil // it is durable already: raft sets its term again at each start
	}
	if err := s.put(values); err != nil {
		s.failure = fmt.Errorf("%w: %w; the write may not have been persisted; restart the process", ErrFailed, err)
	}
	return s.failure
}

// Get returns the durable value of a key, or ErrNotFound. The value must not be changed.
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

// GetUint64 returns the durable number of a key, or 0 and ErrNotFound.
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

// put writes the values, and waits for at most the deadline. After an error the store must not be
// used: a write that hangs may still end.
func (s *Stable) put(values map[string][]byte) error {
	err := runWithTimeout(s.deadline, func() error { return s.write(values) })
	if errors.Is(err, ErrHangs) {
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
