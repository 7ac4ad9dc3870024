//go:build !race || nightly

package etcdv3

import (
	"fmt"
	"testing"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// A burst that needs several times the memory limit is slowed down, and none of it is rejected.
func TestBurstsAreDelayedInsteadOfRejected(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const limit, calls = 32 << 20, 100
		m := startMember(t, httpd.Limits{MaxClientMemory: limit})
		concurrently(calls, func(int) {
			assert.NoError(t, errorOf(m.Put(t.Context(), &pb.PutRequest{Key: []byte("large"), Value: make([]byte, limit/64)})))
		})

		for batch := range 128 {
			txn := new(pb.TxnRequest)
			for i := range 128 {
				put := &pb.PutRequest{Key: fmt.Append(nil, "k", batch, "/", i)}
				txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
			}
			require.NoError(t, errorOf(m.Txn(t.Context(), txn)))
		}
		list := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
		concurrently(3*calls, func(int) {
			assert.NoError(t, m.conn.Invoke(t.Context(), pb.KV_Range_FullMethodName, list, new(emptypb.Empty)))
		})
		assert.Zero(t, m.server.Stats().ClientMemory.Rejected)
		assert.Empty(t, m.server.Warnings())
	})
}

// Each member applies its own limits to its clients, and applies the commands of other members whatever their limits
// are.
func TestEachMemberAppliesItsOwnRequestLimits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		highest := mvcc.Limits{RequestBytes: mvcc.MaxRequestBytes, TxnOps: mvcc.MaxTxnOps}
		limits := []mvcc.Limits{{RequestBytes: 1 << 10, TxnOps: 2}, highest, highest}
		members := startConfigured(t, 3, ServerLimits(highest), func(i int, cfg *node.Config, _ *Config) {
			cfg.V3Limits = limits[i]
		})
		var strict, generous *member
		for _, m := range members { // the last one is a follower
			if m.node.V3Limits() == highest {
				generous = m
			} else {
				strict = m
			}
		}
		ctx := t.Context()
		watch := strict.watch(ctx, &pb.WatchCreateRequest{Key: []byte("large"), PrevKv: true})

		large := &pb.PutRequest{Key: []byte("large"), Value: make([]byte, mvcc.MaxRequestBytes-12)}
		require.Equal(t, mvcc.MaxRequestBytes, proto.Size(large))
		require.NoError(t, errorOf(generous.Put(ctx, large)))
		generous.connectJSON().script("/kv/put", protojson.Format(large), ok)
		assert.Len(t, next(t, watch).Events[0].Kv.Value, len(large.Value))
		assert.Len(t, next(t, watch).Events[0].PrevKv.Value, len(large.Value))
		large.Value = append(large.Value, 0)
		assert.ErrorIs(t, errorOf(generous.Put(ctx, large)), rpctypes.ErrGRPCRequestTooLarge)
		assert.ErrorIs(t, errorOf(strict.Put(ctx, &pb.PutRequest{Key: make([]byte, 1<<10)})), rpctypes.ErrGRPCRequestTooLarge)

		long := new(pb.TxnRequest)
		for i := range mvcc.MaxTxnOps {
			put := &pb.PutRequest{Key: fmt.Append(nil, i)}
			long.Success = append(long.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		require.NoError(t, errorOf(generous.Txn(ctx, long)))
		assert.ErrorIs(t, errorOf(strict.Txn(ctx, &pb.TxnRequest{Success: long.Success[:3]})), rpctypes.ErrGRPCTooManyOps)
		long.Success = append(long.Success, long.Success[0])
		assert.ErrorIs(t, errorOf(generous.Txn(ctx, long)), rpctypes.ErrGRPCTooManyOps)

		for _, m := range members {
			all, err := m.Range(ctx, &pb.RangeRequest{Key: everything, RangeEnd: everything, CountOnly: true})
			require.NoError(t, err)
			assert.EqualValues(t, mvcc.MaxTxnOps+1, all.Count)
		}
	})
}
