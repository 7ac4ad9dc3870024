package kernel

import (
	"cmp"

	"holdfast/kernel/access"
	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// V2 keys, leases and logins all expire in the same way. Each waits in a clustertime.Queue. When NextDeadline has
// passed, the leader proposes an Expire command, whose entry advances cluster time on every member, and the functions
// in this file remove what is due.
//
// The point within an entry at which they do so is part of the log format, because it decides the results of the other
// commands: keys expire at the position of the Expire command, and leases and logins at the end of every entry.
//
// API tokens are not removed when they expire. Their expiration is a wall-clock time that was promised to the client,
// which cluster time cannot represent, because it stands still while there is no leader; see access.Token.Expires.

// Expire removes up to MaxExpirePerCommand nodes whose deadline has passed in cluster time, earliest first. An expired
// directory is removed with its descendants, even if they have later deadlines.
type Expire struct{}

func (*Expire) opcode() opcode { return opExpire }
func (*Expire) fields(*codec)  {}

func (*Expire) apply(s *State) Result {
	s.tree.Deadlines().Expire(s.clock.now, MaxExpirePerCommand, s.expireNode)
	return Result{}
}

func (s *State) expireNode(path string) {
	s.emit(s.remove(tree.ActionExpire, s.tree.Get(path)))
	s.stats.Expired++
}

// expireLeasesAndLogins runs after all commands of an entry, so that renewals delayed by a stall take effect first.
func (s *State) expireLeasesAndLogins() {
	s.v3.Leases.Deadlines().Expire(s.clock.now, MaxExpirePerCommand, func(id int64) {
		s.revokeLease(id, author.Author{Kind: author.LeaseExpiry})
		s.activity.Expired++
	})
	s.logins.Deadlines().Expire(s.clock.now, access.MaxLogins, s.logins.Remove)
}

// NextDeadline returns the cluster time at which the next node, lease or login expires, or false if nothing has a TTL.
func (s *State) NextDeadline() (clustertime.Time, bool) {
	next := min(firstDeadline(s.tree.Deadlines()), firstDeadline(s.v3.Leases.Deadlines()),
		firstDeadline(s.logins.Deadlines()))
	if next == never {
		return 0, false
	}
	return next, true
}

// never is later than any deadline.
const never clustertime.Time = 1<<63 - 1

func firstDeadline[K cmp.Ordered](queue clustertime.Queue[K]) clustertime.Time {
	if _, deadline, ok := queue.Next(); ok {
		return deadline
	}
	return never
}
