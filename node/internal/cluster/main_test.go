package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// Close must stop all goroutines of a member.
func TestMain(m *testing.M) {
	// raft never completes some futures at shutdown, which leaks the goroutines waiting for them.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"))
}

// waitTimeout is how long tests wait for a condition.
const waitTimeout = 3 * time.Minute

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !condition(); time.Sleep(2 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "%s: not in time", what)
	}
}

// start starts a member, which must succeed. The test or its cleanup closes it.
func start(t *testing.T, cfg Config) *running {
	t.Helper()
	m, err := Start(context.Background(), cfg)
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

// single returns the configuration of a single member and its log output.
func single(t *testing.T, nw transport.Network, dir string) (Config, *logBuffer) {
	cfg := config(t, nw, dir, "n1:2380")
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

func (l *logBuffer) contains(part string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), part)
}

// staticCluster is the configuration of a static cluster of three members in one process.
type staticCluster struct {
	t       *testing.T
	memory  *transporttest.Memory
	dir     string
	initial []InitialMember
}

func newStaticCluster(t *testing.T) *staticCluster {
	c := &staticCluster{t: t, memory: transporttest.NewMemory(), dir: t.TempDir()}
	for i := 1; i <= 3; i++ {
		c.initial = append(c.initial, InitialMember{
			Name:     fmt.Sprintf("n%d", i),
			PeerURLs: []string{fmt.Sprintf("http://n%d:2380", i)},
		})
	}
	return c
}

// config returns the configuration of member i, from 1.
func (c *staticCluster) config(i int) Config {
	name := fmt.Sprintf("n%d", i)
	cfg := config(c.t, c.memory.Host(name), c.data(i), name+":2380")
	cfg.Name = name
	cfg.Initial = c.initial
	cfg.ClientURLs = []string{"http://" + name + ":2379"}
	cfg.Replica.ElectionTimeout = 250 * time.Millisecond
	return cfg
}

func (c *staticCluster) data(i int) string { return filepath.Join(c.dir, fmt.Sprint(i)) }

func (c *staticCluster) start(i int) *running { return start(c.t, c.config(i)) }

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
	raftDir     = "raft"
	logDir      = "log"
	idFile      = "id"
	tmpDir      = "tmp"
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
	return errors.Join(dir.Open(), dir.Close())
}
