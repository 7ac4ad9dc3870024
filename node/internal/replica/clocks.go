package replica

import (
	"context"
	"fmt"
	"maps"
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

// clockLifetime is how long the last ping of a member stands for its clock.
const clockLifetime = 10 * time.Second

// peerClock is the last measurement of another member's wall clock.
type peerClock struct {
	offset   time.Duration // how far it is ahead of this member's
	skewed   bool
	measured time.Time
	ownStep  time.Duration // the result of peerClocks.step at that time
}

// peerClocks compares the other members' wall clocks with this member's. Its methods are safe for concurrent use.
type peerClocks struct {
	servers  func() []raft.Server // the current configuration
	leader   func() raft.ServerID // "" if there is none
	revision func() int64         // the current v3 revision
	step     func() time.Duration // how far this member's clock has been set forward since it started

	mu   sync.Mutex
	byID map[raft.ServerID]peerClock
	// Leaders with skewed clocks may have stamped the revisions up to skewedRevision. slowest and fastest are their offsets
	// from this member's clock as it was at the start, so the skew disappears if this clock was wrong and is corrected.
	skewedRevision   int64
	slowest, fastest time.Duration
}

// stepSince returns how far the wall clock has been set forward since start.
func stepSince(start time.Time) time.Duration {
	now := time.Now()
	return now.Round(0).Sub(start) - now.Sub(start)
}

// lock locks mu, records the skew of the leader, and forgets the members that were removed.
func (c *peerClocks) lock() {
	servers := c.servers() // empty while raft is starting
	leader := c.leader()
	c.mu.Lock()
	if clock := c.byID[leader]; clock.skewed {
		offset := clock.offset + clock.ownStep
		if c.skewedRevision == 0 {
			c.slowest = offset
			c.fastest = offset
		}
		c.slowest = min(c.slowest, offset)
		c.fastest = max(c.fastest, offset)
		c.skewedRevision = math.MaxInt64
	} else if leader != "" && c.skewedRevision == math.MaxInt64 {
		c.skewedRevision = c.revision()
	}
	maps.DeleteFunc(c.byID, func(id raft.ServerID, _ peerClock) bool { return len(servers) > 0 && indexOfServer(servers, id) < 0 })
}

// observe records a ping. It reports whether the peer's clock has become skewed, or has ceased to be.
func (c *peerClocks) observe(id raft.ServerID, p link.Sample) (_ peerClock, changed bool) {
	c.lock()
	defer c.mu.Unlock()

	// Change the estimate no more than the ping requires, so that a delay neither begins nor ends a skew.
	before := c.byID[id]
	after := peerClock{offset: min(max(before.offset, p.MinClockOffset), p.MinClockOffset+p.RoundTrip), measured: time.Now(), ownStep: c.step()}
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

// addTo adds the measurements to a reading of this member's clock.
func (c *peerClocks) addTo(clocks *Clocks) {
	c.lock()
	defer c.mu.Unlock()
	if c.skewedRevision != 0 {
		step := c.step()
		clocks.Skew = max(c.fastest-step, step-c.slowest)
		clocks.SkewedRevision = c.skewedRevision
	}
	for _, clock := range c.byID {
		if clock.skewed && time.Since(clock.measured) < clockLifetime {
			clocks.Compare(clock.offset)
			// It may have been the leader before this member started.
			clocks.Skew = max(clocks.Skew, clock.offset.Abs())
			clocks.SkewedRevision = math.MaxInt64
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

// leaderClocks is the leader's part of [Clocks], without the fields that depend on the start of its session.
type leaderClocks struct {
	Clocks  Clocks
	Session kernel.ClockSession
	Elapsed time.Duration // since the session was opened
}

var clocksMethod = peer.Method[struct{}, leaderClocks]{Service: members.Service, Name: "clocks"}

func (r *Replica) serveClocks(context.Context, peer.Caller, struct{}) (leaderClocks, error) {
	now := time.Now()
	reading := leaderClocks{Clocks: Clocks{UnixMilli: now.UnixMilli()}}
	r.clocks.addTo(&reading.Clocks)
	if l := r.batcher.currentLeadership(); l != nil {
		reading.Session = l.session
		reading.Elapsed = now.Sub(l.sealedAt)
	}
	return reading, nil
}

// Clocks reads the clocks that relate times to the view's history. It queries the leader, because the cluster time of an
// idle cluster advances nowhere else. It blocks for at most two election timeouts.
func (v View) Clocks() (Clocks, error) {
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
		return Clocks{}, fmt.Errorf("read the leader's clock: %w", err)
	}

	clocks := reading.Clocks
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
