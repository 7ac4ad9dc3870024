package etcdv3

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/wal/durable"
)

func TestKeepAliveStreamEndsSoonAfterDenial(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		const forbidden, permitted = 1, 2
		m.connectJSON().script(
			"/lease/grant", `{"TTL": 60, "ID": 1}`, ok,
			"/kv/put", `{"key": 'z', "lease": 1}`, ok,
			"/lease/grant", `{"TTL": 60, "ID": 2}`, ok,
		)
		m.secure()
		ctx := metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, m.login("ann", m).token)

		// Later renewals are served, and further denials do not postpone the end.
		stream, err := m.LeaseKeepAlive(ctx)
		require.NoError(t, err)
		served := -1
		for ; err == nil && served < 10; served++ {
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: forbidden}) // Recv returns the error
			time.Sleep(denialDelay / 4)
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: permitted})
			_, err = stream.Recv()
		}
		assert.Positive(t, served)
		assert.ErrorIs(t, err, rpctypes.ErrGRPCPermissionDenied)

		// A client that has stopped sending does not wait. The clock is virtual.
		began := time.Now()
		stream, err = m.LeaseKeepAlive(ctx)
		require.NoError(t, err)
		require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: forbidden}))
		require.NoError(t, stream.CloseSend())
		assert.ErrorIs(t, errorOf(stream.Recv()), rpctypes.ErrGRPCPermissionDenied)
		assert.Less(t, time.Since(began), denialDelay)
	})
}

// The follower cannot apply anything behind a change that waits for its disk, and so depends on the leader's receipts.
func TestFollowerWithHungDiskRelaysKeepAlives(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var hungDir atomic.Pointer[string]
		recovered := make(chan struct{})
		original := durable.Do
		t.Cleanup(func() { durable.Do = original })
		durable.Do = func(op, path string, do func() error) error {
			if dir := hungDir.Load(); dir != nil && strings.HasPrefix(op, "sync") && strings.HasPrefix(path, *dir) {
				<-recovered
			}
			return original(op, path, do)
		}
		dirs := map[string]*string{}
		members := startConfigured(t, 3, httpd.Limits{}, func(_ int, cfg *node.Config, _ *Config) { dirs[cfg.Name] = &cfg.DataDir })
		leader, follower := members[0], members[1]
		const forbidden, permitted, missing = 1, 2, 3
		leader.connectJSON().script(
			"/lease/grant", `{"TTL": 60, "ID": 1}`, ok,
			"/kv/put", `{"key": 'z', "lease": 1}`, ok,
		)
		leader.secure()
		keepAlive := func(token string, ids ...int64) pb.Lease_LeaseKeepAliveClient {
			ctx := metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, token)
			stream, err := follower.LeaseKeepAlive(ctx)
			require.NoError(t, err)
			for _, id := range ids {
				require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: id}))
			}
			return stream
		}
		ann := leader.login("ann", follower)
		ann.script("/kv/range", `{"key": 'a'}`, ok)

		hungDir.Store(dirs[follower.name])
		recoverDisk := sync.OnceFunc(func() { close(recovered) })
		defer recoverDisk()
		require.NoError(t, leader.node.Member().SetQuota(t.Context(), node.Embedder(), 1<<30))
		leader.login("root", leader).script(
			"/lease/grant", `{"TTL": 30, "ID": 2}`, ok,
			"/kv/put", `{"key": 'c', "lease": 2}`, ok,
		)
		revision := leader.node.Member().Revision()

		stream := keepAlive(ann.token, permitted, missing, forbidden)
		renewed := next(t, stream)
		assert.EqualValues(t, 30, renewed.TTL)
		assert.Equal(t, revision, renewed.Header.Revision)
		assert.Zero(t, next(t, stream).TTL)
		assert.ErrorIs(t, errorOf(stream.Recv()), rpctypes.ErrGRPCPermissionDenied)
		require.Less(t, follower.node.Member().Revision(), revision)

		// A later login waits until the follower has applied it.
		stream = keepAlive(leader.login("ann", leader).token, permitted)
		responded := make(chan error, 1)
		go func() { responded <- errorOf(stream.Recv()) }()
		synctest.Wait()
		require.Empty(t, responded)
		recoverDisk()
		assert.NoError(t, <-responded)
	})
}
