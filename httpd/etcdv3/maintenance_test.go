package etcdv3

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"holdfast/httpd"
	"holdfast/node/archive"
)

func TestSnapshotCanBeRestored(t *testing.T) {
	m := startMember(t, httpd.Limits{})
	m.put("a", []byte("1"))
	stream, err := m.Snapshot(t.Context(), new(pb.SnapshotRequest))
	require.NoError(t, err)
	var file []byte
	for r, err := stream.Recv(); !errors.Is(err, io.EOF); r, err = stream.Recv() {
		require.NoError(t, err)
		file = append(file, r.Blob...)
	}
	require.Equal(t, sha256.Size, len(file)%512, "etcdctl checks this")
	assert.Equal(t, sha256.Sum256(file[:len(file)-sha256.Size]), [sha256.Size]byte(file[len(file)-sha256.Size:]))
	_, info, err := archive.Verify(bytes.NewReader(file))
	require.NoError(t, err)
	assert.EqualValues(t, 1, info.V3Keys.Count)
	file[len(file)-1]++
	_, _, err = archive.Verify(bytes.NewReader(file))
	assert.ErrorIs(t, err, archive.ErrDamaged)
}

func TestClusterMaintenance(t *testing.T) {
	members, ctx := startCluster(t, 3, httpd.Limits{}), t.Context()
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
	assert.ErrorIs(t, errorOf(leader.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"n9"}})), rpctypes.ErrGRPCMemberBadURLs)
	assert.ErrorIs(t, errorOf(leader.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: id, PeerURLs: []string{"http://n1:2380"}})), rpctypes.ErrGRPCPeerURLExist)
	assert.ErrorIs(t, errorOf(leader.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: id})), rpctypes.ErrGRPCLearnerNotReady)
	assert.ErrorIs(t, errorOf(leader.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: id})), rpctypes.ErrGRPCBadLeaderTransferee)
	removed, err := leader.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
	require.NoError(t, err)
	assert.Len(t, removed.Members, 3)
	assert.ErrorIs(t, errorOf(leader.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})), rpctypes.ErrGRPCMemberNotFound)

	move := &pb.MoveLeaderRequest{TargetID: follower.node.Member().ID()}
	assert.ErrorIs(t, errorOf(follower.MoveLeader(ctx, move)), rpctypes.ErrGRPCNotLeader)
	require.NoError(t, errorOf(leader.MoveLeader(ctx, move)))
	follower.await(func(httpd.Stats) bool { return follower.node.Member().Status().State == "leader" })
}
