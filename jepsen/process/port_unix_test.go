//go:build unix

package process

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A reserved port cannot be taken by another process, because locking the same file fails.
func TestReservedPortCannotBeReservedAgain(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // reservations last until the process exits, and the test may run repeatedly
	const port = firstPort
	ours, err := reserve(port)
	require.NoError(t, err)
	assert.True(t, ours)
	again, err := reserve(port)
	require.NoError(t, err)
	assert.False(t, again)
}
