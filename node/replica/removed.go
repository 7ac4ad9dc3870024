package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"holdfast/kernel"
	"holdfast/transport"
)

// ErrRemoved says that this member was removed from its cluster.
var ErrRemoved = errors.New("the member has been permanently removed from the cluster")

// errRemovedStops is the error for requests to a member that knows that it was removed.
var errRemovedStops = fmt.Errorf("%w (%w)", ErrStopped, ErrRemoved)

// A member without a leader asks whether it was removed after two ticks of manageMembers, which is an
// election timeout, and then every leaderlessTicks.
const leaderlessTicks = 8

// stopIfRemoved stops this member if the others have removed it. A removed member may not learn that
// from the log, since the leader sends it no further entries. So it asks, if it is missing in the
// table or in the configuration, or has no leader for long. It must not stop before its removal from
// the configuration is committed: until then its vote may be needed.
func (r *Replica) stopIfRemoved(leaderless int) bool {
	table, _, _ := r.Cluster()
	servers := r.Servers()
	isSelf := func(s Server) bool { return s.ID == r.cfg.ID }
	addrs := r.otherAddresses()
	if len(table) == 0 && r.catchUpTo.Load().index <= 1 { // a new member
		if len(servers) > 0 {
			return false // of a new cluster
		}
		addrs = r.cfg.Peers // it can be removed before a leader has sent it anything
	}
	missing := len(table) > 0 && !slices.ContainsFunc(table, func(m kernel.Member) bool { return m.ID == r.cfg.ID }) ||
		len(servers) > 0 && !slices.ContainsFunc(servers, isSelf)
	if !missing && leaderless%leaderlessTicks != 2 {
		return false
	}
	ctx, cancel := r.electionContext()
	defer cancel()
	for _, addr := range addrs {
		if removed, err := AskRemoved(ctx, r.cfg.Network, addr, r.cfg.Mux.Identity(), r.cfg.ID); err == nil && removed == Removed {
			r.serving.Store(false) // others answer for this member until it has ended
			close(r.state.removed)
			// Not by fatal: the process may go on for a while, and a failure in that time must still be reported.
			r.cfg.Fatal(fmt.Errorf("member %x: %w", r.cfg.ID, ErrRemoved))
			return true
		}
	}
	return false
}

// Removal says how far the removal of a member has come. The values are sent to other members.
type Removal byte

const (
	// NotRemoved is also the answer about an id that never was a member's.
	NotRemoved Removal = 0
	// Leaving: the table lacks the member, but perhaps not yet raft's configuration.
	Leaving Removal = 1
	// Removed: both lack it.
	Removed Removal = 2
)

// AskRemoved asks the member at addr whether the member with an id was removed from its cluster.
func AskRemoved(ctx context.Context, nw transport.Network, addr string, self transport.ClusterIdentity, id uint64) (Removal, error) {
	got, _, err := requestOnNewConn(ctx, nw, addr, self, frameAskRemoved, binary.BigEndian.AppendUint64(nil, id))
	if err != nil {
		return NotRemoved, err
	}
	if got.kind != frameRemoved || len(got.body) != 1 {
		return NotRemoved, fmt.Errorf("query %s: unexpected response type %d: %w", addr, got.kind, errFrame)
	}
	return Removal(got.body[0]), nil
}

// answerRemoved answers frameAskRemoved.
func (r *Replica) answerRemoved(f frame) frame {
	answer := NotRemoved
	if len(f.body) == 8 {
		id := binary.BigEndian.Uint64(f.body)
		if r.state.view().MemberRemoved(id) {
			answer = Leaving
			if current, err := r.committedConfiguration(); err == nil && current.find(id) < 0 {
				answer = Removed
			}
		}
	}
	return frame{frameRemoved, f.id, []byte{byte(answer)}}
}
