package etcdv3

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/httpd"
	"holdfast/httpd/etcdv2"
	"holdfast/internal/clustertest"
	"holdfast/node"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// member is a running member and a client of it.
type member struct {
	client
	t       *testing.T
	name    string
	network *transporttest.Memory
	node    *node.Node
	server  *httpd.Server
	api     Config
	audit   lockedBuffer
	abort   func() // see [clustertest.Node.Abort]
}

type client struct {
	pb.KVClient
	pb.WatchClient
	pb.LeaseClient
	pb.ClusterClient
	pb.MaintenanceClient
	pb.AuthClient
	conn *grpc.ClientConn
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// startCluster starts members on an in-memory network, and returns them with the leader first.
func startCluster(t *testing.T, size int, limits httpd.Limits) []*member {
	return startConfigured(t, size, limits, func(int, *node.Config, *Config) {})
}

// startConfigured is like startCluster, but calls configure with the number and the configuration of each member.
func startConfigured(t *testing.T, size int, limits httpd.Limits, configure func(int, *node.Config, *Config)) []*member {
	members := make([]*member, size)
	var c *clustertest.Cluster
	c = clustertest.New(t, clustertest.Config{Members: size, NewServer: func(n *clustertest.Node) clustertest.Server {
		m := members[slices.Index(c.Nodes, n)]
		m.node = n.Node
		m.server = httpd.New(m.node, httpd.Config{Limits: limits, Audit: &m.audit})
		m.server.Mount(etcdv2.API(m.node), API(m.node, nil, m.api))
		return m.server
	}})
	for i, n := range c.Nodes {
		m := &member{t: t, name: n.Config.Name, network: c.Network, abort: n.Abort}
		m.api = Config{
			ProgressInterval: MinProgressInterval,
			WriteSnapshot:    func(_ context.Context, w io.Writer, s *node.Snapshot) error { return s.WriteArchive(w) },
		}
		configure(i, &n.Config, &m.api)
		m.client = m.connect("client")
		members[i] = m
	}
	c.Start()
	leader := slices.Index(c.Nodes, c.Leader())
	members[0], members[leader] = members[leader], members[0]
	return members
}

func startMember(t *testing.T, limits httpd.Limits) *member { return startCluster(t, 1, limits)[0] }

func (m *member) dial(from string) net.Conn {
	c, err := m.network.Host(from).Dial(m.t.Context(), m.name+":2379")
	require.NoError(m.t, err)
	m.t.Cleanup(func() { _ = c.Close() })
	return c
}

// connect returns a client on the host from.
func (m *member) connect(from string) client {
	conn, err := grpc.NewClient("passthrough:///"+m.name+":2379", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(m.network.Host(from).Dial), grpc.WithStaticStreamWindowSize(64<<10),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30), grpc.MaxCallSendMsgSize(1<<30)))
	require.NoError(m.t, err)
	m.t.Cleanup(func() { _ = conn.Close() })
	return client{
		KVClient:          pb.NewKVClient(conn),
		WatchClient:       pb.NewWatchClient(conn),
		LeaseClient:       pb.NewLeaseClient(conn),
		ClusterClient:     pb.NewClusterClient(conn),
		MaintenanceClient: pb.NewMaintenanceClient(conn),
		AuthClient:        pb.NewAuthClient(conn),
		conn:              conn,
	}
}

func (m *member) put(key string, value []byte) int64 {
	r, err := m.Put(m.t.Context(), &pb.PutRequest{Key: []byte(key), Value: value})
	require.NoError(m.t, err)
	return r.Header.Revision
}

// watch opens a stream with one watch.
func (m *member) watch(ctx context.Context, r *pb.WatchCreateRequest) pb.Watch_WatchClient {
	stream, err := m.Watch(ctx)
	require.NoError(m.t, err)
	require.NoError(m.t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	require.True(m.t, next(m.t, stream).Created)
	return stream
}

func next[T any](t *testing.T, stream interface{ Recv() (*T, error) }) *T {
	t.Helper()
	r, err := stream.Recv()
	require.NoError(t, err)
	return r
}

func errorOf[T any](_ T, err error) error { return err }

// await waits until the server's counters meet a condition.
func (m *member) await(condition func(httpd.Stats) bool) {
	m.t.Helper()
	require.Eventually(m.t, func() bool { return condition(m.server.Stats()) }, time.Minute, time.Millisecond)
}

// everything is the key and the range end that select all keys.
var everything = []byte{0}
