//go:build unix

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"holdfast/kernel/tree"
	"holdfast/node/internal/datadir"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// A second process on the same directory fails with an error containing the PID of the first. The directory is free
// once the first exits, even though LOCK still exists.
func TestLockedDataDirRejectsSecondProcess(t *testing.T) {
	memory := transporttest.NewMemory()
	dir := t.TempDir()
	m := start(t, config(t, memory.Host("n1"), dir, "n1:2380"))
	second := config(t, memory.Host("n1"), dir, "n1:2381")
	err := startError(t, second)
	require.ErrorIs(t, err, datadir.ErrInUse)
	require.ErrorContains(t, err, dir)
	require.ErrorContains(t, err, fmt.Sprintf("with pid %d;", os.Getpid()))
	require.Equal(t, tree.Index(4), put(t, m.Member, "/a", "1").Event.Index)
	m.closeOnce(t)
	require.FileExists(t, filepath.Join(dir, lockFile))
	put(t, start(t, second).Member, "/a", "2")
}
