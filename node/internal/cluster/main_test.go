package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/invariant"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/transport/peer"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// Close must stop all goroutines of a member.
func TestMain(m *testing.M) {
	invariant.Enable()
	bubble.SkipSyncs()
	// raft never completes some futures at shutdown, which leaks the goroutines waiting for them.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"))
}

// fixture is the network and the disks of the nodes in one test.
type fixture struct {
	t            *testing.T
	memory       *transporttest.Memory
	memoryGossip *memoryGossip
	dir          string
	initial      []InitialMember // the initial cluster of static members: n1 to n3, unless a test changes it
	fatal        chan error      // fatal errors of the members that use growingConfig
}

// runTest runs a test in virtual time.
func runTest(t *testing.T, test func(*testing.T, *fixture)) {
	bubble.Test(t, func(t *testing.T) { test(t, newFixture(t)) })
}

func newFixture(t *testing.T) *fixture {
	c := &fixture{
		t:            t,
		memory:       transporttest.NewMemory(),
		memoryGossip: &memoryGossip{nodes: map[string]*gossipNode{}},
		dir:          t.TempDir(),
		fatal:        make(chan error, 8),
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.initial = append(c.initial, InitialMember{Name: name, PeerURLs: []string{"http://" + name + ":2380"}})
	}
	return c
}

// singleConfig returns the configuration of a single-member cluster. The other configurations are based on it.
func (c *fixture) singleConfig(host, dir string) Config {
	cfg := Config{
		Name:       "default",
		DataDir:    dir,
		Network:    c.memory.Host(host),
		ListenPeer: []string{host + ":2380"},
		PeerURLs:   []string{"http://" + host + ":2380"},
		ClientURLs: []string{"http://" + host + ":2379"},
		Token:      "t",
		Fatal:      func(err error) { c.t.Errorf("fatal: %v", err) },
		Log:        logs.New(logs.Options{Output: os.Stderr}),
	}
	cfg.Replica.ElectionTimeout = 250 * time.Millisecond
	return cfg
}

// config returns the configuration of a server that discovers the others through gossip.
func (c *fixture) config(name string) Config {
	cfg := c.singleConfig(name, filepath.Join(c.dir, name))
	cfg.Name = name
	cfg.Mode = Server
	cfg.StartGossip = c.memoryGossip.start
	return cfg
}

// staticConfig returns the configuration of static member i, from 1.
func (c *fixture) staticConfig(i int) Config {
	name := fmt.Sprintf("n%d", i)
	cfg := c.singleConfig(name, c.data(i))
	cfg.Name = name
	cfg.Initial = c.initial
	return cfg
}

// growingConfig is like staticConfig, but all members other than the first join an existing cluster.
func (c *fixture) growingConfig(i int) Config {
	cfg := c.staticConfig(i)
	if i > 1 {
		cfg.Existing = true
		cfg.Initial = append(slices.Clone(c.initial), InitialMember{Name: cfg.Name, PeerURLs: cfg.PeerURLs})
	}
	cfg.Fatal = func(err error) { c.fatal <- err }
	return cfg
}

func (c *fixture) data(i int) string { return filepath.Join(c.dir, fmt.Sprint(i)) }

func (c *fixture) startStatic(i int) *running { return start(c.t, c.staticConfig(i)) }

// startGrowing starts n1 as the only initial member.
func (c *fixture) startGrowing() *running {
	c.initial = c.initial[:1]
	return start(c.t, c.growingConfig(1))
}

// waitTimeout is how long tests wait for a condition.
const waitTimeout = 3 * time.Minute

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !condition(); time.Sleep(2 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "%s: not in time", what)
	}
}

// openMember starts a static member without the rest of a node.
func openMember(ctx context.Context, cfg Config) (*Member, error) {
	mgr := newManager(cfg)
	if err := mgr.open(ctx); err != nil {
		return nil, errors.Join(err, mgr.Close())
	}
	return mgr.member, nil
}

// start starts a member, which must succeed. The test or its cleanup closes it.
func start(t *testing.T, cfg Config) *running {
	t.Helper()
	m, err := openMember(context.Background(), cfg)
	require.NoError(t, err)
	r := &running{Member: m}
	t.Cleanup(func() { r.closeOnce(t) })
	return r
}

