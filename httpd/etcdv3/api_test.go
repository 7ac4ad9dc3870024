package etcdv3

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
)

func parse[R any, P request[R]](t *testing.T, text string) P {
	m := P(new(R))
	require.NoError(t, prototext.Unmarshal([]byte(text), m))
	return m
}

// assertResponse compares a response with its text form. Of the outer header, it compares only the revision.
func assertResponse[R any, P interface {
	request[R]
	GetHeader() *pb.ResponseHeader
}](t *testing.T, want string, got P) {
	t.Helper()
	h := got.GetHeader()
	require.True(t, h.ClusterId != 0 && h.MemberId != 0 && h.RaftTerm != 0)
	h.ClusterId = 0
	h.MemberId = 0
	h.RaftTerm = 0
	assert.True(t, proto.Equal(parse[R, P](t, want), got), "got %v", got)
}

func TestTxnReturnsResponseOfEachOperation(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.put("a", []byte("1"))
		m.put("b", nil)
		require.NoError(t, errorOf(m.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: -5, TTL: 600})))
		r, err := m.Txn(t.Context(), parse[pb.TxnRequest](t, `
		compare {key: "a" target: MOD mod_revision: 2}
		success {request_range {key: "a" range_end: "z" limit: 1 keys_only: true}}
		success {request_put {key: "a" value: "2" lease: -5 prev_kv: true}}
		success {request_txn {
			compare {key: "a" target: VALUE value: "2"}
			failure {request_delete_range {key: "b" range_end: "c" prev_kv: true}}
			failure {request_range {key: "\0" range_end: "\0"}}}}`))
		require.NoError(t, err)
		assertResponse(t, `header {revision: 4} succeeded: true
		responses {response_range {header {revision: 3} kvs {key: "a" create_revision: 2 mod_revision: 2 version: 1} more: true count: 2}}
		responses {response_put {header {revision: 4} prev_kv {key: "a" create_revision: 2 mod_revision: 2 version: 1 value: "1"}}}
		responses {response_txn {header {}
			responses {response_delete_range {header {revision: 4} deleted: 1 prev_kvs {key: "b" create_revision: 3 mod_revision: 3 version: 1}}}
			responses {response_range {header {revision: 4} kvs {key: "a" create_revision: 2 mod_revision: 4 version: 2 value: "2" lease: -5} count: 1}}}}`, r)
	})
}

func TestRangeStreamSortsByTarget(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.put("b", nil)
		m.put("a", nil)
		stream, err := m.RangeStream(t.Context(), &pb.RangeRequest{
			Key:        everything,
			RangeEnd:   everything,
			SortTarget: pb.RangeRequest_CREATE,
			Limit:      1,
		})
		require.NoError(t, err)
		assertResponse(t,
			`header {revision: 3} kvs {key: "b" create_revision: 2 mod_revision: 2 version: 1} more: true count: 2`,
			next(t, stream).RangeResponse)
	})
}

func TestInvalidRequestsChangeNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		ctx := t.Context()
		txn := func(text string) error {
			return errorOf(m.Txn(ctx, parse[pb.TxnRequest](t, `success {request_put {key: "first"}} `+text)))
		}
		nested := "{request_txn {" +
			strings.Repeat("compare {key: 'a'} success {request_range {key: 'a'}} failure {request_range {key: 'a'}} ",
				48) + "}} "
		for _, c := range [][2]error{
			{rpctypes.ErrGRPCEmptyKey, errorOf(m.Range(ctx, &pb.RangeRequest{}))},
			{rpctypes.ErrGRPCInvalidSortOption, errorOf(m.Range(ctx, &pb.RangeRequest{Key: everything, SortOrder: 3}))},
			{
				rpctypes.ErrGRPCRequestTooLarge,
				errorOf(m.Put(ctx, &pb.PutRequest{Key: everything, Value: make([]byte, mvcc.DefaultRequestBytes)})),
			},
			{rpctypes.ErrGRPCTooManyOps, txn(strings.Repeat("success "+nested+"failure "+nested, 60))}, // too many in total
			{rpctypes.ErrGRPCFutureRev, errorOf(m.Compact(ctx, &pb.CompactionRequest{Revision: 2}))},
			{rpctypes.ErrGRPCLeaseTTLTooLarge, errorOf(m.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 1 << 40}))},
			{rpctypes.ErrGRPCLeaseNotFound, txn(`success {request_put {key: "a" lease: 1}}`)},
			{rpctypes.ErrGRPCKeyNotFound, txn(`success {request_put {key: "a" ignore_value: true}}`)},
			{rpctypes.ErrGRPCKeyNotFound, txn(`failure {}`)},
			{rpctypes.ErrGRPCFutureRev, txn(`success {request_range {key: "a" revision: 2}}`)},
			{rpctypes.ErrGRPCDuplicateKey, txn(`success {request_delete_range {key: "first"}}`)},
		} {
			assert.ErrorIs(t, c[1], c[0])
		}
		assert.Equal(t, codes.ResourceExhausted, status.Code(errorOf(m.Put(ctx, &pb.PutRequest{
			Key:   everything,
			Value: make([]byte, mvcc.DefaultRequestBytes+messageSlackBytes),
		}))))
		assert.Equal(t, codes.Unimplemented, status.Code(errorOf(m.Downgrade(ctx, &pb.DowngradeRequest{}))))
		// The value of a Put is not a valid operation of a Txn.
		assert.Equal(t, codes.Internal,
			status.Code(m.conn.Invoke(ctx, pb.KV_Txn_FullMethodName, &pb.PutRequest{Value: []byte{0xff}}, new(pb.TxnResponse))))
		assert.EqualValues(t, 2, m.put("a", nil))
	})
}

