package etcdv3

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"holdfast/httpd"
	"holdfast/internal/bubble"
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
