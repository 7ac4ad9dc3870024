package replica

import (
	"context"
	"errors"

	"holdfast/node/internal/members"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// Setup lists a member's settings that the first leader must apply before the cluster serves a client.
type Setup struct {
	RootPassword, UsersFile, InitialData bool
}

var setupMethod = peer.Method[struct{}, Setup]{Service: members.Service, Name: "setup"}

func (r *Replica) serveSetup(context.Context, peer.Caller, struct{}) (Setup, error) {
	return r.cfg.Setup, nil
}

// VoterSetups returns the Config.Setup of the other voters that respond within an election timeout, by address. A build that does
// not know the query reports nothing. hasQuorum is set if a majority has responded, including this member.
func (r *Replica) VoterSetups(ctx context.Context) (setups map[string]Setup, hasQuorum bool) {
	ctx, cancel := latency.WithTimeout(ctx, r.timing.ElectionTimeout())
	defer cancel()
	voters := r.Voters()
	setups = map[string]Setup{}
	for reply := range setupMethod.CallAll(ctx, r.cfg.peers(), members.Addrs(voters, r.cfg.ID), struct{}{}) {
		if failure, failed := errors.AsType[*peer.Error](reply.Err); !failed || failure.Remote {
			setups[reply.Addr] = reply.Value
		}
	}
	return setups, len(setups)+1 > len(voters)/2
}
