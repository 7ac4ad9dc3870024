package replica

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"
)

// The transport must know of each member whether it answers. This does not compile if there may be more
// members.
const _ = uint(raftrpc.MaxProgress - kernel.MaxMembers)

// alignPause is the pause before the leader looks again whether a change of members is possible.
const alignPause = 20 * time.Millisecond

// checkMemberChange decides on the leader whether a membership change may be proposed now. Every change passes
// through it, whichever API or background task requested it. It waits up to two election timeouts for the previous change
// to complete and for the voters to respond. The result is a rejection with the reason, or nil.
func (r *Replica) checkMemberChange(command []byte) (*ProposeResult, error) {
	decoded, err := kernel.DecodeCommand(command)
	c, ok := decoded.(kernel.MemberChange)
	if !ok {
		return nil, errors.Join(ErrUnreadable, err)
	}
	member := c.Target()
	deadline, responded := time.Now().Add(2*r.cfg.ElectionTimeout), r.pollVoters()
	for {
		reason := "a previous membership change is still in progress; try again when the affected member is reachable"
		if possible, _ := r.alignConfiguration(); possible {
			current, err := r.committedConfiguration()
			if err != nil {
				return nil, fmt.Errorf("%w (%w)", ErrNoLeader, err)
			}
			table, _, _ := r.Cluster()
			// If a member was seen at an address, the table's owner of that address has left it.
			seen := r.addresses.get(serverID(member.ID)).to
			if url := urlInUse(&member, table); url != "" && peerAddr(url) != seen {
				return r.refuseMemberChange(kernel.CodeMemberExists, url)
			}
			if reason = unsafeChange(c, current.servers, r.currentAddress, responded); reason == "" {
				return nil, nil
			}
		}
		switch {
		case !r.batcher.isLeading():
			return nil, ErrNoLeader
		case time.Now().After(deadline):
			return r.refuseMemberChange(kernel.CodeUnsafeChange, reason)
		case !r.pause(alignPause):
			return nil, ErrStopped
		}
	}
}

// refuseMemberChange returns a refusal without an entry.
func (r *Replica) refuseMemberChange(code kernel.Code, cause string) (*ProposeResult, error) {
	s := r.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lastEntryTerm == 0 { // a snapshot was installed, so this member no longer leads
		return nil, ErrNoLeader
	}
	refused := &kernel.Error{Code: code, Cause: cause, Index: s.kernel.Index()}
	return &ProposeResult{kernel.Result{Err: refused}, s.kernel.AppliedIndex(), s.lastEntryTerm, true}, nil
}

// urlInUse returns the peer URL of another member that has the address of one of m's, or "". raft
// refuses a configuration in which two servers have one address.
func urlInUse(m *kernel.Member, table []kernel.Member) string {
	addrs := peerAddrs(m)
	for i := range table {
		for _, text := range table[i].PeerURLs {
			if addr := peerAddr(text); table[i].ID != m.ID && addr != "" && slices.Contains(addrs, addr) {
				return text
			}
		}
	}
	return ""
}

// answers reports whether a server has answered this leader recently.
func (r *Replica) answers(id raft.ServerID) bool {
	return id == serverID(r.cfg.ID) || time.Since(r.transport.Progress(id).Answered) < 2*r.cfg.ElectionTimeout
}

// pollVoters makes this leader send heartbeats now. The result reports whether a server has accepted a request that was
// sent after the call. Older responses prove nothing: a voter may have died a moment ago.
func (r *Replica) pollVoters() (responded func(raft.ServerID) bool) {
	since := time.Now()
	r.transport.ForceHeartbeats(r.transport.LastRequestNumber())
	r.currentRaft().VerifyLeader() // only for its heartbeats
	return func(id raft.ServerID) bool {
		return id == serverID(r.cfg.ID) || !r.transport.Progress(id).Answered.Before(since)
	}
}

// awaitCondition waits up to an election timeout for a condition, and reports whether it holds.
func (r *Replica) awaitCondition(holds func() bool) bool {
	for deadline := time.Now().Add(r.cfg.ElectionTimeout); !holds(); {
		if time.Now().After(deadline) || !r.pause(alignPause/4) {
			return false
		}
	}
	return true
}

