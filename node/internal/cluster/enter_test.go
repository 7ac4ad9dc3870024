package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startIdle starts a server without a cluster in dir.
func (c *fixture) startIdle(name, dir string) *runningServer {
	return c.start(name, func(cfg *Config) { cfg.DataDir = dir })
}

// An idle server creates a cluster with the given labels and directories, which persist across a restart along with the
// pending setup. A new server can reuse the UID of a lost member.
func TestIdleServerCreatesClusterOnRequest(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		data := t.TempDir()
		disk := t.TempDir()
		a := c.startIdle("n1", data)
		entry := Entry{
			Persistent: disk,
			Ephemeral:  disk,
			Labels:     []kernel.Label{{Name: "name", Value: "c"}, {Member: 1, Name: "rack", Value: "r"}},
			Unfinished: "users",
		}
		m, err := a.Enter(t.Context(), entry)
		require.NoError(t, err)
		eventually(t, "labels", func() bool {
			s := m.Replica().Applied()
			return s.Label(0, "name") == "c" && s.Label(m.ID(), "rack") == "r"
		})
		_, err = a.Enter(t.Context(), entry)
		require.ErrorIs(t, err, ErrHasCluster)
		persistent, ephemeral := a.DataDir().Paths()
		assert.Equal(t, []string{disk, disk}, []string{persistent, ephemeral})
		assert.True(t, datadir.HasMember(disk))

		_, err = a.OpenRecovery(t.Context(), disk)
		require.ErrorIs(t, err, datadir.ErrInUse, "no two processes may use one log")
		a.end()

		a = c.startIdle("n1", data)
		require.NotNil(t, a.Member())
		assert.Equal(t, "users", a.DataDir().Unfinished())
		require.NoError(t, a.DataDir().CheckPaths(disk, ""), "its own path")
		require.NoError(t, a.DataDir().SetUnfinished(""))
		require.NoError(t, a.DataDir().SetUnfinished(""))
		assert.Empty(t, a.DataDir().Unfinished())

		b := c.startIdle("n2", t.TempDir())
		require.ErrorContains(t, b.DataDir().CheckPaths(disk, ""), "already contains a member's data")
		joined, err := b.Enter(t.Context(), Entry{Through: "n1:2380", Replaces: 7})
		require.NoError(t, err)
		self := joined.Replica().Applied()
		ok := false
		for _, k := range self.Members {
			ok = ok || k.ID == joined.ID() && k.UID == 7
		}
		assert.True(t, ok, "%+v", self.Members)
		// After a failed replacement, the server does not join on its own.
		d := c.startIdle("n3", t.TempDir())
		_, err = d.Enter(t.Context(), Entry{Through: "n1:2380", Replaces: 7, Timeout: time.Second})
		require.ErrorContains(t, err, "did not add this server")
		time.Sleep(time.Second)
		assert.Nil(t, d.Member())
		require.NoError(t, d.Join(t.Context(), guestCaller, "n1:2380", Credential{}))
		eventually(t, "joined", func() bool { return d.Member() != nil })
	})
}

// A server can adopt the data of a stopped member.
func TestIdleServerAdoptsDataOfStoppedMember(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		old := t.TempDir()
		a := c.startIdle("n1", old)
		_, err := a.Enter(t.Context(), Entry{Labels: []kernel.Label{{Name: "name", Value: "c"}}})
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Join(old, keystoreDir), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(old, keystoreDir, "key"), []byte("k"), 0o600))
		eventually(t, "set up", func() bool {
			state := a.Member().Replica().Applied()
			return state.Label(0, "name") == "c" && state.ClusterVersion != ""
		})
		a.end()

		data := t.TempDir()
		b := c.startIdle("n2", data)
		r, err := b.OpenRecovery(t.Context(), old)
		require.NoError(t, err)
		m, err := b.Enter(t.Context(), Entry{Data: r})
		require.NoError(t, err)
		eventually(t, "the log is applied", func() bool { return m.Replica().Applied().Label(0, "name") == "c" })
		assert.FileExists(t, filepath.Join(data, keystoreDir, "key"))
		require.ErrorIs(t, datadir.New(old).Lock(), datadir.ErrInUse)
		b.end()
	})
}

func TestIdleServerRejectsInvalidDataPaths(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		data := t.TempDir()
		dir := t.TempDir()
		a := c.startIdle("n1", data)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
		require.NoError(t, os.MkdirAll(filepath.Join(dir, "other", memberDir, "raft.db"), 0o700))
		for path, reason := range map[string]string{
			"relative":                    "not an absolute path",
			filepath.Join(dir, "missing"): "no such file",
			filepath.Join(dir, "file"):    "not a directory",
			filepath.Join(dir, "other"):   "not empty",
		} {
			_, err := a.Enter(t.Context(), Entry{Persistent: path})
			var wrong *datadir.PathError
			require.ErrorAs(t, err, &wrong, path)
			assert.Contains(t, wrong.Reason, reason)
		}
		assert.DirExists(t, filepath.Join(dir, "other", memberDir, "raft.db"), "unrelated files must be kept")
		m, err := a.Enter(t.Context(), Entry{Persistent: dir})
		require.NoError(t, err, "Enter can be retried after a failure")
		require.NotNil(t, m)

		require.NoError(t, os.RemoveAll(filepath.Join(dir, tmpDir)))
		require.ErrorIs(t, openAndClose(data), datadir.ErrInUse, "the links are checked before the lock, and must be valid")
		gone := t.TempDir()
		require.NoError(t, os.Symlink(filepath.Join(gone, "unmounted", memberDir), filepath.Join(gone, memberDir)))
		require.ErrorContains(t, openAndClose(gone), "mount the disk")
	})
}
