package replica

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// testTimeout is how long tests wait for a condition. Elections are randomized, and a round can take several seconds in
// the tests of slow disks and networks, so it must allow for dozens of split votes in a row.
const testTimeout = 3 * time.Minute

// testCluster is a cluster of in-process members on an in-memory network, with real logs on disk.
type testCluster struct {
	t         *testing.T
	memory    *transporttest.Memory
	dir       string
	peers     []members.Peer
	configure func(*Config)
	live      []*Replica // nil entries are stopped members
	muxes     []*transport.Mux
}

// newCluster starts n members, and waits until they serve clients. It must be called within bubble.Test.
func newCluster(t *testing.T, n int, configure func(*Config)) *testCluster {
	c := newStoppedCluster(t, n, configure)
	for i := range n {
		c.start(i)
	}
	c.setUp()
	return c
}

// newStoppedCluster is like newCluster, but starts no member.
func newStoppedCluster(t *testing.T, n int, configure func(*Config)) *testCluster {
	synctest.Wait() // panics if the test uses the real clock
	c := &testCluster{
		t:         t,
		memory:    transporttest.NewMemory(),
		dir:       t.TempDir(),
		configure: configure,
		live:      make([]*Replica, n),
		muxes:     make([]*transport.Mux, n),
	}
	for i := range n {
		c.peers = append(c.peers, members.Peer{ID: uint64(i + 1), Addr: fmt.Sprintf("n%d:2380", i)})
	}
	t.Cleanup(func() {
		for i := range n {
			c.stop(i)
		}
	})
	return c
}

func (c *testCluster) start(i int) {
	c.t.Helper()
	nw := c.memory.Host(fmt.Sprintf("n%d", i))
	ln, err := nw.Listen(c.peers[i].Addr)
	require.NoError(c.t, err)
	dir := filepath.Join(c.dir, fmt.Sprint(i))
	require.NoError(c.t, os.MkdirAll(dir, 0o700))
	c.muxes[i] = transport.NewMux(ln, transport.ClusterIdentity{Cluster: 99, Lineage: kernel.Lineage{9}})
	cfg := Config{
		ID: c.peers[i].ID, ClusterID: 99, Dir: dir, Network: nw, Mux: c.muxes[i], Addr: c.peers[i].Addr, Voters: c.peers,
		Options: Options{ElectionTimeout: 250 * time.Millisecond, Tick: 50 * time.Millisecond},
		Fatal:   func(err error) { c.t.Errorf("member %d: fatal: %v", i, err) },
	}
	if c.configure != nil {
		c.configure(&cfg)
	}
	c.live[i], err = Open(cfg)
	require.NoError(c.t, err)
}

func (c *testCluster) stop(i int) {
	if r := c.live[i]; r != nil {
		c.live[i] = nil
		require.NoError(c.t, r.Close())
	}
}

// isolate cuts member i off from all others.
func (c *testCluster) isolate(i int) {
	for other := range c.live {
		if other != i {
			c.memory.Cut(fmt.Sprint("n", i), fmt.Sprint("n", other))
		}
	}
}

// setUp sets up the cluster, and waits until all members serve clients.
func (c *testCluster) setUp() {
	c.t.Helper()
	var commands []kernel.Command
	for _, p := range c.peers {
		commands = append(commands, &kernel.AddMember{Member: kernel.Member{
			ID: p.ID, Name: p.Addr, PeerURLs: []string{"http://" + p.Addr}, ClientURLs: []string{"http://" + p.Addr},
		}})
	}
	for _, command := range append(commands, &kernel.SetClusterVersion{Version: "3.4.0"}) {
		c.eventually("set up", func() bool {
			_, err := c.live[0].Propose(context.Background(), Internal(), command)
			return err == nil
		})
	}
	for _, r := range c.live {
		c.eventually("ready", func() bool { return r.gate.checkServing() == nil && r.gate.synced.Load() })
	}
}

func (c *testCluster) eventually(what string, f func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(testTimeout)
	for !f() {
		require.True(c.t, time.Now().Before(deadline), "%s: not in time", what)
		time.Sleep(2 * time.Millisecond)
	}
}

// spinUntil waits for a condition without sleeping. Use it while the test holds a lock of a member, because virtual time
// stands still as long as a goroutine waits for a mutex.
func spinUntil(f func() bool) {
	for !f() {
		runtime.Gosched()
	}
}

// leader returns the index of the running member that is the leader.
func (c *testCluster) leader() int {
	c.t.Helper()
	found := -1
	c.eventually("a leader", func() bool {
		for i, r := range c.live {
			if r != nil && r.currentRaft().State() == raft.Leader {
				found = i
			}
		}
		return found >= 0
	})
	return found
}

// compactedThrough returns the highest index that member i has only in a snapshot.
func (c *testCluster) compactedThrough(i int) uint64 {
	c.t.Helper()
	first, err := c.live[i].stores.log.FirstIndex()
	require.NoError(c.t, err)
	if first == 0 { // a snapshot of the last entry can empty the log
		return c.live[i].stores.newestSnapshotIndex()
	}
	return first - 1
}

func set(path, value string) kernel.Command {
	return &kernel.KeyCommand{Op: kernel.OpSet, Path: path, Value: value}
}

func encoded(c kernel.Command) []byte {
	b, err := kernel.AppendCommand(nil, c)
	if err != nil {
		panic(err)
	}
	return b
}

// put writes until the write is acknowledged. After an unknown outcome it writes the same value
// again.
func (c *testCluster) put(r *Replica, path, value string) ProposeResult {
	c.t.Helper()
	return c.propose(r, set(path, value))
}

// propose retries a command until it succeeds, because an election may be in progress.
func (c *testCluster) propose(r *Replica, command kernel.Command) ProposeResult {
	c.t.Helper()
	var result ProposeResult
	c.eventually("a write", func() bool {
		var err error
		result, err = r.Propose(context.Background(), Unprivileged(), command)
		if err != nil && !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrNotReady) {
			require.ErrorIs(c.t, err, ErrNoLeader)
		}
		return err == nil
	})
	require.Nil(c.t, result.Err)
	return result
}

func value(v View, path string) string {
	n, rejected := v.Get(path)
	if rejected != nil {
		return "refused: " + rejected.Error()
	}
	return n.Value
}

// raft never completes the futures of entries that are committed and not yet applied when it stops.
// Each of them leaves a goroutine that waits for it, see Await.
func TestMain(m *testing.M) {
	invariant.Enable()
	bubble.SkipSyncs()
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"))
}