// A follower returns results that are too large for the leader to send to it.
func TestFollowerReturnsResultsTooLargeToForward(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys = 100
		members := startCluster(t, 3, httpd.Limits{})
		m := members[1]
		value := bytes.Repeat([]byte("v"), 60<<10)
		for i := range keys {
			m.put(fmt.Sprintf("%03d", i), value)
		}
		check := func(kvs []*mvccpb.KeyValue) {
			require.Len(t, kvs, keys)
			for i, kv := range kvs {
				require.True(t, string(kv.Key) == fmt.Sprintf("%03d", i) && bytes.Equal(kv.Value, value))
			}
		}
		watch := members[2].watch(t.Context(), &pb.WatchCreateRequest{
			RangeEnd: everything,
			PrevKv:   true,
			Fragment: true,
			Filters:  []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT},
		})

		stream, err := m.RangeStream(t.Context(), &pb.RangeRequest{Key: everything, RangeEnd: everything})
		require.NoError(t, err)
		var kvs []*mvccpb.KeyValue
		for last := false; !last; {
			r := next(t, stream).RangeResponse
			kvs = append(kvs, r.Kvs...)
			last = r.Header != nil
			assert.Equal(t, last, r.Count == keys)
		}
		check(kvs)

		r, err := m.Txn(t.Context(), parse[pb.TxnRequest](t, `
		success {request_range {key: "\0" range_end: "\0"}}
		success {request_txn {success {request_delete_range {key: "\0" range_end: "\0" prev_kv: true}}}}`))
		require.NoError(t, err)
		check(r.Responses[0].GetResponseRange().Kvs)
		check(r.Responses[1].GetResponseTxn().Responses[0].GetResponseDeleteRange().PrevKvs)

		kvs = nil
		for more := true; more; {
			r := next(t, watch)
			assert.Less(t, proto.Size(r), mvcc.DefaultRequestBytes+messageSlackBytes)
			for _, e := range r.Events {
				kvs = append(kvs, e.PrevKv)
			}
			more = r.Fragment
		}
		check(kvs)
		m.await(func(s httpd.Stats) bool { return s.ClientMemory.Now == 0 })
	})
}

func TestWatchStreamRespondsToEachRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.put("a", []byte("1"))
		require.NoError(t, errorOf(m.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte("a")})))
		require.NoError(t, errorOf(m.Compact(t.Context(), &pb.CompactionRequest{Revision: 3})))
		stream, err := m.Watch(t.Context())
		require.NoError(t, err)
		for _, step := range [][]string{
			{
				`create_request {key: "a" start_revision: 3 prev_kv: true}`, `header {revision: 3} created: true`,
				// The previous version is compacted.
				`header {revision: 3} events {type: DELETE kv {key: "a" mod_revision: 3}}`,
			},
			{
				`create_request {key: "a" start_revision: 2}`,
				`header {revision: 3} watch_id: 1 created: true`,
				`header {} watch_id: 1 canceled: true compact_revision: 3`,
			},
			{
				`create_request {key: "b" range_end: "a"}`,
				`header {revision: 3} watch_id: -1 created: true canceled: true cancel_reason: "mvcc: watcher range is empty"`,
			},
			{`progress_request {}`, `header {revision: 3} watch_id: -1`},
			{`cancel_request {}`, `header {revision: 3} canceled: true`},
			{`create_request {key: "b" watch_id: 9 progress_notify: true}`, `header {revision: 3} watch_id: 9 created: true`},
		} {
			require.NoError(t, stream.Send(parse[pb.WatchRequest](t, step[0])))
			for _, want := range step[1:] {
				assertResponse(t, want, next(t, stream))
			}
		}
		require.NoError(t, stream.CloseSend())
		assertResponse(t, `header {revision: 3} watch_id: 9`, next(t, stream))
	})
}

