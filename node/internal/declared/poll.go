package declared

import (
	"context"

	"holdfast/node/internal/members"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// ballot queries a voter about an offer.
type ballot struct {
	// Digest identifies the declaration, and Hashes is as in the offer.
	Digest string
	Hashes []string
}

// vote is the response to a ballot.
type vote struct {
	// Undecided is set if the voter could not check the hashes in time.
	Undecided bool
	// Declaration is set if the voter's file has the same declaration. Passwords then lists the positions of the hashes that match
	// the voter's password files.
	Declaration bool
	Passwords   []int
}

var ballotMethod = peer.Method[ballot, vote]{Service: members.Service, Name: "vote-on-users"}

// vote compares a ballot with the latest read of the files. That read need not be stable, because the offer's was. If there is no
// time to check all hashes, the next ballot continues where this one has stopped.
func (r *Reconciler) vote(ctx context.Context, b ballot) (v vote) {
	if r.file == nil {
		return v
	}
	c := r.file.latest.Load()
	if c.declaration == nil || c.digest != b.Digest || len(c.passwords) != len(b.Hashes) {
		return v
	}
	v.Declaration = true
	for i, hash := range b.Hashes {
		if hash == "" || c.passwords[i] == nil {
			continue
		}
		matches, err := c.passwords[i].matches(r.file.checker, hash)
		if err != nil || ctx.Err() != nil { // logins have filled the queue for hashing, or the leader has stopped waiting
			return vote{Undecided: true}
		}
		if matches {
			v.Passwords = append(v.Passwords, i)
		}
	}
	return v
}

// tally counts the votes on a ballot.
type tally struct {
	voters, responses int
	// declaration counts the voters that have the declaration, and passwords those that also have each password.
	declaration int
	passwords   []int
}

func (t *tally) isMajority(votes int) bool { return votes > t.voters/2 }

// add counts a response.
func (t *tally) add(v vote) {
	t.responses++
	if !v.Declaration {
		return
	}
	t.declaration++
	for _, i := range v.Passwords {
		if i >= 0 && i < len(t.passwords) {
			t.passwords[i]++
		}
	}
}

// accepts reports whether a majority has the declaration and all passwords of b.
func (t *tally) accepts(b ballot) bool {
	for i, hash := range b.Hashes {
		if hash != "" && !t.isMajority(t.passwords[i]) {
			return false
		}
	}
	return t.isMajority(t.declaration)
}

// poll collects the votes that arrive within an election timeout, including this member's.
func (r *Reconciler) poll(ctx context.Context, b ballot) *tally {
	ctx, cancel := latency.WithTimeout(ctx, r.member.ElectionTimeout())
	defer cancel()
	const self = ""
	voters := append(r.member.OtherVoters(), self)
	t := &tally{voters: len(voters), passwords: make([]int, len(b.Hashes))}
	replies := peer.Gather(ctx, voters, func(ctx context.Context, addr string) (vote, error) {
		if addr == self {
			return r.vote(ctx, b), nil
		}
		return ballotMethod.Call(ctx, r.member.PeerClient(), addr, b)
	})
	for reply := range replies {
		if reply.Err == nil && !reply.Value.Undecided || hasResponded(reply.Err) { // an older build has no users file
			t.add(reply.Value)
		}
		if t.accepts(b) {
			break
		}
	}
	return t
}
