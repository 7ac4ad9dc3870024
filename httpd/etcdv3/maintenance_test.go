package etcdv3

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/node/backup/archive"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// saveSnapshot returns the file that Config.WriteSnapshot writes, which is an archive in these tests.
func (m *member) saveSnapshot(ctx context.Context) (file []byte) {
	stream, err := m.Snapshot(ctx, new(pb.SnapshotRequest))
	require.NoError(m.t, err)
	for r, err := stream.Recv(); !errors.Is(err, io.EOF); r, err = stream.Recv() {
		require.NoError(m.t, err)
		require.LessOrEqual(m.t, len(r.Blob), pieceBytes)
		file = append(file, r.Blob...)
	}
	return file
}

func TestMaintenanceCallsWorkAcrossCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		members := startCluster(t, 3, httpd.Limits{})
		ctx := t.Context()
		leader, follower := members[0], members[1]
		leader.put("a", []byte("1"))
		leader.put("a", []byte("2"))
		hashes := map[uint32]int{}
		for _, m := range members {
			require.NoError(t, errorOf(m.Range(ctx, &pb.RangeRequest{Key: everything}))) // catch up
			for _, revision := range []int64{0, 2} {
				r, err := m.HashKV(ctx, &pb.HashKVRequest{Revision: revision})
				require.NoError(t, err)
				hashes[r.Hash]++
			}
		}
		assert.Len(t, hashes, 2, "one per revision")

		added, err := follower.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"http://n9:2380"}, IsLearner: true})
		require.NoError(t, err)
		id := added.Member.ID
		assert.Len(t, added.Members, 4)
		assert.ErrorIs(t, errorOf(leader.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"n9"}})),
			rpctypes.ErrGRPCMemberBadURLs)
		assert.ErrorContains(t,
			errorOf(leader.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"unix://n9:2380"}, IsLearner: true})),
			"Unix domain sockets")
		assert.ErrorContains(t,
			errorOf(leader.MemberUpdate(ctx, &pb.MemberUpdateRequest{PeerURLs: []string{"unixs://n9:2380"}})),
			"Unix domain sockets")
		assert.ErrorIs(t,
			errorOf(leader.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: id, PeerURLs: []string{"http://n1:2380"}})),
			rpctypes.ErrGRPCPeerURLExist)
		assert.ErrorIs(t, errorOf(leader.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: id})), rpctypes.ErrGRPCLearnerNotReady)
		assert.ErrorIs(t, errorOf(leader.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: follower.node.Member().ID()})),
			rpctypes.ErrGRPCMemberNotLearner)
		assert.ErrorIs(t, errorOf(leader.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: 1})), rpctypes.ErrGRPCMemberNotFound)
		assert.ErrorIs(t, errorOf(leader.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: id})),
			rpctypes.ErrGRPCBadLeaderTransferee)
		removed, err := leader.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		require.NoError(t, err)
		assert.Len(t, removed.Members, 3)
		assert.ErrorIs(t, errorOf(leader.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})), rpctypes.ErrGRPCMemberNotFound)

		move := &pb.MoveLeaderRequest{TargetID: follower.node.Member().ID()}
		assert.ErrorIs(t, errorOf(follower.MoveLeader(ctx, move)), rpctypes.ErrGRPCNotLeader)
		require.NoError(t, errorOf(leader.MoveLeader(ctx, move)))
		follower.await(func(httpd.Stats) bool { return follower.node.Member().Status().State == "leader" })
	})
}

// The last member of a cluster serves everything that etcd serves without a quorum, to a client that has logged in
// before.
func TestLocalMethodsWorkWithoutQuorum(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		members := startCluster(t, 3, httpd.Limits{})
		last := members[2]
		last.put("a", []byte("1"))
		last.secure()
		root := last.login("root", last)
		for _, m := range members[:2] {
			require.NoError(t, m.node.Close())
		}
		require.Eventually(t, func() bool { return last.node.Member().Status().LeaderID == 0 }, time.Minute, time.Millisecond)

		root.script(
			"/kv/range", `{"key": 'a', "serializable": true}`, ok,
			"/kv/txn", `{"success": [{"request_range": {"key": 'a', "serializable": true}}]}`, ok,
			"/lease/leases", ``, ok,
			"/cluster/member/list", ``, ok,
			"/maintenance/status", ``, ok,
			"/maintenance/hash", ``, ok,
			"/maintenance/hashkv", ``, ok,
			"/maintenance/defragment", ``, ok,
		)
		last.connectJSON().script("/maintenance/snapshot", ``, `400 {"error":{"code":3,...`)
		ctx := metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, root.token)
		assert.Len(t, next(t, last.watch(ctx, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 1})).Events, 1)
		_, info, err := archive.Verify(bytes.NewReader(last.saveSnapshot(ctx)))
		require.NoError(t, err)
		assert.EqualValues(t, 1, info.V3Keys.Count)
		assert.NoError(t, errorOf(healthpb.NewHealthClient(last.conn).Check(t.Context(), new(healthpb.HealthCheckRequest))))
	})
}