func TestLeaseLifecycle(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		ctx := t.Context()
		long, err := m.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600})
		require.NoError(t, err)
		require.Positive(t, long.ID)
		require.NoError(t, errorOf(m.Put(ctx, &pb.PutRequest{Key: []byte("a"), Lease: long.ID})))

		const renewals = 3 * kernel.MaxRenewals
		stream, err := m.LeaseKeepAlive(ctx)
		require.NoError(t, err)
		for i := range int64(renewals) {
			require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: long.ID + i%2}))
		}
		require.NoError(t, stream.CloseSend())
		for i := range int64(renewals) {
			r := next(t, stream)
			require.Equal(t, []int64{long.ID + i%2, 600 * (1 - i%2)}, []int64{r.ID, r.TTL})
		}
		assert.Equal(t, io.EOF, errorOf(stream.Recv()))

		ttl, err := m.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: long.ID, Keys: true})
		require.NoError(t, err)
		assertResponse(t, fmt.Sprintf(`header {revision: 2} ID: %d TTL: %d grantedTTL: 600 keys: "a"`, long.ID, ttl.TTL), ttl)

		watch := m.watch(ctx, &pb.WatchCreateRequest{Key: []byte("a")})
		revoked, err := m.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: long.ID})
		require.NoError(t, err)
		assertResponse(t, `header {revision: 3}`, revoked)
		assertResponse(t, `header {revision: 3} events {type: DELETE kv {key: "a" mod_revision: 3}}`, next(t, watch))

		require.NoError(t, errorOf(m.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 1})))
		require.Eventually(t, func() bool { // the leader expires a lease even if there are no writes
			r, err := m.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
			return err == nil && len(r.Leases) == 0
		}, time.Minute, 10*time.Millisecond)
	})
}

// The clients of a leader that exits reconnect during the election. Kubernetes lists all objects again if its watch is
// rejected.
func TestRequireLeaderWatchOpensDuringElection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		members := startCluster(t, 3, httpd.Limits{})
		m := members[1]
		m.network.Cut(m.name, members[2].name) // prolongs the election
		members[0].abort()
		require.Eventually(t, func() bool {
			leader, _ := m.node.Member().Leader()
			return leader == 0
		}, time.Minute, time.Millisecond)

		ctx := metadata.AppendToOutgoingContext(t.Context(), rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
		stream := m.watch(ctx, &pb.WatchCreateRequest{Key: []byte("a")})
		m.network.HealAll()
		m.put("a", nil)
		assert.Len(t, next(t, stream).Events, 1)
	})
}

func TestRequireLeaderCallsFailWithoutLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		members := startCluster(t, 3, httpd.Limits{})
		m := members[1]
		ctx := metadata.AppendToOutgoingContext(t.Context(), rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
		key := &pb.WatchCreateRequest{Key: []byte("a")}
		strict := m.watch(ctx, key)
		patient := m.watch(t.Context(), key)
		m.network.Cut(m.name, members[0].name)
		m.network.Cut(m.name, members[2].name)
		assert.ErrorIs(t, errorOf(strict.Recv()), rpctypes.ErrGRPCNoLeader)
		assert.ErrorIs(t, errorOf(m.Put(ctx, &pb.PutRequest{Key: key.Key})), rpctypes.ErrGRPCNoLeader)
		assert.NoError(t, errorOf(m.Range(t.Context(), &pb.RangeRequest{Key: key.Key, Serializable: true})))
		s, err := m.Status(t.Context(), &pb.StatusRequest{})
		require.NoError(t, err)
		assert.Equal(t, []string{"etcdserver: no leader"}, s.Errors)

		members[0].put("a", nil)
		m.network.HealAll()
		assert.Len(t, next(t, patient).Events, 1)
	})
}
