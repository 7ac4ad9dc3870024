package shadow

import (
	"testing"

	"holdfast/kernel"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func opening(term uint64) []byte {
	return kernel.AppendOpening(nil, kernel.ClockSession{Term: term}, 1)
}

// afterEntry returns a shadow whose original has since applied an entry.
func afterEntry(t *testing.T, entry []byte) *State {
	t.Helper()
	original := kernel.New()
	s, err := Load(original)
	require.NoError(t, err)
	_, err = original.Apply(1, entry)
	require.NoError(t, err)
	return s
}

func TestEqualStatesPass(t *testing.T) {
	s := afterEntry(t, opening(1))
	require.NoError(t, s.Apply(opening(1)))
	assert.NoError(t, s.Verify())
}

func TestDivergenceIsDetected(t *testing.T) {
	s := afterEntry(t, opening(1))
	assert.ErrorContains(t, s.Apply(opening(2)), "different results")
	assert.ErrorContains(t, s.Verify(), "contents of the store differ")
	assert.ErrorContains(t, s.compare(), "the state differs")
}

func TestModifiedSnapshotIsDetected(t *testing.T) {
	s := afterEntry(t, opening(1))
	s.snapshot = s.original.Snapshot()
	assert.ErrorContains(t, s.Verify(), "modified a snapshot")
}