func TestGRPCHealthServiceReportsStatus(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		health := healthpb.NewHealthClient(startMember(t, httpd.Limits{}).conn)
		_, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{Service: "other"})
		assert.Equal(t, codes.NotFound, status.Code(err))
		list, err := health.List(t.Context(), new(healthpb.HealthListRequest))
		require.NoError(t, err)
		assert.Equal(t, healthpb.HealthCheckResponse_SERVING, list.Statuses[""].GetStatus())
		for service, want := range map[string]string{"": "SERVING", "other": "SERVICE_UNKNOWN"} {
			stream, err := health.Watch(t.Context(), &healthpb.HealthCheckRequest{Service: service})
			require.NoError(t, err)
			assert.Equal(t, want, next(t, stream).Status.String())
		}
	})
}

func TestNoSpaceAlarmClearsWhenSpaceIsFreed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.put("a", make([]byte, 4096))
		store := m.node.Member()
		require.NoError(t, store.SetQuota(t.Context(), node.Embedder(), store.Usage().Size+1))
		alarms, err := m.Alarm(t.Context(), new(pb.AlarmRequest))
		require.NoError(t, err)
		require.Len(t, alarms.Alarms, 1)
		assert.Equal(t, pb.AlarmType_NOSPACE, alarms.Alarms[0].Alarm)
		m.connectJSON().script(
			"/kv/deleterange", `{"key": 'a'}`, ok,
			"/maintenance/alarm", ``, `200 {"header":{"revision":"3"}}`,
		)
	})
}

// A client may wipe a member as soon as its removal has succeeded, as kubeadm does.
func TestMemberRemoveWaitsForConfigurationChange(t *testing.T) {
	for name, c := range map[string]struct{ through, removed int }{
		"leader removes itself":   {through: 0, removed: 0},
		"leader removes follower": {through: 0, removed: 1},
		"follower removes leader": {through: 1, removed: 0},
		"follower removes itself": {through: 1, removed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				members := startCluster(t, 2, httpd.Limits{})
				request := &pb.MemberRemoveRequest{ID: members[c.removed].node.Member().ID()}
				require.NoError(t, errorOf(members[c.through].MemberRemove(t.Context(), request)))
				servers, _ := members[1-c.removed].node.Member().Servers()
				assert.Len(t, servers, 1)
			})
		})
	}
}

// Clients compare the errors for unsafe membership changes with etcd's to decide whether to retry.
func TestUnsafeRemovalReturnsEtcdErrors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		remove := func(m *member) error {
			return errorOf(m.MemberRemove(t.Context(), &pb.MemberRemoveRequest{ID: m.node.Member().ID()}))
		}
		assert.ErrorIs(t, remove(startMember(t, httpd.Limits{})), rpctypes.ErrGRPCMemberNotEnoughStarted)

		members := startCluster(t, 3, httpd.Limits{})
		require.NoError(t, members[2].node.Close())
		assert.ErrorIs(t, remove(members[0]), rpctypes.ErrGRPCUnhealthy)
	})
}

// "etcdctl endpoint status" divides by the size.
func TestEmptyStoreHasPositiveSize(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r, err := startMember(t, httpd.Limits{}).Status(t.Context(), new(pb.StatusRequest))
		require.NoError(t, err)
		assert.Positive(t, r.DbSize)
	})
}

func TestLargeWriteOfSnapshotIsSentInPieces(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		file := bytes.Repeat([]byte("data "), pieceBytes)
		m := startConfigured(t, 1, httpd.Limits{}, func(_ int, _ *node.Config, api *Config) {
			api.WriteSnapshot = func(_ context.Context, w io.Writer, _ *node.Snapshot) error {
				_, err := w.Write(file)
				return err
			}
		})[0]
		assert.Equal(t, file, m.saveSnapshot(t.Context()))
	})
}
