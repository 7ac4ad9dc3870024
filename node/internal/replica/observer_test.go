package replica

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/internal/timing"
	"holdfast/wal"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type recordingObserver struct{ calls []string }

func (w *recordingObserver) Synced(uint64)                  {}
func (w *recordingObserver) Reading() func(_, _ uint64)     { return func(_, _ uint64) {} }
func (w *recordingObserver) Applied(AppliedState)           {}
func (w *recordingObserver) Role(state string, term uint64) { w.calls = append(w.calls, state) }

// ChangingMembers implements replica.Observer.
func (w *recordingObserver) ChangingMembers(kernel.MemberChange) func() { return func() {} }

// Storing implements replica.Observer.
func (w *recordingObserver) Storing(first, last, term uint64) {
	w.calls = append(w.calls, fmt.Sprintf("%d to %d of term %d", first, last, term))
}

// Configured implements replica.Observer.
func (w *recordingObserver) Configured(c ConfigurationState) {
	w.calls = append(w.calls, fmt.Sprintf("configuration %d %s: %d servers", c.Index, c.Stage, len(c.Servers)))
}

// Reached implements replica.Observer.
func (w *recordingObserver) Reached(p Probe) { w.calls = append(w.calls, "reached: "+string(p)) }

func (w *recordingObserver) Voted(term uint64, candidate string, readBack bool) {
	if readBack {
		candidate += " read back"
	}
	w.calls = append(w.calls, candidate)
}

func observedStore(stable *wal.Stable, seen Observer, owner fatalHandler) stableStore {
	return stableStore{
		Stable:   stable,
		owner:    owner,
		timing:   timing.NewMonitor(timing.Config{}),
		observer: seen,
		raft:     noRaft(),
	}
}

// A vote is reported when it is durable, and again when it is read at a start.
func TestVotesAreObserved(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	stable, err := wal.OpenStable(dir)
	require.NoError(t, err)
	seen := &recordingObserver{}
	owner := &fakeOwner{}
	defer func() { assert.NoError(t, owner.failure) }()
	s := observedStore(stable, seen, owner)
	require.NoError(t, s.readBack())
	require.NoError(t, s.SetUint64(keyTerm, 2))
	require.NoError(t, s.SetUint64(keyVoteTerm, 2))
	assert.Empty(t, seen.calls, "half a vote")
	require.NoError(t, s.Set(keyVoteCand, []byte("a:2380")))
	require.NoError(t, s.readBack())
	assert.Equal(t, []string{"a:2380", "a:2380 read back"}, seen.calls)
	// A vote after a torn record fires the probe.
	seen.calls = nil
	s.torn = true
	require.NoError(t, s.SetUint64(keyVoteTerm, 3))
	require.NoError(t, s.Set(keyVoteCand, []byte("b:2380")))
	assert.Equal(t, []string{"b:2380", "reached: " + string(ProbeVoteAfterTornRecord)}, seen.calls)
}

// A member that cannot write its term and vote stops.
func TestFailedVoteIsFatal(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	stable, err := wal.OpenStable(dir)
	require.NoError(t, err)
	owner := &fakeOwner{}
	seen := &recordingObserver{}
	s := observedStore(stable, seen, owner)
	require.NoError(t, os.RemoveAll(dir))
	require.ErrorIs(t, s.Set(keyVoteCand, []byte("a:2380")), wal.ErrFailed)
	require.ErrorIs(t, owner.failure, wal.ErrFailed)
	assert.Empty(t, seen.calls)
}

// In an embedded member, Fatal returns. The member must then neither panic nor act in the term that it could not save.
func TestMemberThatCannotSaveTermStopsWithoutPanic(t *testing.T) {
	for role, offset := range map[string]int{"leader": 0, "candidate": 1, "follower": 2} {
		t.Run(role, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				failed := make(chan error, 3)
				c := newCluster(t, 3, func(cfg *Config) { cfg.Fatal = func(err error) { failed <- err } })
				leader := c.leader()
				broken := (leader + offset) % 3
				rf := c.live[broken].currentRaft()
				term := rf.CurrentTerm()
				dir := filepath.Join(c.live[broken].cfg.Dir, "stable")
				require.NoError(t, os.Rename(dir, dir+".away"))

				require.NoError(t, c.live[(leader+1)%3].transport.StartElection(func() bool { return true }))
				require.ErrorIs(t, <-failed, wal.ErrFailed)
				c.put(c.live[(broken+1)%3], "/k", "without the member")
				assert.Equal(t, term, rf.CurrentTerm())
				c.stop(broken)

				require.NoError(t, os.Rename(dir+".away", dir))
				c.start(broken)
				c.put(c.live[broken], "/k", "after its restart")
			})
		})
	}
}

// Entries are reported before they are stored, grouped by term.
func TestStoredEntriesAreObserved(t *testing.T) {
	seen := &recordingObserver{}
	s := logStore{observer: seen, raft: noRaft()}
	s.notifyObserver([]*raft.Log{{Index: 4, Term: 2}, {Index: 5, Term: 2}, {Index: 6, Term: 3}})
	assert.Equal(t, []string{"4 to 5 of term 2", "6 to 6 of term 3"}, seen.calls)
}
