package formation

import (
	"cmp"
	"fmt"
	"slices"

	"holdfast/kernel"
	"holdfast/node/internal/members"
)

// With --bootstrap-expect N, the servers agree on an initial Raft configuration of at least N voters by single-decree
// Paxos (Lamport, "Paxos Made Simple"). Raft then needs a majority of those voters to serve anything. There are no
// Paxos messages: each server writes its state to disk, reports it in its status, and polls the others.
//
// A quorum consists of all responding candidates, provided that at least N respond and fewer than N known servers are
// down. With fewer than 2N servers, any two quorums intersect. With more, they intersect as long as one side knows of
// the other through the join list or gossip, because the other quorum would count as N servers that are down.

// ballot orders Paxos proposals. Server is the ID of its proposer. The zero value precedes all other ballots.
type ballot struct{ Round, Server uint64 }

func (b ballot) compare(o ballot) int {
	return cmp.Or(cmp.Compare(b.Round, o.Round), cmp.Compare(b.Server, o.Server))
}

// Acceptor is the Paxos state of one server. It is stored in member/bootstrap until the server has a log.
type Acceptor struct {
	members.Peer
	Promised, Accepted ballot
	// Voters is the configuration that the server accepted in ballot Accepted.
	Voters []members.Peer
}

// step returns the server's next Paxos state, given the states of the other servers in a quorum. chosen reports whether
// the whole quorum has accepted next.Voters.
func (p Acceptor) step(others []Acceptor) (next Acceptor, chosen bool) {
	latest := p
	for _, other := range others {
		if other.Promised.compare(p.Promised) > 0 {
			p.Promised = other.Promised
		}
		if other.Accepted.compare(latest.Accepted) > 0 {
			latest = other
		}
	}

	allPromised := all(others, func(other Acceptor) bool { return other.Promised == p.Promised })
	hasLowestID := all(others, func(other Acceptor) bool { return other.ID > p.ID })
	isProposer := p.Promised.Server == p.ID
	switch {
	case latest.Voters != nil && latest.Accepted == p.Promised:
		// Accept the proposal of the ballot that this server has promised.
		p.Accepted = latest.Accepted
		p.Voters = latest.Voters
	case isProposer && allPromised:
		// Propose the most recently accepted configuration or, if there is none, the servers of this quorum.
		p.Accepted = p.Promised
		p.Voters = latest.Voters
		if p.Voters == nil {
			p.Voters = []members.Peer{p.Peer}
			for _, other := range others[:min(len(others), kernel.MaxMembers-1)] {
				p.Voters = append(p.Voters, other.Peer)
			}
		}
	case !isProposer && hasLowestID:
		// Start a new ballot. Only the server with the lowest ID does so, which avoids livelock.
		p.Promised = ballot{Round: p.Promised.Round + 1, Server: p.ID}
	}
	allAccepted := all(others, func(other Acceptor) bool { return other.Accepted == p.Accepted })
	return p, p.Voters != nil && allAccepted
}

// verify checks the rules of Paxos for the state that a server has saved after a step from the state previous.
func (p Acceptor) verify(previous Acceptor, others []Acceptor, chosen bool) error {
	quorum := append(slices.Clone(others), previous)
	latest := slices.MaxFunc(quorum, func(a, b Acceptor) int { return a.Accepted.compare(b.Accepted) })
	accepted := p.Accepted != previous.Accepted
	proposed := accepted && p.Accepted != latest.Accepted
	agrees := func(a Acceptor) bool { return a.Accepted == p.Accepted && slices.Equal(a.Voters, p.Voters) }
	var problem string
	switch {
	case !all(quorum, func(a Acceptor) bool { return a.Promised.compare(p.Promised) <= 0 }):
		problem = "the highest promise was not saved"
	case accepted && p.Accepted != p.Promised:
		problem = "the accepted ballot is not the promised ballot"
	case accepted && latest.Voters != nil && !slices.Equal(p.Voters, latest.Voters):
		problem = "the most recently accepted configuration was replaced"
	case proposed && !all(others, func(a Acceptor) bool { return a.Promised == p.Accepted }):
		problem = "a configuration was proposed without the quorum's promise"
	case chosen && (p.Voters == nil || !all(others, agrees)):
		problem = "the quorum has not accepted the chosen configuration"
	default:
		return nil
	}
	return fmt.Errorf("bootstrap: %s: state %+v, quorum %+v", problem, p, quorum)
}

// all reports whether a condition holds for every acceptor.
func all(acceptors []Acceptor, holds func(Acceptor) bool) bool {
	for _, a := range acceptors {
		if !holds(a) {
			return false
		}
	}
	return true
}

// ClusterID returns the ID of the cluster with the accepted configuration, or 0.
func (p Acceptor) ClusterID() uint64 {
	if len(p.Voters) == 0 {
		return 0
	}
	return clusterIDOf(p.Voters)
}
