package wal

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	voteTerm = []byte(keyLastVoteTerm)
	voteCand = []byte(keyLastVoteCand)
	curTerm  = []byte("CurrentTerm")
)

func openStable(t testing.TB, dir string) *Stable {
	t.Helper()
	s, err := OpenStable(dir)
	require.NoError(t, err)
	return s
}

func requireStable(t testing.TB, s *Stable, term, vote uint64, cand string) {
	t.Helper()
	got, err := s.GetUint64(curTerm)
	require.NoError(t, err)
	require.Equal(t, term, got, "current term")
	got, err = s.GetUint64(voteTerm)
	require.NoError(t, err)
	require.Equal(t, vote, got, "term of the vote")
	c, err := s.Get(voteCand)
	require.NoError(t, err)
	require.Equal(t, cand, string(c), "candidate")
}

// vote stores a vote as Raft's persistVote does.
func vote(t testing.TB, s *Stable, term uint64, cand string) {
	t.Helper()
	require.NoError(t, s.SetUint64(voteTerm, term))
	require.NoError(t, s.Set(voteCand, []byte(cand)))
}

// Raft compares the text of the error for a missing key.
func TestMissingKeyReturnsErrorThatRaftExpects(t *testing.T) {
	s := openStable(t, t.TempDir())
	v, err := s.Get(voteCand)
	require.Nil(t, v)
	require.EqualError(t, err, "not found")
	n, err := s.GetUint64(curTerm)
	require.Zero(t, n)
	require.EqualError(t, err, "not found")
}

func TestStableStoreSurvivesReopen(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "member", "stable")
	s := openStable(t, dir)
	require.NoError(t, s.SetUint64(curTerm, 3))
	vote(t, s, 3, "a")
	require.NoError(t, s.Set([]byte("empty"), nil))
	for range 3 {
		s = openStable(t, dir)
		requireStable(t, s, 3, 3, "a")
		v, err := s.Get([]byte("empty"))
		require.NoError(t, err)
		require.Empty(t, v)
	}
	require.NoError(t, s.Set([]byte("text"), []byte("abc")))
	_, err := s.GetUint64([]byte("text"))
	require.ErrorContains(t, err, "is not a uint64")
}

// A vote of term 5 with the candidate of term 4 (hashicorp/raft#661) is never on disk nor in
// memory, wherever the process stops between Raft's two writes. The current term is durable at
// once, also in between.
func TestVoteIsAtomic(t *testing.T) {
	dir := t.TempDir()
	s := openStable(t, dir)
	require.NoError(t, s.SetUint64(curTerm, 4))
	vote(t, s, 4, "b")

	require.NoError(t, s.SetUint64(voteTerm, 5))
	requireStable(t, s, 4, 4, "b")
	requireStable(t, openStable(t, copyDir(t, dir)), 4, 4, "b")
	require.NoError(t, s.SetUint64(curTerm, 5))
	requireStable(t, openStable(t, copyDir(t, dir)), 5, 4, "b")
	require.NoError(t, s.Set(voteCand, []byte("c")))
	requireStable(t, s, 5, 5, "c")
	requireStable(t, openStable(t, copyDir(t, dir)), 5, 5, "c")
	// The same candidate in a later term is another vote.
	vote(t, s, 6, "c")
	requireStable(t, openStable(t, copyDir(t, dir)), 5, 6, "c")
}

// If a write stops at any step, the store has the old record or the new one. The store then cannot
// be used, because the outcome is unknown.
func TestStableStoreSurvivesCrashAtEachStep(t *testing.T) {
	for stop := 0; ; stop++ {
		dir := t.TempDir()
		s := openStable(t, dir)
		require.NoError(t, s.SetUint64(curTerm, 4))
		vote(t, s, 4, "b")
		left := stop
		setDiskOp(t, func(string, string) error {
			left--
			if left < 0 {
				return errIO
			}
			return nil
		})
		require.NoError(t, s.SetUint64(voteTerm, 5))
		err := s.Set(voteCand, []byte("c"))
		left = 1 << 30
		r := openStable(t, copyDir(t, dir))
		got, gerr := r.GetUint64(voteTerm)
		require.NoError(t, gerr)
		requireStable(t, r, 4, got, map[uint64]string{4: "b", 5: "c"}[got])
		if err == nil {
			require.EqualValues(t, 5, stop)
			return
		}
		require.ErrorIs(t, err, ErrFailed)
		require.ErrorIs(t, s.SetUint64(curTerm, 9), ErrFailed)
		_, gerr = s.Get(voteCand)
		require.ErrorIs(t, gerr, ErrFailed)
	}
}

// A write costs one sync, and first overwrites the copy that may not be durable. A value that is durable already is not
// written again. A start rewrites both copies atomically.
func TestStableStoreWritesInCrashSafeOrder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	s := openStable(t, dir)
	ops := record(t)
	require.NoError(t, s.SetUint64(curTerm, 4))
	require.NoError(t, s.SetUint64(curTerm, 4))
	vote(t, s, 4, "b")
	require.Equal(t, []string{
		"create stable.0", "write stable.0", "sync stable.0", "create stable.1", "write stable.1",
		"create stable.1", "write stable.1", "sync stable.1", "create stable.0", "write stable.0",
	}, *ops)
	*ops = nil
	openStable(t, dir)
	requireOrder(t, *ops, "sync stable.0.tmp", "rename stable.0", "syncdir stable", "sync stable.1.tmp",
		"rename stable.1", "syncdir stable")
}

