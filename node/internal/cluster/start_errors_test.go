package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startError starts a member, which must fail, and returns the error.
func startError(t *testing.T, cfg Config) error {
	t.Helper()
	m, err := openMember(context.Background(), cfg)
	if err == nil {
		require.NoError(t, m.Close())
	}
	require.Error(t, err)
	require.NotContains(t, err.Error(), "%!", "a message that was put together wrongly")
	require.NotContains(t, err.Error(), "\n", "a message of more than one line")
	return err
}

// A directory with Consul's data is not changed.
func TestStartRejectsDataOfOtherProgram(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "raft.db"), nil, 0o600))
		err := startError(t, c.singleConfig("n1", dir))
		require.ErrorIs(t, err, datadir.ErrNotDataDirectory)
		require.ErrorContains(t, err, dir)
		require.Equal(t, []string{"raft.db"}, files(t, dir))
	})
}

// Files found on a fresh volume do not block the first start, and stray files never block a restart.
func TestStartIgnoresIncidentalFiles(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := t.TempDir()
		for _, strays := range [][]string{
			{"lost+found/", ".snapshot/", ".gitkeep", "nohup.out", "extra.args", "default.etcd/"},
			{
				"letters.txt", "saved/", "member.bak/", "member/notes", "member/log/notes",
				"member/log/00000000000000000001.bak", "member/snapshots/notes",
			},
		} {
			for _, name := range strays {
				if path := filepath.Join(dir, name); name[len(name)-1] == '/' {
					require.NoError(t, os.MkdirAll(path, 0o700))
				} else {
					require.NoError(t, os.WriteFile(path, []byte("stray"), 0o600))
				}
			}
			m, err := openMember(context.Background(), c.singleConfig("n1", dir))
			require.NoError(t, err)
			require.NoError(t, m.Close())
		}
	})
}

func TestStartFailsIfDataDirIsAFile(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		file := filepath.Join(t.TempDir(), "data")
		require.NoError(t, os.WriteFile(file, nil, 0o600))
		err := startError(t, c.singleConfig("n1", file))
		require.ErrorContains(t, err, file)
		require.ErrorContains(t, err, "set --data-dir to a directory")
	})
}

// Files owned by another user, for example after running as root, are not reported as a disk failure.
func TestPermissionErrorIsNotReportedAsDiskFailure(t *testing.T) {
	err := withDiskAdvice(fmt.Errorf("open log: %w", &fs.PathError{
		Op:   "open",
		Path: "d/member/log/1",
		Err:  fs.ErrPermission,
	}))
	require.EqualError(t, err,
		"open log: open d/member/log/1: permission denied; make sure that all files in --data-dir are owned by the user that runs holdfast")
}

// Missing parents of the data directory are created.
func TestDataDirIsCreated(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := filepath.Join(t.TempDir(), "a", "b", "data")
		m := start(t, c.singleConfig("n1", dir))
		require.Equal(t, tree.Index(4), put(t, m.Member, "/a", "1").Event.Index)
		info, err := os.Stat(dir)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o700), info.Mode().Perm(), "the store is its user's alone")
	})
}

// A known member that has lost its log cannot start, because it may have voted in the current term. Failed attempts
// must not leave files that let a later attempt succeed.
func TestWipedMemberCannotStart(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		members := []*running{nil, c.startStatic(1), c.startStatic(2), c.startStatic(3)}
		waitPublished(t, members[1], "n1", "n2", "n3")
		waitPublished(t, members[2], "n1", "n2", "n3")
		members[3].closeOnce(t)
		require.NoError(t, os.RemoveAll(filepath.Join(c.data(3), memberDir)))
		for range 2 {
			err := startError(t, c.staticConfig(3))
			require.ErrorIs(t, err, ErrBootstrapped)
			require.ErrorContains(t, err, "run 'holdfast member remove "+formatID(members[3].ID())+"', then add it again")
			require.Empty(t, files(t, filepath.Join(c.data(3), memberDir)))
		}
		// --initial-cluster-state existing does not help either.
		cfg := c.staticConfig(3)
		cfg.Existing = true
		require.ErrorIs(t, startError(t, cfg), ErrBootstrapped)
		require.Empty(t, files(t, filepath.Join(c.data(3), memberDir)))

		// A single peer that has a record of the member is enough.
		members[1].closeOnce(t)
		require.ErrorIs(t, startError(t, c.staticConfig(3)), ErrBootstrapped)
	})
}

