package replica

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A member that crashed during its first start has no term. Recovery must report that it has no data.
func TestStoppedMemberWithoutTermIsEmpty(t *testing.T) {
	m, err := OpenStopped(t.TempDir(), io.Discard)
	require.NoError(t, err)
	assert.Empty(t, m.Servers)
	assert.Zero(t, m.State.AppliedIndex())
	require.NoError(t, m.Close())
}
