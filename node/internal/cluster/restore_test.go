package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/require"
)

// backup runs the three static members, and returns the state that they leave in their directories, and its keys.
func (c *fixture) backup() (*kernel.State, []string) {
	keys := c.populate(func(*Config) {})
	stopped, err := replica.OpenStopped(datadir.RaftPath(c.data(1)), io.Discard)
	require.NoError(c.t, err)
	require.NoError(c.t, stopped.Close())
	return stopped.State, keys
}

// restored describes member i, from 1, of a restore for the members in list.
func restored(state *kernel.State, list []InitialMember, i int) *RestoredMember {
	r := &RestoredMember{State: state, Self: uint64(i)}
	for position, m := range list {
		r.Members = append(r.Members, kernel.Member{ID: uint64(position + 1), Name: m.Name, PeerURLs: m.PeerURLs})
	}
	return r
}

// restore replaces the data of the given static members.
func (c *fixture) restore(state *kernel.State, numbers ...int) {
	for _, i := range numbers {
		require.NoError(c.t, os.RemoveAll(datadir.RaftPath(c.data(i))))
		require.NoError(c.t, restored(state, c.initial, i).Create(c.data(i)))
	}
}

// startAsync starts a member that may wait for its peers, and sends it on the result once it has started.
func startAsync(t *testing.T, cfg Config) <-chan *running {
	started := make(chan *running, 1)
	go func() {
		m, err := openMember(t.Context(), cfg)
		if err != nil {
			if t.Context().Err() == nil {
				t.Error(err)
			}
			return
		}
		r := &running{Member: m}
		t.Cleanup(func() { r.closeOnce(t) })
		started <- r
	}()
	return started
}

func requireNotServing(t *testing.T, m *running) {
	t.Helper()
	time.Sleep(10 * time.Second)
	require.False(t, m.Replica().Status().Ready)
}

func TestRestoreOnEveryMemberFormsOneCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		state, keys := c.backup()
		var lineages []kernel.Lineage
		for round := range 2 { // the whole procedure can be repeated
			c.restore(state, 1, 2, 3)
			first := c.startStatic(1)
			requireNotServing(t, first)
			bare := c.staticConfig(2) // as in etcd's guide
			bare.Initial = nil
			bare.PeerURLs = []string{"http://localhost:2380"}
			bare.DefaultPeerURLs = true
			joined := c.staticConfig(3) // as in kubeadm's manifests
			joined.Initial = c.initial[1:]
			joined.Existing = true
			members := []*running{first, start(t, bare), start(t, joined)}

			key := fmt.Sprint("/new", round)
			require.Greater(t, put(t, first.Member, key, "1").Event.Index, state.Index()+1e8)
			for _, m := range members {
				requireKeys(t, m, append(keys, key)...)
				require.Len(t, m.Replica().Voters(), 3)
				_, failure := m.Replica().Applied().Get(fmt.Sprint("/new", round-1))
				require.NotNil(t, failure)
			}
			lineage := first.Replica().Identity().Lineage
			require.NotContains(t, append(lineages, state.Lineage()), kernel.Lineage(lineage))
			lineages = append(lineages, lineage)
			for _, m := range members {
				m.closeOnce(t)
			}
		}
	})
}

// The member with the mistake never serves, and joins once it is restored like the others.
func TestRestoredClusterExcludesMemberWithMistake(t *testing.T) {
	for name, mistake := range map[string]func(*fixture, *kernel.State){
		"not restored": func(*fixture, *kernel.State) {},
		"other file":   func(c *fixture, _ *kernel.State) { c.restore(kernel.New(), 3) },
		"other list": func(c *fixture, state *kernel.State) {
			require.NoError(c.t, os.RemoveAll(c.data(3)))
			list := append(c.initial[:3:3], InitialMember{Name: "n4", PeerURLs: []string{"http://n4:2380"}})
			require.NoError(c.t, restored(state, list, 3).Create(c.data(3)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				state, keys := c.backup()
				c.restore(state, 1, 2)
				mistake(c, state)
				third := c.startStatic(3)
				first := c.startStatic(1)
				requireKeys(t, c.startStatic(2), keys...)
				put(t, first.Member, "/new", "1")
				requireNotServing(t, third)

				third.closeOnce(t)
				c.restore(state, 3)
				requireKeys(t, c.startStatic(3), append(keys, "/new")...)
			})
		})
	}
}

// Restoring one machine at a time never leaves two clusters with a leader.
func TestRestoredMemberWaitsWhileOldClusterHasLeader(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		state, keys := c.backup()
		second := c.startStatic(2)
		put(t, c.startStatic(3).Member, "/old", "1")
		c.restore(state, 1)
		started := startAsync(t, c.staticConfig(1))
		time.Sleep(time.Minute)
		require.Empty(t, started)

		second.closeOnce(t)
		c.restore(state, 2)
		c.startStatic(2)
		requireKeys(t, <-started, keys...)
	})
}

