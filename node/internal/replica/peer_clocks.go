package replica

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/node/internal/members"
	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// A member's clock is skewed from when it differs by more than maxClockOffset, which is the same as in etcd, until it is
// within agreedClockOffset. A single threshold would flood the log.
const (
	maxClockOffset    = time.Second
	agreedClockOffset = 800 * time.Millisecond
)

// peerClock is the last measurement of another member's wall clock.
type peerClock struct {
	offset time.Duration // how far it is ahead of this member's
	skewed bool
}

// peerClocks compares the other members' wall clocks with this member's. Its methods are safe for concurrent use.
type peerClocks struct {
	mu   sync.Mutex
	byID map[raft.ServerID]peerClock
}

// observe records a ping. It reports whether the peer's clock has become skewed, or has ceased to be.
func (c *peerClocks) observe(id raft.ServerID, p link.Sample) (_ peerClock, changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// Change the estimate no more than the ping requires, so that a delay neither begins nor ends a skew.
	before := c.byID[id]
	after := peerClock{offset: min(max(before.offset, p.MinClockOffset), p.MinClockOffset+p.RoundTrip)}
	after.skewed = after.offset.Abs() > maxClockOffset || before.skewed && after.offset.Abs() > agreedClockOffset
	if c.byID == nil {
		c.byID = map[raft.ServerID]peerClock{}
	}
	c.byID[id] = after
	return after, after.skewed != before.skewed
}

func indexOfServer(servers []raft.Server, id raft.ServerID) int {
	return slices.IndexFunc(servers, func(s raft.Server) bool { return s.ID == id })
}

func (c *peerClocks) of(id uint64) peerClock {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byID[members.ServerID(id)]
}

// observeClock records the clock of a member, and logs the beginning and the end of a skew.
func (r *Replica) observeClock(server raft.Server, p link.Sample) {
	clock, changed := r.clocks.observe(server.ID, p)
	switch {
	case changed && clock.skewed:
		r.cfg.Log.Warnf("%s", clock.describe("the member at "+string(server.Address), r.cfg.Name))
	case changed:
		r.cfg.Log.Infof("the clock of the member at %s agrees with the clock of this member again", server.Address)
	}
}

// describe explains a skew.
func (c peerClock) describe(member, self string) string {
	direction := "ahead of"
	if c.offset < 0 {
		direction = "behind"
	}
	return fmt.Sprintf("the clock of %s is %v %s the clock of this member (%s), so recorded times may be wrong; synchronize the clocks",
		member, c.offset.Abs().Round(100*time.Millisecond), direction, self)
}
