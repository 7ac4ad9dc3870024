//go:build unix

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"holdfast/kernel/tree"
	"holdfast/node/internal/datadir"

	"github.com/stretchr/testify/require"
)

// A second process on the same directory fails with an error containing the PID of the first. The directory is free
// once the first exits, even though LOCK still exists.
func TestLockedDataDirRejectsSecondProcess(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := t.TempDir()
		m := start(t, c.singleConfig("n1", dir))
		second := c.singleConfig("n1", dir)
		second.ListenPeer = []string{"n1:2381"}
		second.PeerURLs = []string{"http://n1:2381"}
		err := startError(t, second)
		require.ErrorIs(t, err, datadir.ErrInUse)
		require.ErrorContains(t, err, dir)
		require.ErrorContains(t, err, fmt.Sprintf("with pid %d;", os.Getpid()))
		require.Equal(t, tree.Index(4), put(t, m.Member, "/a", "1").Event.Index)
		m.closeOnce(t)
		require.FileExists(t, filepath.Join(dir, lockFile))
		put(t, start(t, second).Member, "/a", "2")
	})
}
