package replica

import (
	"sync"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/node/members"
	"holdfast/transport/raftrpc"
)

// commitNotices lets a follower apply a committed entry early. Usually it learns of a commit with
// the next AppendEntries request, which on an idle cluster comes 50 to 100 ms later. But the answer
// to a forwarded request contains the index of a committed entry already, and the leader sends
// commit notices (see [commitNotifier]).
//
// A notice is given to raft as an empty AppendEntries request of the same term that ends at that
// entry. raft itself checks that its log has the entry in that term, and then commits up to there.
type commitNotices struct {
	cfg       *Config
	state     *state
	raft      *raftHandle
	transport *raftrpc.Transport

	mu         sync.Mutex
	index      kernel.LogIndex // the highest index that a notice has named
	term       uint64          // of the entry there
	lastSynced uint64          // the last durable entry of this member's log
	delivered  kernel.LogIndex
	wake       chan struct{}
}

// add notes that an entry is committed.
func (c *commitNotices) add(index kernel.LogIndex, term uint64) {
	c.mu.Lock()
	if index > c.index {
		c.index, c.term = index, term
	}
	c.mu.Unlock()
	wait.Signal(c.wake)
}

// onSynced notes the last entry of this member's log that is durable.
func (c *commitNotices) onSynced(last uint64) {
	c.mu.Lock()
	c.lastSynced = last
	due := c.due()
	c.mu.Unlock()
	if due {
		wait.Signal(c.wake)
	}
}

// due reports whether there is a notice that raft can use now. mu is held.
func (c *commitNotices) due() bool { return c.index > c.delivered && c.lastSynced >= uint64(c.index) }

// run gives notices to raft until the replica stops.
func (c *commitNotices) run() {
	for {
		select {
		case <-c.wake:
		case <-c.state.stop:
			return
		}
		c.mu.Lock()
		due, index, term := c.due(), c.index, c.term
		if due {
			c.delivered = index
		}
		c.mu.Unlock()
		if due && c.state.appliedIndex.Load() < uint64(index) {
			c.deliver(index, term)
		}
	}
}

func (c *commitNotices) deliver(index kernel.LogIndex, term uint64) {
	rf := c.raft.Load()
	// The term is read before the leader. raft forgets the leader before it enters a new term, so the
	// leader is that of this term or of a later one.
	current := rf.CurrentTerm()
	addr, id := rf.LeaderWithID()
	if id == "" || members.MemberID(id) == c.cfg.ID || current != term || rf.CurrentTerm() != term {
		return
	}
	err := c.transport.HandleLocally(&raft.AppendEntriesRequest{
		RPCHeader:         raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(addr)},
		Term:              term,
		PrevLogEntry:      uint64(index),
		PrevLogTerm:       term,
		LeaderCommitIndex: uint64(index),
	})
	if err != nil {
		// The leader's next AppendEntries request will bring the commit index.
		c.cfg.Log.Warnf("commit notice: %v", err)
	}
}
