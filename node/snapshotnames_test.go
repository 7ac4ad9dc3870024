package node_test

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A name has a snapshot's log index and its time in milliseconds. In a bubble, both are the same for all of these requests.
func TestSimultaneousSnapshotsGetTheirOwnFiles(t *testing.T) {
	for name, row := range map[string]struct {
		members, requests int
		beforeRestore     bool
	}{
		"on each member":          {members: 3, requests: 3},
		"on one member":           {members: 1, requests: 3},
		"before several restores": {members: 3, requests: 3, beforeRestore: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startBackedUp(t, row.members, time.Hour)
				revision := c.write(10, 2*logInterval)
				want := c.files("*.snap")

				saved := make([]node.SavedSnapshot, row.requests)
				errs := make([]error, row.requests)
				var requests sync.WaitGroup
				for i := range saved {
					requests.Go(func() {
						saved[i], errs[i] = c.Nodes[i%row.members].Member().SaveSnapshot(t.Context(), row.beforeRestore)
					})
				}
				requests.Wait()

				for i, s := range saved {
					require.NoError(t, errs[i])
					assert.Equal(t, revision, s.Revision)
					requireMatchesName(t, s.File)
					want = append(want, s.File)
				}
				assert.ElementsMatch(t, want, c.files("*.snap"))
				assert.Empty(t, c.files(".*"), "incomplete files")
				c.requireRunning()
				assert.Empty(t, c.warnings())
			})
		})
	}
}

func requireMatchesName(t *testing.T, path string) {
	t.Helper()
	snapshot, ok := replay.ParseSnapshot(filepath.Base(path))
	require.True(t, ok, path)
	file, err := os.Open(path)
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, snapshot.Verify(file))
}

// occupiedStorage reports that every name is taken.
type occupiedStorage struct{ backup.Storage }

func (occupiedStorage) Create(context.Context, string, func(io.Writer) error) error {
	return fs.ErrExist
}

func TestSnapshotFailsIfEveryNameIsTaken(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newBackedUp(t, 1, time.Hour, t.TempDir())
		c.Nodes[0].Config.Schedule.Open = func(_ context.Context, writer string) (backup.Storage, error) {
			storage, err := backup.OpenDirectory(c.dir, writer)
			return occupiedStorage{Storage: storage}, err
		}
		c.Start()

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := c.Leader().Member().SaveSnapshot(ctx, false /* beforeRestore */)
		require.ErrorIs(t, err, node.ErrNotSaved)
		require.ErrorIs(t, err, fs.ErrExist)
		require.NoError(t, ctx.Err(), "the retries must end by themselves")
	})
}