// Damage to any byte of one copy loses nothing. Damage to both is an error.
func TestStableStoreSurvivesOneDamagedCopy(t *testing.T) {
	dir := fastDir(t)
	s := openStable(t, dir)
	require.NoError(t, s.SetUint64(curTerm, 4))
	vote(t, s, 4, "b")
	first := filepath.Join(dir, stableFiles[0])
	second := filepath.Join(dir, stableFiles[1])
	whole, err := os.ReadFile(first)
	require.NoError(t, err)
	for i := range whole {
		for _, damaged := range [][]byte{flip(i)(slices.Clone(whole)), whole[:i], slices.Concat(whole, make([]byte, i+1))} {
			require.NoError(t, os.WriteFile(first, damaged, 0o600))
			require.NoError(t, os.WriteFile(second, damaged, 0o600))
			_, err := OpenStable(dir)
			requireFault(t, err, first, 0)

			require.NoError(t, os.WriteFile(filepath.Join(dir, stableFiles[i%2]), whole, 0o600))
			s = openStable(t, dir)
			requireStable(t, s, 4, 4, "b")
			require.True(t, s.Interrupted())
		}
	}
	require.False(t, openStable(t, dir).Interrupted(), "the damaged copy was repaired")
}

// A power failure can revert the copy that was not synced.
func TestStableStoreUsesNewerCopy(t *testing.T) {
	dir := t.TempDir()
	s := openStable(t, dir)
	require.NoError(t, s.SetUint64(curTerm, 9))
	for term := range uint64(4) {
		older, err := os.ReadFile(filepath.Join(dir, stableFiles[0]))
		require.NoError(t, err)
		vote(t, s, term, "b")
		afterFailure := copyDir(t, dir)
		require.NoError(t, os.WriteFile(filepath.Join(afterFailure, stableFiles[s.unsynced]), older, 0o600))
		requireStable(t, openStable(t, afterFailure), 9, term, "b")
	}
}

func TestStableStoreEnforcesSizeLimits(t *testing.T) {
	dir := fastDir(t)
	s := openStable(t, dir)
	require.ErrorIs(t, s.Set(make([]byte, MaxStableKeyBytes+1), nil), ErrTooLarge)
	require.ErrorIs(t, s.Set([]byte("k"), make([]byte, MaxStableValueBytes+1)), ErrTooLarge)
	// Each Set rewrites the whole file, so only the last key is stored that way.
	for i := range MaxStableKeys - 1 {
		s.values[fmt.Sprintf("%0*d", MaxStableKeyBytes, i)] = make([]byte, MaxStableValueBytes)
	}
	require.NoError(t, s.Set(make([]byte, MaxStableKeyBytes), make([]byte, MaxStableValueBytes)))
	require.ErrorIs(t, s.Set([]byte("one more"), nil), ErrTooLarge)
	require.Len(t, openStable(t, dir).values, MaxStableKeys)
}

// keyRecorder records the keys that raft writes.
type keyRecorder struct {
	*Stable
	keys []string
}

func (r *keyRecorder) Set(key, value []byte) error {
	r.keys = append(r.keys, string(key))
	return r.Stable.Set(key, value)
}

func (r *keyRecorder) SetUint64(key []byte, value uint64) error {
	r.keys = append(r.keys, string(key))
	return r.Stable.SetUint64(key, value)
}

// Stable makes a vote atomic only if raft writes these keys in this order.
func TestRaftWritesVoteTermBeforeCandidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stable := &keyRecorder{Stable: openStable(t, t.TempDir())}
		config := raft.DefaultConfig()
		config.LocalID = "1"
		config.LogLevel = "ERROR"
		addr, transport := raft.NewInmemTransport("1")
		r, err := raft.NewRaft(config, &raft.MockFSM{}, raft.NewInmemStore(), stable, raft.NewInmemSnapshotStore(), transport)
		require.NoError(t, err)
		require.NoError(t, r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "1", Address: addr}}}).Error())
		<-r.LeaderCh()
		require.NoError(t, r.Shutdown().Error())
		require.Equal(t, []string{string(curTerm), keyLastVoteTerm, keyLastVoteCand}, slices.Compact(stable.keys))
	})
}

func TestSlowWriteDoesNotBlockStableReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openStable(t, t.TempDir())
		require.NoError(t, s.SetUint64(curTerm, 1))
		original := durable.Do
		defer func() { durable.Do = original }()
		resume := make(chan struct{})
		durable.Do = func(op, path string, do func() error) error {
			<-resume
			return original(op, path, do)
		}

		go func() { assert.NoError(t, s.SetUint64(curTerm, 2)) }()
		synctest.Wait()
		term, err := s.GetUint64(curTerm)
		assert.NoError(t, err)
		assert.EqualValues(t, 1, term, "the new term is not durable yet")

		close(resume)
		synctest.Wait()
		term, err = s.GetUint64(curTerm)
		require.NoError(t, err)
		require.EqualValues(t, 2, term)
	})
}
