package etcdv3

import (
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"holdfast/kernel"
	"holdfast/node"
)

// As in etcd, the headers of this service have no revision.

// isVoter reports whether a member is a voter in the latest Raft configuration.
func (c *call) isVoter(id uint64) bool {
	_, voters := c.member.Servers()
	return slices.ContainsFunc(voters, func(s node.Peer) bool { return s.ID == id })
}

func (c *call) isOnlyVoter(id uint64) bool {
	_, voters := c.member.Servers()
	return len(voters) == 1 && voters[0].ID == id
}

// members returns the members of the cluster, according to this member's state.
func (c *call) members() (list []*pb.Member) {
	members, _ := c.member.Members()
	for _, m := range members {
		list = append(list, &pb.Member{
			ID:         m.ID,
			Name:       validUTF8(m.Name),
			PeerURLs:   m.PeerURLs,
			ClientURLs: m.ClientURLs,
			IsLearner:  m.Learner,
		})
	}
	return list
}

// serveMemberList lists the members. It needs no credentials, like /v2/members. etcd 3.7 requires them, but Patroni 3.0
// lists the members before it logs in.
func serveMemberList(c *call, r *pb.MemberListRequest) error {
	if r.Linearizable {
		c.member.AwaitReady(c.ctx)
		if _, err := c.member.Linearizable(c.ctx); err != nil {
			return err
		}
	}
	return c.sendProto(&pb.MemberListResponse{Header: c.header(0), Members: c.members()})
}

// checkPeerURLs is like [node.CheckPeerURLs], but returns etcd's v3 error for the URLs that etcd rejects too.
func checkPeerURLs(list []string) ([]string, error) {
	urls, err := node.CheckPeerURLs(list)
	switch {
	case errors.Is(err, node.ErrUnixPeerURL):
		return nil, status.Error(codes.InvalidArgument, node.ErrUnixPeerURL.Error())
	case err != nil:
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	return urls, nil
}

// serveMemberAdd adds a member. Unlike in etcd, one that is not a learner counts toward the quorum only once it has
// caught up.
func serveMemberAdd(c *call, r *pb.MemberAddRequest) error {
	urls, err := checkPeerURLs(r.PeerURLs)
	if err != nil {
		return err
	}
	slices.Sort(urls) // as in etcd, which does not sort the URLs of an update
	added, err := c.member.AddMember(c.ctx, c.caller, urls, r.IsLearner)
	if err != nil {
		return err
	}
	return c.sendProto(&pb.MemberAddResponse{
		Header:  c.header(0),
		Member:  &pb.Member{ID: added.ID, PeerURLs: urls, IsLearner: r.IsLearner},
		Members: c.members(),
	})
}

// serveMemberRemove removes a member, and responds with the remaining ones.
func serveMemberRemove(c *call, r *pb.MemberRemoveRequest) error {
	err := c.member.RemoveMember(c.ctx, c.caller, r.ID)
	rejected, ok := errors.AsType[*kernel.Error](err)
	if ok && rejected.Code == kernel.CodeUnsafeChange && c.isOnlyVoter(r.ID) {
		return rpctypes.ErrGRPCMemberNotEnoughStarted // etcd's error for removing the last voter
	}
	if err != nil {
		return err
	}

	// A member that removes itself might never apply the change, so it could still be in its own list.
	isRemoved := func(m *pb.Member) bool { return m.ID == r.ID }
	return c.sendProto(&pb.MemberRemoveResponse{
		Header:  c.header(0),
		Members: slices.DeleteFunc(c.members(), isRemoved),
	})
}

func serveMemberUpdate(c *call, r *pb.MemberUpdateRequest) error {
	urls, err := checkPeerURLs(r.PeerURLs)
	if err != nil {
		return err
	}
	if err := c.member.UpdateMember(c.ctx, c.caller, r.ID, urls); err != nil {
		return err
	}
	return c.sendProto(&pb.MemberUpdateResponse{Header: c.header(0), Members: c.members()})
}

func serveMemberPromote(c *call, r *pb.MemberPromoteRequest) error {
	if err := c.member.PromoteMember(c.ctx, c.caller, r.ID); err != nil {
		return err
	}
	return c.sendProto(&pb.MemberPromoteResponse{Header: c.header(0), Members: c.members()})
}