// All members restart after a power failure, and one has lost its disk. The first peer to start cannot yet determine
// whether its last entries are committed. The wiped member must not conclude from this that it is new.
func TestWipedMemberCannotStartAfterFullRestart(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		members := []*running{nil, c.startStatic(1), c.startStatic(2), c.startStatic(3)}
		waitPublished(t, members[1], "n1", "n2", "n3")
		for _, m := range members[1:] {
			m.closeOnce(t)
		}
		require.NoError(t, os.RemoveAll(filepath.Join(c.data(3), memberDir)))
		first := c.startStatic(1)
		cfg := c.staticConfig(3)
		cfg.BootstrapTimeout = 100 * time.Millisecond
		if err := startError(t, cfg); !errors.Is(err, ErrUnverified) {
			require.ErrorIs(t, err, ErrBootstrapped) // the peer has applied the entry in which the member published its URLs
		}
		second := c.startStatic(2)
		waitPublished(t, first, "n1", "n2", "n3")
		require.ErrorIs(t, startError(t, c.staticConfig(3)), ErrBootstrapped)
		second.closeOnce(t)
	})
}

// If either the log or member/id is lost, the member must not start as a new one.
func TestStartFailsWithoutLogOrIdentity(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		for _, row := range []struct{ lost, message string }{
			{logDir, "the log directory member/log is missing"},
			{logDir + "/*", "the log directory member/log is missing or empty"},
			{idFile, "the file is missing, but a log exists"},
		} {
			dir := t.TempDir()
			start(t, c.singleConfig("n1", dir)).closeOnce(t)
			paths, err := filepath.Glob(filepath.Join(dir, memberDir, row.lost))
			require.NoError(t, err)
			for _, path := range paths {
				require.NoError(t, os.RemoveAll(path))
			}
			for range 2 {
				err := startError(t, c.singleConfig("n1", dir))
				require.ErrorIs(t, err, datadir.ErrDamaged, row.lost)
				require.ErrorContains(t, err, row.message)
				require.NoFileExists(t, filepath.Join(dir, memberDir, row.lost))
			}
		}
	})
}

// Unreachable peers are no evidence that a member was not added.
func TestJoinFailsIfPeersAreUnreachable(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.staticConfig(3)
		cfg.Existing = true
		cfg.BootstrapTimeout = 50 * time.Millisecond
		err := startError(t, cfg)
		require.ErrorIs(t, err, ErrUnverified)
		require.NotErrorIs(t, err, ErrNotMember)
		require.ErrorContains(t, err, "n1:2380")
		require.ErrorContains(t, err, "n2:2380")
		require.ErrorContains(t, err, "start the other members first")
		require.Empty(t, files(t, filepath.Join(c.data(3), memberDir)))

		cfg.Initial = c.initial[2:]
		require.ErrorContains(t, startError(t, cfg), "--initial-cluster lists no other members")
	})
}

// Peers reject a member that was not added. An added member keeps its assigned ID, even if it restarts before it has a
// leader.
func TestOnlyAddedMemberJoinsExistingCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := start(t, c.singleConfig("n1", t.TempDir()))
		put(t, first.Member, "/a", "1")
		cfg := c.singleConfig("n2", t.TempDir())
		cfg.Name = "n2"
		cfg.Existing = true
		cfg.Initial = []InitialMember{
			{Name: "default", PeerURLs: []string{"http://n1:2380"}},
			{Name: "n2", PeerURLs: []string{"http://n2:2380"}},
		}
		err := startError(t, cfg)
		require.ErrorIs(t, err, ErrNotMember)
		require.ErrorContains(t, err, "n1:2380 has no member with peer URL http://n2:2380; add this member first")

		added := &kernel.AddMember{Member: kernel.Member{ID: 0xabc, PeerURLs: []string{"http://other:2380", "http://n2:2380"}}}
		require.NoError(t, first.initializer().propose(context.Background(), added))
		// The leader cannot reach this port, so any voters could only come from the member itself.
		cfg.ListenPeer = []string{"n2:2381"}
		second := start(t, cfg)
		require.Equal(t, uint64(0xabc), second.ID())
		require.Equal(t, first.Replica().Status().ClusterID, second.Replica().Status().ClusterID)
		require.Empty(t, second.Replica().Voters(), "it begins no cluster of its own")
		second.closeOnce(t)
		first.closeOnce(t)
		second = start(t, cfg)
		require.Equal(t, uint64(0xabc), second.ID(), "no peer was reachable")
	})
}

