package forward

import (
	"sync"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"

	"github.com/hashicorp/raft"
)

// CommitNotices lets a follower apply a committed entry early. A follower normally learns of a commit
// from the next AppendEntries request, which takes about 100 ms on an idle cluster. However, the
// response to a forwarded request already contains the index of a committed entry, and the leader
// also sends commit notices (see [Server.NotifyCommitted]).
//
// A notice is passed to raft as an empty AppendEntries request that ends at that entry. raft verifies
// that its log contains the entry with that term, and then advances the commit index.
type CommitNotices struct {
	follower Follower
	roster   *members.Roster
	log      *logs.Logger

	mu         sync.Mutex
	index      kernel.LogIndex // highest index received in a notice
	term       uint64          // term of the entry at index
	lastStored uint64          // the last entry of this member's log
	delivered  kernel.LogIndex
	wake       chan struct{}
}

// NewCommitNotices returns an empty queue of notices. They are delivered while Run is running.
func NewCommitNotices(follower Follower, roster *members.Roster, log *logs.Logger) *CommitNotices {
	return &CommitNotices{follower: follower, roster: roster, log: log, wake: make(chan struct{}, 1)}
}

// add records that an entry is committed.
func (c *CommitNotices) add(index kernel.LogIndex, term uint64) {
	c.mu.Lock()
	if index > c.index {
		c.index = index
		c.term = term
	}
	c.mu.Unlock()
	wait.Signal(c.wake)
}

// OnStored records the index of the last entry in the local log.
func (c *CommitNotices) OnStored(last uint64) {
	c.mu.Lock()
	c.lastStored = last
	due := c.isDue()
	c.mu.Unlock()
	if due {
		wait.Signal(c.wake)
	}
}

// isDue reports whether a notice is ready for delivery to raft. The caller must hold mu.
func (c *CommitNotices) isDue() bool { return c.index > c.delivered && c.lastStored >= uint64(c.index) }

// Run delivers notices to raft until stop is closed.
func (c *CommitNotices) Run(stop <-chan struct{}) {
	for {
		select {
		case <-c.wake:
		case <-stop:
			return
		}

		index, term, ok := c.takeDue()
		if ok && c.follower.AppliedIndex() < uint64(index) {
			c.deliver(index, term)
		}
	}
}

// takeDue returns the latest notice and marks it as delivered. ok is false if no notice is ready for delivery.
func (c *CommitNotices) takeDue() (index kernel.LogIndex, term uint64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isDue() {
		return 0, 0, false
	}
	c.delivered = c.index
	return c.index, c.term, true
}

// deliver tells the local raft instance that the entry at index is committed, by passing it an empty AppendEntries
// request in the leader's name. It does nothing unless this member follows another leader in the entry's term.
func (c *CommitNotices) deliver(index kernel.LogIndex, term uint64) {
	instance := c.roster.Raft()
	// Read the term before the leader. raft clears the leader before it enters a new term, so the leader belongs to
	// this term or a later one.
	termBefore := instance.CurrentTerm()
	leaderAddr, leaderID := instance.LeaderWithID()
	if leaderID == "" || members.MemberID(leaderID) == c.roster.Self.ID {
		return
	}
	// Reading the term again rules out a leader from a later term.
	if termBefore != term || instance.CurrentTerm() != term {
		return
	}

	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leaderID), Addr: []byte(leaderAddr)}
	err := c.roster.Transport.HandleLocally(&raft.AppendEntriesRequest{
		RPCHeader:         header,
		Term:              term,
		PrevLogEntry:      uint64(index),
		PrevLogTerm:       term,
		LeaderCommitIndex: uint64(index),
	})
	if err != nil {
		// This happens when the term changes. The leader's next AppendEntries request carries the commit index.
		c.log.InfoRecurring("cannot apply a commit notice", err)
	}
}
