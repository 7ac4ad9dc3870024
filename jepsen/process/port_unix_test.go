//go:build unix

package process

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// No other program gets a reserved port: a lock on the same file is refused.
func TestPortsAreReserved(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // a reservation lasts as long as the process, which may repeat this test
	const port = firstPort
	ours, err := reserve(port)
	require.NoError(t, err)
	assert.True(t, ours)
	again, err := reserve(port)
	require.NoError(t, err)
	assert.False(t, again)
}
