package replica

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"

	"holdfast/node/internal/timing"
	"holdfast/transport/raftrpc"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// stableStore wraps the stable store for raft. It reports terms and votes to the observer, and stops the member if a
// write fails. Otherwise the member would keep running without persisting its votes.
type stableStore struct {
	*wal.Stable
	owner    fatalHandler
	timing   *timing.Monitor
	observer Observer                   // may be nil
	torn     bool                       // a torn record was found at startup
	raft     *atomic.Pointer[raft.Raft] // holds nil while raft is being created
}

// write runs and measures a write, and stops the member if it fails.
func (s stableStore) write(set func() error) error {
	err := s.timing.MeasureWrite(set)
	if errors.Is(err, wal.ErrFailed) {
		s.owner.fatal(fmt.Errorf("term and vote: %w", err))
	}
	return err
}

var (
	keyTerm     = []byte("CurrentTerm")
	keyVoteTerm = []byte("LastVoteTerm")
	keyVoteCand = []byte("LastVoteCand")
)

// initTerm stores term 0 if there is no term yet. NewRaft sets the current term again on its caller's goroutine, which
// SetUint64 must not terminate. After initTerm, that call writes nothing and cannot fail.
func (s stableStore) initTerm() error {
	_, err := s.GetUint64(keyTerm)
	if errors.Is(err, wal.ErrNotFound) {
		return s.write(func() error { return s.Stable.SetUint64(keyTerm, 0) })
	}
	return err
}

// SetUint64 implements raft.StableStore. It reports new terms to the observer, because raft emits no observation when a
// candidate increments its term.
//
// raft panics if it cannot save a term, which would crash a program that embeds the member, and it must not continue in that
// term either. SetUint64 therefore terminates raft's main goroutine once the failure is reported.
func (s stableStore) SetUint64(key []byte, value uint64) error {
	err := s.write(func() error { return s.Stable.SetUint64(key, value) })
	if errors.Is(err, wal.ErrFailed) && bytes.Equal(key, keyTerm) {
		runtime.Goexit()
	}
	if err != nil {
		return err
	}
	if s.observer == nil || !bytes.Equal(key, keyTerm) {
		return nil
	}
	if rf := s.raft.Load(); rf != nil {
		s.observer.Role(strings.ToLower(rf.State().String()), value)
	}
	return nil
}

// Set implements raft.StableStore. raft writes a vote's term before its candidate, so this write makes the vote
// durable.
func (s stableStore) Set(key, value []byte) error {
	err := s.write(func() error { return s.Stable.Set(key, value) })
	if err != nil {
		return err
	}
	if s.observer == nil || !bytes.Equal(key, keyVoteCand) {
		return nil
	}
	term, err := s.Stable.GetUint64(keyVoteTerm)
	if err != nil {
		return fmt.Errorf("read last vote term from stable store: %w", err)
	}
	const readBack = false
	s.observer.Voted(term, candidateAddr(value), readBack)
	if s.torn {
		s.observer.Reached(ProbeVoteAfterTornRecord)
	}
	return nil
}

// readBack reports the persisted vote, if any, to the observer.
func (s stableStore) readBack() error {
	if s.observer == nil {
		return nil
	}
	candidate, err := s.Get(keyVoteCand)
	if errors.Is(err, wal.ErrNotFound) {
		return nil
	}
	term, termErr := s.GetUint64(keyVoteTerm)
	if err = errors.Join(err, termErr); err != nil {
		return fmt.Errorf("read last vote from stable store: %w", err)
	}
	const readBack = true
	s.observer.Voted(term, candidateAddr(candidate), readBack)
	return nil
}

// candidateAddr returns the peer address in a value of keyVoteCand.
func candidateAddr(stored []byte) string {
	addr := raft.ServerAddress(stored)
	return string(raftrpc.HostPort(addr))
}
