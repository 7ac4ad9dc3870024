package httpd

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// slowDisks delays the syncs of the files below the directory that is stored in the result.
func slowDisks(t *testing.T, delay time.Duration) *atomic.Value {
	var dir atomic.Value
	dir.Store("none")
	original := durable.Do
	durable.Do = func(op, path string, do func() error) error {
		// The identity file can be synced under the replica's state mutex, whose waiters would stop virtual time.
		isIdentity := strings.HasPrefix(filepath.Base(path), "id")
		if op == "sync" && !isIdentity && strings.HasPrefix(path, dir.Load().(string)) {
			time.Sleep(delay)
		}
		return original(op, path, do)
	}
	t.Cleanup(func() { durable.Do = original })
	return &dir
}

// writeFor writes through conn for the given time, and returns the IDs of the members that responded.
func writeFor(t *testing.T, conn *grpc.ClientConn, d time.Duration) map[uint64]bool {
	members := map[uint64]bool{}
	for began := time.Now(); time.Since(began) < d; time.Sleep(100 * time.Millisecond) {
		response, err := pb.NewKVClient(conn).Put(t.Context(), &pb.PutRequest{Key: []byte("k")})
		require.NoError(t, err)
		members[response.Header.MemberId] = true
	}
	return members
}

// openStreams opens a v2 watch, a v3 watch that requires a leader, and a keepalive stream through the agent. The result
// waits until all have ended in a way that makes clients reopen them.
func (c *testCluster) openStreams(ctx context.Context) (awaitEnd func()) {
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	v2 := c.dial(4).watch("/v2/keys/quiet?wait=true&stream=true")
	conn := c.dialGRPC(4)
	watch, err := pb.NewWatchClient(conn).Watch(ctx)
	require.NoError(c.t, err)
	renewals, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	require.NoError(c.t, err)
	require.NoError(c.t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
	_, err = renewals.Recv()
	require.NoError(c.t, err)
	return func() {
		_, err := io.ReadAll(v2)
		assert.NoError(c.t, err)
		for _, err := range []error{watch.RecvMsg(&pb.WatchResponse{}), renewals.RecvMsg(&pb.LeaseKeepAliveResponse{})} {
			assert.Equal(c.t, codes.Unavailable, status.Code(err), err)
			assert.NotErrorIs(c.t, err, rpctypes.ErrGRPCNoLeader)
		}
	}
}

func TestClientAgentKeepsStreamsIfAllDisksAreSlow(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		slowDisks(t, time.Second).Store("") // a prefix of every path
		c := newTestCluster(t)
		c.clientAgent(1, 2, 3)
		var ended atomic.Int32
		for range 3 {
			watch, err := pb.NewWatchClient(c.dialGRPC(4)).Watch(t.Context())
			require.NoError(t, err)
			go func() {
				_, _ = watch.Recv()
				ended.Add(1)
			}()
		}
		writeFor(t, c.dialGRPC(4), 90*time.Second)
		assert.Zero(t, ended.Load())
	})
}
