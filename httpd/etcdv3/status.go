package etcdv3

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"holdfast/node"
)

// authorize denies a call that does not read the store while authentication is enabled. Unlike a read, it succeeds
// without a quorum.
func (c *call) authorize() error {
	_, err := c.server.node.Authorize(node.Caller{}, node.AnyUser)
	return err
}

// isVoter reports whether a member is a voter in the latest Raft configuration.
func (c *call) isVoter(id uint64) bool {
	_, voters := c.member.Servers()
	return slices.ContainsFunc(voters, func(s node.Server) bool { return s.ID == id })
}

// serveStatus reports the size that counts against the quota as both database sizes, because there is no fragmentation.
func serveStatus(c *call, _ *pb.StatusRequest) error {
	if err := c.authorize(); err != nil {
		return err
	}
	s, usage := c.member.Status(), c.member.Usage()
	_, clusterVersion := c.member.Members()
	response := &pb.StatusResponse{
		Header: c.header(c.member.V3().Revision()), Version: node.EtcdVersion, StorageVersion: clusterVersion,
		Leader: s.LeaderID, RaftTerm: s.Term, RaftIndex: uint64(s.Commit), RaftAppliedIndex: uint64(s.Applied), IsLearner: !c.isVoter(s.ID),
		DbSize: usage.Size, DbSizeInUse: usage.Size, DbSizeQuota: usage.Quota, DowngradeInfo: new(pb.DowngradeInfo),
	}
	if s.LeaderID == 0 {
		response.Errors = []string{rpctypes.ErrNoLeader.Error()}
	}
	return c.sendProto(response)
}

func serveMemberList(c *call, r *pb.MemberListRequest) error {
	err := c.authorize()
	if err == nil && r.Linearizable {
		_, err = c.member.V3().View(c.ctx)
	}
	if err != nil {
		return err
	}
	response := &pb.MemberListResponse{Header: c.header(0)} // etcd omits the revision
	members, _ := c.member.Members()
	for _, m := range members {
		response.Members = append(response.Members, &pb.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: !c.isVoter(m.ID)})
	}
	return c.sendProto(response)
}

// serveAlarm reports no alarms. A full store accepts writes again as soon as it has space, so there is nothing to disarm.
func serveAlarm(c *call, r *pb.AlarmRequest) error {
	if err := c.authorize(); err != nil {
		return err
	}
	if r.Action == pb.AlarmRequest_ACTIVATE {
		return status.Error(codes.Unimplemented, "holdfast has no alarms; see docs/etcd-v3.md")
	}
	return c.send(c.newResponse(c.member.V3().Revision()))
}