func TestDamagedIdentityFilePreventsStart(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := t.TempDir()
		m := start(t, c.singleConfig("n1", dir))
		m.closeOnce(t)
		path := filepath.Join(dir, memberDir, idFile)
		good, err := os.ReadFile(path)
		require.NoError(t, err)
		for _, row := range []struct {
			name, content, message string
			other                  bool // expect an error other than datadir.ErrDamaged
		}{
			{name: "empty", content: "", message: "unexpected end of JSON input"},
			{name: "half", content: string(good[:len(good)/2]), message: "unexpected end of JSON input"},
			{name: "no JSON", content: "id", message: "invalid character"},
			{name: "other JSON", content: `{"version":2,"member_id":7}`, message: "member_id"},
			{name: "no version", content: `{}`, message: "unsupported version 0; run the version of holdfast that wrote the file", other: true},
			{
				name:    "pre-release",
				content: `{"version":1}`,
				message: "unsupported version 1; run the version of holdfast that wrote the file",
				other:   true,
			},
			{
				name:    "newer",
				content: `{"version":3,"member_id":7}`,
				message: "unsupported version 3; run the version of holdfast that wrote the file",
				other:   true,
			},
			{name: "no ids", content: `{"version":2}`, message: `member_id: invalid ID ""`},
			{
				name:    "zero",
				content: `{"version":2,"member_id":"0000000000000000","cluster_id":"1"}`,
				message: `member_id: invalid ID "0000000000000000"`,
			},
			{name: "zero cluster", content: `{"version":2,"member_id":"1","cluster_id":"0"}`, message: `cluster_id: invalid ID "0"`},
			{name: "half an id", content: `{"version":2,"member_id":"12xyz","cluster_id":"1"}`, message: `member_id: invalid ID "12xyz"`},
			{
				name:    "zero voter",
				content: `{"version":2,"member_id":"1","cluster_id":"1","voters":[{"member_id":"0","addr":"a:1"}]}`,
				message: `voters: invalid ID "0"`,
			},
			{name: "large", content: string(make([]byte, 64<<10+1)), message: "file size 65537 exceeds the limit of 65536 bytes"},
		} {
			t.Log(row.name)
			require.NoError(t, os.WriteFile(path, []byte(row.content), 0o600))
			err := startError(t, c.singleConfig("n1", dir))
			require.ErrorContains(t, err, path)
			require.ErrorContains(t, err, row.message)
			if !row.other {
				require.ErrorIs(t, err, datadir.ErrDamaged)
				require.ErrorContains(t, err, "restore the file from a copy, or re-create it; see docs/guides/troubleshooting.md")
			}
			kept, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, row.content, string(kept), "it is left for people to look at")
		}
		require.NoError(t, os.WriteFile(path, good, 0o600))
		require.Equal(t, m.ID(), start(t, c.singleConfig("n1", dir)).ID())
	})
}

// A peer port that is in use is reported. Once it is free, a start in the same directory succeeds, even with different
// flags, and the member listens on all its ports.
func TestStartFailsIfPeerPortIsInUse(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		nw := c.memory.Host("n1")
		dir := t.TempDir()
		other, err := nw.Listen("n1:2381")
		require.NoError(t, err)
		cfg := c.singleConfig("n1", dir)
		cfg.ListenPeer = append(cfg.ListenPeer, "n1:2381")
		err = startError(t, cfg)
		require.ErrorIs(t, err, syscall.EADDRINUSE)
		require.ErrorContains(t, err, "peer port: ")
		require.ErrorContains(t, err, "choose another port with --listen-peer-urls")
		require.NoError(t, other.Close())
		m := start(t, cfg)
		require.Equal(t, tree.Index(4), put(t, m.Member, "/a", "1").Event.Index)
		for _, addr := range cfg.ListenPeer {
			info, err := replica.QueryClusterInfo(t.Context(), nw, addr)
			require.NoError(t, err)
			require.Len(t, info.Members, 1)
		}
	})
}