func TestRestoredMemberWaitsForElection(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		state, keys := c.backup()
		c.restore(state, 1, 2, 3)
		first := c.startStatic(1)
		second := c.startStatic(2)
		requireKeys(t, first, keys...)
		second.closeOnce(t)
		time.Sleep(time.Second) // the first member has no leader now
		started := startAsync(t, c.staticConfig(3))
		time.Sleep(DefaultBootstrapTimeout / 2)
		c.startStatic(2)
		requireKeys(t, <-started, keys...)
	})
}

func TestEmptiedMembersFormNoClusterNextToRestoredMember(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		state, _ := c.backup()
		c.restore(state, 1)
		first := c.startStatic(1)
		for i := 2; i <= 3; i++ {
			require.NoError(t, os.RemoveAll(c.data(i)))
			started := startAsync(t, c.staticConfig(i))
			time.Sleep(time.Minute)
			first.closeOnce(t)
			time.Sleep(DefaultBootstrapTimeout / 2)
			first = c.startStatic(1)
			require.Empty(t, started)
		}
	})
}

func TestEmptiedMembersWaitForPeerThatStartsLater(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		state, _ := c.backup()
		c.restore(state, 1)
		var started []<-chan *running
		for i := 2; i <= 3; i++ {
			remove(t, c.data(i), memberDir)
			started = append(started, startAsync(t, c.staticConfig(i)))
		}
		time.Sleep(3 * time.Second)
		c.startStatic(1)
		time.Sleep(time.Minute)
		require.Empty(t, started[0])
		require.Empty(t, started[1])
	})
}

// As in kubeadm's manifests, the first member lists only itself.
func TestEmptiedFirstMemberFormsNoSecondCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		second := c.join(first, 2)
		third := c.join(first, 3)
		first.closeOnce(t)
		put(t, second.Member, "/a", "1")
		require.NoError(t, os.RemoveAll(c.data(1)))

		cfg, log := withLog(c.growingConfig(1))
		started := startAsync(t, cfg)
		time.Sleep(time.Minute)
		require.Empty(t, started)
		require.True(t, log.contains("not creating a new cluster"))

		second.closeOnce(t)
		third.closeOnce(t)
		put(t, (<-started).Member, "/b", "2")
	})
}

// A cluster that was restored has another cluster ID, so only the name shows whether the address was reused.
func TestSoleMemberWaitsOnlyForClusterThatListsItsName(t *testing.T) {
	for name, waits := range map[string]bool{"n1": true, "unrelated": false} {
		runTest(t, func(t *testing.T, c *fixture) {
			c.restore(kernel.New(), 2, 3)
			c.startStatic(2)
			put(t, c.startStatic(3).Member, "/a", "1")
			cfg := c.staticConfig(1)
			cfg.Name = name
			cfg.Initial = nil
			started := startAsync(t, cfg)
			time.Sleep(time.Minute)
			require.Equal(t, waits, len(started) == 0, name)
		})
	}
}

func TestMemberThatIsRestoredAgainHasLostItsLog(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		state, _ := c.backup()
		c.restore(state, 1, 2, 3)
		members := []*running{c.startStatic(1), c.startStatic(2), c.startStatic(3)}
		eventually(t, "all have published", func() bool { return len(members[0].identity.Get().HadLog) == 3 })
		members[2].closeOnce(t)
		c.restore(state, 3)
		require.ErrorIs(t, startError(t, c.staticConfig(3)), ErrBootstrapped)

		// Even if no peer can report that at its start, its vote does not count.
		members[0].closeOnce(t)
		members[1].closeOnce(t)
		third := c.startStatic(3)
		requireNotServing(t, c.startStatic(1))
		requireNotServing(t, third)
	})
}

// A forced recovery of the forgotten member, or a flag that is left over from one, does not split the restored cluster.
func TestForceNewClusterDoesNotSplitRestore(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		state, keys := c.backup()
		c.restore(state, 1, 2)
		forced := func(i int) Config {
			cfg := c.staticConfig(i)
			cfg.ForceNewCluster = true
			return cfg
		}
		first := start(t, forced(1))
		requireNotServing(t, first)
		requireKeys(t, start(t, forced(2)), keys...)
		require.ErrorIs(t, startError(t, forced(3)), ErrOtherCluster)
	})
}

