package replica

import (
	"context"
	"errors"

	"holdfast/node/internal/members"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

var rootPasswordMethod = peer.Method[struct{}, bool]{Service: members.Service, Name: "has-root-password"}

func (r *Replica) serveRootPassword(context.Context, peer.Caller, struct{}) (bool, error) {
	return r.cfg.HasRootPassword, nil
}

// VotersWithRootPassword returns the addresses of the other voters that report Config.HasRootPassword within an election timeout.
// A build that does not know the query reports nothing. hasQuorum is set if a majority has responded, including this member.
func (r *Replica) VotersWithRootPassword(ctx context.Context) (addrs []string, hasQuorum bool) {
	ctx, cancel := latency.WithTimeout(ctx, r.timing.ElectionTimeout())
	defer cancel()
	voters := r.Voters()
	responded := 1
	for reply := range rootPasswordMethod.CallAll(ctx, r.cfg.peers(), members.Addrs(voters, r.cfg.ID), struct{}{}) {
		if failure, failed := errors.AsType[*peer.Error](reply.Err); !failed || failure.Remote {
			responded++
		}
		if reply.Value {
			addrs = append(addrs, reply.Addr)
		}
	}
	return addrs, responded > len(voters)/2
}