type running struct {
	*Member
	once sync.Once
}

func (r *running) closeOnce(t *testing.T) {
	t.Helper()
	r.once.Do(func() { require.NoError(t, r.Close()) })
}

// withLog returns a configuration whose log is also written to a buffer.
func withLog(cfg Config) (Config, *logBuffer) {
	kept := &logBuffer{}
	cfg.Log = logs.New(logs.Options{Output: io.MultiWriter(os.Stderr, kept)})
	return cfg, kept
}

// logBuffer collects what a member logs.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) contains(part string) bool { return l.count(part) > 0 }

func (l *logBuffer) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), part)
}

// waitPublished waits until m has applied the attributes of the named members.
func waitPublished(t *testing.T, m *running, names ...string) {
	t.Helper()
	eventually(t, "published", func() bool {
		members, version, _ := m.Replica().Cluster()
		known := 0
		for _, k := range members {
			if k.Name != "" && len(k.ClientURLs) > 0 {
				known++
			}
		}
		return version != "" && known == len(names)
	})
	members, version, _ := m.Replica().Cluster()
	require.Equal(t, apiVersion, version)
	byName := map[string]kernel.Member{}
	for _, k := range members {
		byName[k.Name] = k
	}
	for _, name := range names {
		k := byName[name]
		require.Equal(t, formation.StaticMemberID("http://"+name+":2380", "t"), k.ID, name)
		require.Equal(t, []string{"http://" + name + ":2380"}, k.PeerURLs, name)
		require.Equal(t, []string{"http://" + name + ":2379"}, k.ClientURLs, name)
	}
}

// writeUntilSnapshot writes until a snapshot includes everything that m had applied. Waiting is not enough, because the
// threshold for the next snapshot grows with the state.
func writeUntilSnapshot(t *testing.T, m *running) {
	t.Helper()
	applied := uint64(m.Replica().Metrics().Applied)
	eventually(t, "a snapshot", func() bool {
		put(t, m.Member, "/filler", "1")
		return m.Replica().Metrics().SnapshotIndex >= applied
	})
}

// files returns the paths of all files below a directory.
func files(t *testing.T, dir string) (list []string) {
	require.NoError(t, filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		if path != dir {
			list = append(list, strings.TrimPrefix(path, dir+"/"))
		}
		return err
	}))
	return list
}

// Entries of a data directory, as documented in docs/internals/formats.md.
const (
	memberDir   = "member"
	logDir      = "log"
	idFile      = "id"
	tmpDir      = "holdfast-tmp"
	lockFile    = "LOCK"
	keystoreDir = "keystore"
	leftPrefix  = "left-"
)

// readIdentity returns the identity in a data directory.
func readIdentity(dir string) (datadir.Identity, error) {
	id, _, err := datadir.LoadIdentity(dir)
	return id, err
}

// openAndClose creates or validates a data directory, as the start of a node does.
func openAndClose(path string) error {
	dir := datadir.New(path)
	return errors.Join(dir.Open(nil /* log */), dir.Close())
}

// fakePeer serves a fixed response to one RPC on the peer port of host, until the test ends.
func fakePeer[R any](c *fixture, host string, method peer.Method[struct{}, R], response R) {
	mux, err := listenPeer(c.config(host), transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel})
	require.NoError(c.t, err)
	server := peer.NewServer(method.Service, mux, callTimeout)
	method.Handle(server, func(context.Context, peer.Caller, struct{}) (R, error) { return response, nil })
	go server.Serve(c.t.Context())
	c.t.Cleanup(func() { require.NoError(c.t, mux.Close()) })
}

// clusterInfoMethod is the RPC that replica.QueryClusterInfo calls.
var clusterInfoMethod = peer.Method[struct{}, replica.ClusterInfo]{
	Service: members.Service,
	Name:    "cluster-info",
	Access:  peer.Servers,
}

// resolving returns a Config.LookupHost that resolves name to hosts. The other names of the in-memory network resolve
// to themselves.
func resolving(name string, hosts ...string) func(context.Context, string) ([]string, error) {
	return func(_ context.Context, host string) ([]string, error) {
		if host == name {
			return hosts, nil
		}
		return []string{host}, nil
	}
}
