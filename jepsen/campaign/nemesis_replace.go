//go:build linux

package campaign

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"holdfast/jepsen/process"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// replace crashes a member's machine and replaces the member at the same address, as in docs/guides/members.md.
func replace(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.restartable(in.members()), 1)
	if err != nil {
		return err
	}
	n := victims[0]
	in.describe("the machine of %s is lost and replaced", n.Name)
	err = in.whileUnplugged(ctx, n, func() error {
		process.Sleep(ctx, in.duration())
		return in.setMembership(ctx, n, false)
	})
	if err != nil {
		return fmt.Errorf("remove %s: %w", n.Name, err)
	}
	n.replacedAt.Store(new(time.Now()))
	if err := os.RemoveAll(n.DataDir); err != nil {
		return err
	}
	if err := in.setMembership(ctx, n, true); err != nil {
		return fmt.Errorf("add %s: %w", n.Name, err)
	}
	if !in.cfg.Gossip { // with gossip, the configuration stays the same
		n.Formation = in.group(in.members()).FormationFlags("existing")
	}
	return in.start(ctx, n)
}

// setMembership adds or removes n through the first member, unless an earlier attempt has succeeded.
func (in *injection) setMembership(ctx context.Context, n *node, member bool) error {
	cluster := pb.NewClusterClient(in.nodes[0].conn)
	return retryV3(ctx, func(ctx context.Context) error {
		list, err := cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		if err != nil {
			return err
		}
		i := slices.IndexFunc(list.Members, func(m *pb.Member) bool { return slices.Contains(m.PeerURLs, n.PeerURL) })
		switch {
		case member && i < 0:
			return errorOf(cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{n.PeerURL}}))
		case !member && i >= 0:
			return errorOf(cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: list.Members[i].ID}))
		}
		return nil
	})
}
