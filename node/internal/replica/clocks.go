package replica

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/node/internal/members"
	"holdfast/transport/latency"
	"holdfast/transport/link"
	"holdfast/transport/peer"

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
	servers  func() []raft.Server // the current configuration
	revision func() int64         // the current v3 revision

	mu   sync.Mutex
	byID map[raft.ServerID]peerClock // includes the members that are down, which may have stamped revisions
	// skew is the largest offset of a skewed clock so far, and skewedRevision is the v3 revision when one was last seen.
	skew           time.Duration
	skewedRevision int64
}

// lock locks mu, and forgets the members that were removed.
func (c *peerClocks) lock() {
	servers := c.servers() // empty while raft is starting
	c.mu.Lock()
	for id, clock := range c.byID {
		if clock.skewed {
			c.skewedRevision = c.revision()
		}
		if len(servers) > 0 && indexOfServer(servers, id) < 0 {
			delete(c.byID, id)
		}
	}
}

// observe records a ping. It reports whether the peer's clock has become skewed, or has ceased to be.
func (c *peerClocks) observe(id raft.ServerID, p link.Sample) (_ peerClock, changed bool) {
	c.lock()
	defer c.mu.Unlock()

	// Change the estimate no more than the ping requires, so that a delay neither begins nor ends a skew.
	before := c.byID[id]
	after := peerClock{offset: min(max(before.offset, p.MinClockOffset), p.MinClockOffset+p.RoundTrip)}
	after.skewed = after.offset.Abs() > maxClockOffset || before.skewed && after.offset.Abs() > agreedClockOffset
	if after.skewed {
		c.skew = max(c.skew, after.offset.Abs())
	}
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

// majorityOffset returns how far the median clock of all members is ahead of this member's, or 0 if they agree. Of two
// middle clocks, all members choose the earlier one.
func (c *peerClocks) majorityOffset() time.Duration {
	c.lock()
	defer c.mu.Unlock()
	offsets := []time.Duration{0}
	for _, clock := range c.byID {
		if !clock.skewed {
			clock.offset = 0
		}
		offsets = append(offsets, clock.offset)
	}
	slices.Sort(offsets)
	return offsets[(len(offsets)-1)/2]
}

// addTo adds this member's measurements to a reading of the leader's clocks. ahead is how far this member's clock is
// ahead of the leader's.
func (c *peerClocks) addTo(clocks *kernel.Clocks, ahead time.Duration) {
	c.lock()
	defer c.mu.Unlock()
	clocks.Skew = max(clocks.Skew, c.skew)
	clocks.SkewedRevision = max(clocks.SkewedRevision, c.skewedRevision)
	clocks.Compare(ahead)
	for _, clock := range c.byID {
		if clock.skewed {
			clocks.SkewedRevision = math.MaxInt64
			clocks.Compare(ahead + clock.offset)
		}
	}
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

// leaderClocks is the leader's part of [kernel.Clocks], without the fields that depend on the start of its session.
type leaderClocks struct {
	Clocks  kernel.Clocks
	Session kernel.ClockSession
	Elapsed time.Duration // since the session was opened
}

var clocksMethod = peer.Method[struct{}, leaderClocks]{Service: members.Service, Name: "clocks"}

func (r *Replica) serveClocks(context.Context, peer.Caller, struct{}) (leaderClocks, error) {
	now := time.Now()
	reading := leaderClocks{Clocks: kernel.Clocks{UnixMilli: now.UnixMilli()}}
	r.clocks.addTo(&reading.Clocks, 0)
	if l := r.batcher.currentLeadership(); l != nil {
		reading.Session = l.session
		reading.Elapsed = now.Sub(l.sealedAt)
	}
	return reading, nil
}

// Clocks reads the clocks that relate times to the view's history. It queries the leader, because the cluster time of an
// idle cluster advances nowhere else. It blocks for at most two election timeouts.
func (v View) Clocks() (kernel.Clocks, error) {
	r := v.replica
	ctx, cancel := latency.WithTimeout(r.ctx, 2*r.timing.ElectionTimeout())
	defer cancel()
	var reading leaderClocks
	var err error
	switch addr, isSelf := r.leader.addr(); {
	case isSelf:
		reading, err = r.serveClocks(ctx, peer.Caller{}, struct{}{})
	case addr == "":
		err = ErrNoLeader
	default:
		reading, err = clocksMethod.Call(ctx, r.cfg.peers(), addr, struct{}{})
	}
	if err != nil {
		return kernel.Clocks{}, fmt.Errorf("read the leader's clock: %w", err)
	}

	clocks := reading.Clocks
	r.clocks.addTo(&clocks, time.Since(time.UnixMilli(clocks.UnixMilli)))
	if reading.Session != v.ClockSession || reading.Session.Term == 0 { // the view's session has just ended
		clocks.SessionStart = v.Clock.Now
		clocks.Now = v.Clock.Now
		return clocks, nil
	}
	clocks.SessionStart = v.SessionStart
	clocks.Now = v.SessionStart + clustertime.Time(reading.Elapsed)
	clocks.Step = time.UnixMilli(clocks.UnixMilli).Sub(time.Unix(0, v.Clock.UnixNano(clocks.Now)))
	return clocks, nil
}