func TestRestoredListMustCoverFlags(t *testing.T) {
	other := InitialMember{Name: "n4", PeerURLs: []string{"http://n4:2380"}}
	for name, test := range map[string]struct {
		members int
		flags   func(*Config)
		want    string
	}{
		"restored alone":   {members: 1, flags: func(*Config) {}, want: "--initial-cluster lists n2="},
		"restored for two": {members: 2, flags: func(*Config) {}, want: "--initial-cluster lists n3="},
		"other member": {
			members: 3,
			flags:   func(cfg *Config) { cfg.Initial = []InitialMember{cfg.Initial[0], other} },
			want:    "--initial-cluster lists n4=",
		},
		"directory of another member": {
			members: 3,
			flags:   func(cfg *Config) { cfg.PeerURLs = cfg.Initial[1].PeerURLs },
			want:    "a member other than the one at n2:2380",
		},
		"expects servers": {
			members: 1,
			flags:   func(cfg *Config) { cfg.Initial, cfg.BootstrapExpect = nil, 3 },
			want:    "--bootstrap-expect is 3",
		},
		"joins servers": {
			members: 1,
			flags:   func(cfg *Config) { cfg.Initial, cfg.RetryJoin = nil, []string{"n1:2380", "n2:2380"} },
			want:    "--retry-join lists n2:2380",
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				require.NoError(t, restored(kernel.New(), c.initial[:test.members], 1).Create(c.data(1)))
				cfg := c.staticConfig(1)
				portInUse := cfg // a failed start must not use up the check
				portInUse.Initial = nil
				portInUse.ListenPeer = []string{"n1:2380", "n1:2380"}
				require.ErrorContains(t, startError(t, portInUse), "peer port")
				test.flags(&cfg)
				for range 2 {
					err := startError(t, cfg)
					require.ErrorIs(t, err, ErrRestoreMismatch)
					require.ErrorContains(t, err, test.want)
				}
			})
		})
	}
}

// Kubernetes' procedure restores without flags, so the member has etcd's default URL until it starts.
func TestSoleRestoredMemberRegistersItsPeerURLs(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "n1"} {
		runTest(t, func(t *testing.T, c *fixture) {
			list := []InitialMember{{Name: "default", PeerURLs: []string{"http://localhost:2380"}}}
			require.NoError(t, restored(kernel.New(), list, 1).Create(c.data(1)))
			cfg := c.singleConfig(host, c.data(1))
			cfg.Name = "renamed"
			cfg.PeerURLs = []string{"https://" + host + ":2380"}
			cfg.Initial = []InitialMember{{Name: cfg.Name, PeerURLs: cfg.PeerURLs}}
			requirePeerURLs(t, start(t, cfg).Member, cfg.Name, cfg.PeerURLs...)
		})
	}
}

var errInjected = errors.New("injected disk error")

// failingDisk runs f with the disk operations failing that fails selects, numbered from 0. It reports whether any did.
func failingDisk(fails func(op int) bool, f func()) (failed bool) {
	do := durable.Do
	defer func() { durable.Do = do }()
	count := 0
	durable.Do = func(op, path string, run func() error) error {
		count++
		if fails(count - 1) {
			failed = true
			return errInjected
		}
		return do(op, path, run)
	}
	f()
	return failed
}

// member/ and raft/ behave as in the guides of etcd and Consul.
func TestMovingAndRemovingDirectories(t *testing.T) {
	for name, test := range map[string]struct {
		change func(t *testing.T, dir string, restart func())
		keeps  bool
	}{
		"member is removed": {change: func(t *testing.T, dir string, _ func()) { remove(t, dir, "member") }},
		"raft is removed":   {change: func(t *testing.T, dir string, _ func()) { remove(t, dir, "raft") }},
		"raft is emptied": {change: func(t *testing.T, dir string, _ func()) {
			remove(t, dir, "raft")
			require.NoError(t, os.Mkdir(filepath.Join(dir, "raft"), 0o700))
		}},
		"member is moved to a new data directory": {keeps: true, change: func(t *testing.T, dir string, _ func()) {
			require.NoError(t, os.Rename(dir, dir+".old"))
			require.NoError(t, os.Mkdir(dir, 0o700))
			require.NoError(t, os.Rename(dir+".old/member", dir+"/member"))
		}},
		"the directory is copied": {keeps: true, change: func(t *testing.T, dir string, _ func()) {
			require.NoError(t, os.Rename(dir, dir+".old"))
			require.NoError(t, os.CopyFS(dir, os.DirFS(dir+".old")))
		}},
		"member is moved away and back": {keeps: true, change: func(t *testing.T, dir string, restart func()) {
			require.NoError(t, os.Rename(dir+"/member", dir+"/member.bak"))
			restart()
			remove(t, dir, "member")
			remove(t, dir, "raft")
			require.NoError(t, os.Rename(dir+"/member.bak", dir+"/member"))
		}},
		"raft is removed by mistake": {keeps: true, change: func(t *testing.T, dir string, restart func()) {
			for range 2 {
				remove(t, dir, "raft")
				restart()
			}
			remove(t, dir, "member")
			require.NoError(t, os.Rename(dir+"/member.removed", dir+"/member"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				cfg := c.singleConfig("n1", c.data(1))
				m := start(t, cfg)
				put(t, m.Member, "/a", "1")
				m.closeOnce(t)
				test.change(t, cfg.DataDir, func() { start(t, cfg).closeOnce(t) })
				m = start(t, cfg)
				put(t, m.Member, "/b", "1")
				_, failure := m.Replica().Applied().Get("/a")
				require.Equal(t, test.keeps, failure == nil)
			})
		})
	}
}

func remove(t *testing.T, dir, name string) {
	t.Helper()
	require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
}