func TestStartRejectsInvalidConfig(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := filepath.Join(t.TempDir(), "data")
		long := string(make([]byte, kernel.MaxURLBytes+1))
		for message, change := range map[string]func(*Config){
			"missing host or port; use the form http://host:2380": func(c *Config) { c.PeerURLs = []string{"n1"} },
			"does not include this member's peer URL http://n1:2380": func(c *Config) {
				c.Initial = []InitialMember{{Name: "n2", PeerURLs: []string{"http://n2:2380"}}}
			},
			`peer URL: "n2": missing host or port`: func(c *Config) {
				c.Initial = append(c.Initial, InitialMember{Name: "n2", PeerURLs: []string{"n2"}})
			},
			"shorten the URLs": func(c *Config) { c.ClientURLs = []string{long} },
		} {
			cfg := c.singleConfig("n1", dir)
			cfg.Initial = []InitialMember{{Name: "default", PeerURLs: []string{"http://n1:2380"}}}
			change(&cfg)
			require.ErrorContains(t, startError(t, cfg), message)
			require.NoFileExists(t, filepath.Join(dir, memberDir, idFile))
		}
	})
}

// An interrupted first start is repeated. It uses the new flags if there is no log yet, and the saved initial
// configuration otherwise.
func TestInterruptedFirstStartIsRepeated(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		old := formation.StaticMemberID("http://old:2380", "t")
		cut := datadir.Identity{Member: old, Cluster: formation.ClusterID([]uint64{old})}
		for _, log := range []bool{false, true} {
			dir := t.TempDir()
			require.NoError(t, openAndClose(dir))
			id := cut
			if log {
				id.Voters = append(id.Voters, members.Peer{ID: old, Addr: "n1:2380"})
				require.NoError(t, os.Mkdir(filepath.Join(dir, memberDir, logDir), 0o700))
			}
			require.NoError(t, datadir.SaveIdentity(dir, id))
			m := start(t, c.singleConfig("n1", dir))
			require.Equal(t, log, m.ID() == old)
			require.Equal(t, tree.Index(4), put(t, m.Member, "/a", "1").Event.Index)
			m.closeOnce(t)
			id, known, err := datadir.LoadIdentity(dir)
			require.NoError(t, err)
			require.True(t, known && id.LogCreated)
			require.Equal(t, m.ID(), id.Member)
		}
	})
}

// A member that is killed at any step of its first start can be started again.
func TestFirstStartSurvivesCrashAtEveryStep(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		startAndWrite := func(dir string) {
			cfg := c.singleConfig("n1", dir)
			cfg.Replica.SegmentBytes = 64 << 10 // keeps the copies small
			m := start(t, cfg)
			put(t, m.Member, "/a", "1")
			m.closeOnce(t)
		}
		images := crashImages(t, startAndWrite)
		require.NotEmpty(t, images)
		for _, dir := range images {
			startAndWrite(dir)
		}
	})
}

// crashImages calls run with an empty directory, and returns a copy of the directory from before each disk operation.
func crashImages(t *testing.T, run func(dir string)) (images []string) {
	dir := t.TempDir()
	do := durable.Do
	defer func() { durable.Do = do }()
	var mu sync.Mutex
	durable.Do = func(op, path string, f func() error) error {
		mu.Lock()
		defer mu.Unlock()
		image := t.TempDir()
		assert.NoError(t, os.CopyFS(image, os.DirFS(dir)))
		images = append(images, image)
		return do(op, path, f)
	}
	run(dir)
	return images
}

// A request to a peer that accepts the connection but never responds is canceled with its context.
func TestPeerQueryStopsWhenContextIsCanceled(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		unresponsive, err := c.memory.Host("n2").Listen("n2:2380")
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		_, err = replica.QueryClusterInfo(ctx, c.memory.Host("n1"), "n2:2380")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, unresponsive.Close())
	})
}
