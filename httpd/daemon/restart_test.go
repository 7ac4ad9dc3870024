package daemon

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

// runningNode is a node inside Run, and a client connection to it.
type runningNode struct {
	*node.Member
	conn *grpc.ClientConn
	stop func()
}

// runNode calls Run for a node of c, and returns once its client port is open.
func runNode(t *testing.T, c *clustertest.Cluster, placed *clustertest.Node) *runningNode {
	n := node.New(placed.Config)
	started := make(chan *node.Member)
	cfg := RunConfig{
		Node:    n,
		Server:  httpd.New(n, httpd.Config{Network: placed.ClientNetwork}),
		Started: func(m *node.Member) { started <- m },
		ClientPorts: func() ([]net.Listener, error) {
			l, err := placed.ClientNetwork.Listen(placed.ClientAddr)
			return []net.Listener{l}, err
		},
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, Run(ctx, cfg)) })
	conn, err := grpc.NewClient("passthrough:///"+placed.ClientAddr,
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(c.Dial))
	require.NoError(t, err)
	stop := sync.OnceFunc(func() {
		assert.NoError(t, conn.Close())
		cancel()
		running.Wait()
	})
	t.Cleanup(stop)
	return &runningNode{Member: <-started, conn: conn, stop: stop}
}

// runCluster runs all nodes of c, and waits until they are ready.
func runCluster(t *testing.T, c *clustertest.Cluster) (nodes []*runningNode) {
	c.Start()
	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		nodes = append(nodes, runNode(t, c, n))
	}
	for _, n := range nodes {
		require.True(t, n.WaitReady(t.Context()))
	}
	return nodes
}

func leads(n *runningNode) bool { return n.Status().State == "leader" }

// useUntil creates keys, reads them, watches them and renews a lease, until done is closed. Every call requires a
// leader, and must succeed at the first attempt.
func (n *runningNode) useUntil(t *testing.T, done <-chan struct{}, name string) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	kv := pb.NewKVClient(n.conn)
	key := []byte(name)
	watch, err := pb.NewWatchClient(n.conn).Watch(ctx)
	require.NoError(t, err)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}
	require.NoError(t, watch.Send(&pb.WatchRequest{RequestUnion: create}))
	_, err = watch.Recv()
	require.NoError(t, err)
	lease, err := pb.NewLeaseClient(n.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 5})
	require.NoError(t, err)
	renewals, err := pb.NewLeaseClient(n.conn).LeaseKeepAlive(ctx)
	require.NoError(t, err)

	for version := int64(1); ; version++ {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: key, Lease: lease.ID})
		require.NoError(t, err)
		read, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
		require.NoError(t, err)
		require.Equal(t, version, read.Kvs[0].Version)
		events, err := watch.Recv()
		require.NoError(t, err)
		require.Len(t, events.Events, 1)
		require.NoError(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID}))
		_, err = renewals.Recv()
		require.NoError(t, err)
		select {
		case <-done:
			return
		default:
		}
	}
}

func TestLeaderRestartIsInvisibleToOtherMembersClients(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := clustertest.New(t, clustertest.Config{Members: size})
				c.Network.SetRoundTrip(10 * time.Millisecond)
				nodes := runCluster(t, c)
				for round := range 5 {
					leader := slices.IndexFunc(nodes, leads)
					done := make(chan struct{})
					var clients sync.WaitGroup
					for client := range 3 * size {
						if n := nodes[client%size]; n != nodes[leader] {
							clients.Go(func() {
								time.Sleep(time.Duration(client) * 7 * time.Millisecond) // spreads the clients' phases
								n.useUntil(t, done, fmt.Sprint(round, "/", client))
							})
						}
					}
					time.Sleep(300 * time.Millisecond)
					nodes[leader].stop()
					nodes[leader] = runNode(t, c, c.Nodes[leader])
					close(done)
					nodes[leader].useUntil(t, done, fmt.Sprint(round)) // a starting member waits for the leader
					clients.Wait()
				}
			})
		})
	}
}

// A leader does not choose a successor that has just failed, and stops even if it has no successor.
func TestLeaderStopsDespiteUnreachableFollowers(t *testing.T) {
	for _, unreachable := range []int{1, 3, 4} {
		t.Run(fmt.Sprint(unreachable, " of 5"), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := clustertest.New(t, clustertest.Config{Members: 5})
				nodes := runCluster(t, c)
				leader := slices.IndexFunc(nodes, leads)
				for i := range unreachable {
					c.Isolate(c.Nodes[(leader+4-i)%5])
				}
				nodes[leader].stop()
				assert.Equal(t, unreachable == 1, slices.ContainsFunc(nodes, leads))
			})
		})
	}
}