// unsafeChange returns why a membership change could cost the cluster its quorum, or "" if it could not.
//
// A server is added as a learner, which costs nothing until it votes. But then the quorum is larger, and a cluster that
// already lacks a voter could not lose the new one. So, as in etcd, the responding voters must also be a majority of the
// larger cluster. A single voter is exempt.
func unsafeChange(c kernel.MemberChange, servers []raft.Server, at func(raft.Server) raft.ServerAddress, responded func(raft.ServerID) bool) string {
	member := c.Target()
	id, voters := serverID(member.ID), votersOf(raft.Configuration{Servers: servers})
	moves := func(s raft.Server) bool { return s.ID == id && !slices.Contains(peerAddrs(&member), at(s)) }
	switch c.(type) {
	case *kernel.RemoveMember:
		return whyNeeded(id, servers, responded)
	case *kernel.AddMember:
		if len(voters) != 1 {
			return missingQuorum("after adding a voter,", voters, len(voters)+1, responded)
		}
	case *kernel.UpdateMember:
		if reason := whyNeeded(id, servers, responded); reason != "" && len(voters) != 1 && slices.ContainsFunc(voters, moves) {
			return "a member cannot vote while its address is changing, and " + reason
		}
	}
	return ""
}

// whyNeeded returns why the cluster cannot do without the vote of a server, or "" if it can.
func whyNeeded(id raft.ServerID, servers []raft.Server, responded func(raft.ServerID) bool) string {
	others := slices.DeleteFunc(votersOf(raft.Configuration{Servers: servers}), func(s raft.Server) bool { return s.ID == id })
	if len(others) == 0 {
		return "it is the only voter in the cluster; to shut down the cluster, stop the member instead"
	}
	return missingQuorum("without this member,", others, len(others), responded)
}

// missingQuorum is the quorum check of all membership changes. It returns "" if the voters that have responded are a
// majority of size, and otherwise a reason that begins with the description of the change.
func missingQuorum(change string, voters []raft.Server, size int, responded func(raft.ServerID) bool) string {
	var silent []string
	for _, s := range voters {
		if !responded(s.ID) {
			silent = append(silent, fmt.Sprintf("%s at %s", s.ID, s.Address))
		}
	}
	if responding := len(voters) - len(silent); responding <= size/2 {
		return fmt.Sprintf("%s only %d of %d voters would be reachable, which is not a quorum; first start or remove the unreachable members: %s",
			change, responding, size, strings.Join(silent, ", "))
	}
	return ""
}

// canSpare repeats the quorum check immediately before a voter is demoted or removed.
func (r *Replica) canSpare(id raft.ServerID, servers []raft.Server) bool {
	if whyNeeded(id, servers, r.answers) != "" {
		return false // waiting for a voter that is known to be down would delay promotions
	}
	responded := r.pollVoters()
	return r.awaitCondition(func() bool { return whyNeeded(id, servers, responded) == "" })
}

// successor returns the voter that should lead after this member: of those that answer the one that
// has most of the log.
func (r *Replica) successor(current *committedConfiguration) (best raft.Server, ok bool) {
	most := uint64(0)
	for _, s := range votersOf(raft.Configuration{Servers: current.servers}) {
		if match := r.transport.Progress(s.ID).Match; s.ID != serverID(r.cfg.ID) && r.answers(s.ID) && match >= most {
			best, most, ok = s, match, true
		}
	}
	return best, ok
}

// catchUpRound is an attempt of a non-voter to catch up: it has to acknowledge within an election
// timeout what was committed when the round began (Raft dissertation, section 4.2.1).
type catchUpRound struct {
	target uint64
	began  time.Time
}

// followerCaughtUp reports whether a non-voter has caught up in this term.
func (r *Replica) followerCaughtUp(s *raft.Server, term uint64) bool {
	id := s.ID
	round, known := r.memberChanges.rounds[id]
	if !known || time.Since(round.began) > r.cfg.ElectionTimeout {
		round = catchUpRound{r.commitIndex(), time.Now()}
		if r.memberChanges.rounds == nil {
			r.memberChanges.rounds = map[raft.ServerID]catchUpRound{}
		}
		r.memberChanges.rounds[id] = round
	}
	p := r.transport.Progress(id)
	return p.Term == term && p.Addr == s.Address && p.Match >= round.target && r.answers(id)
}

// forgetRounds forgets the rounds of all but the non-voters among servers.
func (c *memberChanges) forgetRounds(servers []raft.Server) {
	maps.DeleteFunc(c.rounds, func(id raft.ServerID, _ catchUpRound) bool {
		return !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id && s.Suffrage != raft.Voter })
	})
}
