package replica

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/wal"
)

type witness struct{ said []string }

func (w *witness) Applied(AppliedState)           {}
func (w *witness) Role(state string, term uint64) { w.said = append(w.said, state) }

// Storing implements replica.Observer.
func (w *witness) Storing(first, last, term uint64) {
	w.said = append(w.said, fmt.Sprintf("%d to %d of term %d", first, last, term))
}

// Configured implements replica.Observer.
func (w *witness) Configured(c ConfigurationState) {
	w.said = append(w.said, fmt.Sprintf("configuration %d %s: %d servers", c.Index, c.Stage, len(c.Servers)))
}

// Reached implements replica.Observer.
func (w *witness) Reached(p Probe) { w.said = append(w.said, "reached: "+string(p)) }

func (w *witness) Voted(term uint64, candidate string, readBack bool) {
	if readBack {
		candidate += " read back"
	}
	w.said = append(w.said, candidate)
}

func observedStore(stable *wal.Stable, seen Observer, fatal func(error)) stableStore {
	return stableStore{
		Stable:   stable,
		disk:     &diskMonitor{},
		fatal:    fatal,
		observer: seen,
		raft:     func() *raft.Raft { return nil },
	}
}

// A vote is reported when it is durable, and again when it is read at a start.
func TestVotesAreObserved(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	stable, err := wal.OpenStable(dir)
	require.NoError(t, err)
	seen := &witness{}
	s := observedStore(stable, seen, func(err error) { t.Error(err) })
	require.NoError(t, s.readBack())
	require.NoError(t, s.SetUint64(keyTerm, 2))
	require.NoError(t, s.SetUint64(keyVoteTerm, 2))
	assert.Empty(t, seen.said, "half a vote")
	require.NoError(t, s.Set(keyVoteCand, []byte("a:2380")))
	require.NoError(t, s.readBack())
	assert.Equal(t, []string{"a:2380", "a:2380 read back"}, seen.said)
	// A vote after a torn record fires the probe.
	seen.said = nil
	s.torn = true
	require.NoError(t, s.SetUint64(keyVoteTerm, 3))
	require.NoError(t, s.Set(keyVoteCand, []byte("b:2380")))
	assert.Equal(t, []string{"b:2380", "reached: " + string(ProbeVoteAfterTornRecord)}, seen.said)
}

// A member that cannot write its term and vote stops.
func TestFailedVoteIsFatal(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	stable, err := wal.OpenStable(dir)
	require.NoError(t, err)
	var fatal error
	seen := &witness{}
	s := observedStore(stable, seen, func(err error) { fatal = err })
	require.NoError(t, os.RemoveAll(dir))
	require.ErrorIs(t, s.SetUint64(keyTerm, 2), wal.ErrFailed)
	require.ErrorIs(t, fatal, wal.ErrFailed)
	require.Error(t, s.Set(keyVoteCand, []byte("a:2380")))
	assert.Empty(t, seen.said)
}

// Entries are reported before they are stored, grouped by term.
func TestStoringIsObserved(t *testing.T) {
	seen := &witness{}
	s := logStore{observer: seen, raft: func() *raft.Raft { return nil }}
	s.report([]*raft.Log{{Index: 4, Term: 2}, {Index: 5, Term: 2}, {Index: 6, Term: 3}})
	assert.Equal(t, []string{"4 to 5 of term 2", "6 to 6 of term 3"}, seen.said)
}
