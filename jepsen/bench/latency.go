package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"holdfast/jepsen/process"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// delays are the waiting times of real networks and disks, which loopback and a fast disk hide.
type delays struct {
	roundTrip time.Duration // between two members
	sync      time.Duration // added to each sync
}

// An environment describes where a cluster runs. The first member is the leader.
type environment struct {
	members int
	delays
	outlier delays // if not zero, the longer delays of the last member
	// servesFromOutlier makes the last member the follower that serves clients, instead of the second.
	servesFromOutlier bool
}

// A latencyCase is a load whose median latency is measured.
type latencyCase struct {
	workload Workload
	clients  int
	rate     int  // see Load.Rate
	follower bool // the clients connect to a follower instead of the leader
}

// name returns a name such as "median put/200-per-second/follower".
func (c latencyCase) name() string {
	pace := plural(c.clients, "client")
	if c.rate > 0 {
		pace = fmt.Sprintf("%d-per-second", c.rate)
	}
	member := "leader"
	if c.follower {
		member = "follower"
	}
	return fmt.Sprintf("median %s/%s/%s", c.workload, pace, member)
}

// measure sends the load to a member of each store, and adds the median latency of each slice to row.
func (c latencyCase) measure(ctx context.Context, r *runner, stores []*securedStore, member int, row *Row) error {
	l := r.load()
	l.Workload = c.workload
	l.Clients = c.clients
	l.Rate = c.rate
	l.Keys = 64 // one round of writes creates them all
	l.Slices = r.Sizes.LatencySlices
	l.Slice = r.Sizes.LatencySlice
	l.Warmup = l.Slice / 4
	var generators []*generator
	for _, s := range stores {
		generators = append(generators, newGenerator(s.targets[member]))
	}
	results, err := measure(ctx, l, generators...)
	for side, slices := range results {
		for _, s := range slices {
			row.add(side, s.p50)
		}
	}
	return err
}

// run measures all latencyCases on one cluster per side.
func (e environment) run(ctx context.Context, r *runner) error {
	var rows []*Row
	for _, c := range latencyCases {
		rows = append(rows, r.row(c.name(), "ms", latencyLimit))
	}
	var stores []*securedStore
	for _, p := range r.programs {
		s, err := e.start(ctx, r, p, 1)
		if err != nil {
			return fmt.Errorf("%s: %w", p.Title, err)
		}
		stores = append(stores, s)
	}
	for i, c := range latencyCases {
		if err := c.measure(ctx, r, stores, e.memberFor(c), rows[i]); err != nil {
			return fmt.Errorf("%s: %w", c.name(), err)
		}
		for _, s := range stores {
			if err := s.checkLeader(ctx); err != nil {
				return fmt.Errorf("%s: %s: %w", c.name(), s.targets[0].Name, err)
			}
		}
	}
	return nil
}

// memberFor returns the position of the member that the clients of c connect to.
func (e environment) memberFor(c latencyCase) int {
	switch {
	case !c.follower:
		return 0
	case e.servesFromOutlier:
		return e.members - 1
	}
	return 1
}

// start starts a cluster of p in e, with TLS and authentication. The user has the given number of permission ranges.
func (e environment) start(ctx context.Context, r *runner, p process.Program, ranges int) (*securedStore, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	dir, err := r.newDir(p.Title)
	if err != nil {
		return nil, err
	}
	c, err := process.PlaceCluster(p, dir, e.members)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(e.delaySyncs(c, p), e.delayPeers(c, r)); err != nil {
		return nil, err
	}
	s, err := secure(ctx, c, p.Title, r.Program, dir)
	if err != nil {
		return nil, err
	}
	if err := c.Form(ctx); err != nil {
		return nil, err
	}
	r.own(c.Members...)
	if err := process.Retry(ctx, func() error { return s.moveLeader(ctx) }); err != nil {
		return nil, fmt.Errorf("transfer the leadership: %w", err)
	}
	return s, s.enableAuth(ctx, ranges)
}

// delaysOf returns the delays of the i-th member.
func (e environment) delaysOf(i int) delays {
	if i == e.members-1 && e.outlier != (delays{}) {
		return e.outlier
	}
	return e.delays
}

// delaySyncs slows down the disks of the members of c, which run p.
func (e environment) delaySyncs(c *process.Cluster, p process.Program) error {
	for i, m := range c.Members {
		slow, err := p.WithSyncDelay(e.delaysOf(i).sync)
		if err != nil {
			return err
		}
		m.Program = slow
	}
	return nil
}

// delayPeers makes each member of c advertise a relay to its peer port. Both URLs use https.
func (e environment) delayPeers(c *process.Cluster, r *runner) error {
	last := c.Members[e.members-1]
	for i, m := range c.Members {
		relay, err := process.StartRelay(m.PeerURL, func(conn net.Conn) time.Duration {
			// The outlier is also distant on the connections that it opens. etcd replicates over those.
			if e.outlier.roundTrip > 0 && last.Dialed(conn) {
				return e.outlier.roundTrip / 2
			}
			return e.delaysOf(i).roundTrip / 2
		})
		if err != nil {
			return err
		}
		r.relays = append(r.relays, relay)
		m.ListenPeerURL = https(m.PeerURL)
		m.PeerURL = https(relay.URL)
	}
	return nil
}

func https(url string) string { return strings.Replace(url, "http://", "https://", 1) }

// moveLeader transfers the leadership to the first member.
func (s *securedStore) moveLeader(ctx context.Context) error {
	var first uint64
	for _, t := range s.targets {
		err := t.callV3(ctx, func(c *grpcSession) error {
			maintenance := pb.NewMaintenanceClient(c.channel)
			status, err := maintenance.Status(ctx, &pb.StatusRequest{})
			if err != nil {
				return err
			}
			if first == 0 {
				first = status.Header.GetMemberId()
			} else if status.Leader == status.Header.GetMemberId() {
				_, err = maintenance.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: first})
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return s.checkLeader(ctx)
}

// checkLeader returns an error unless the first member is the leader.
func (s *securedStore) checkLeader(ctx context.Context) error {
	leads, err := s.first.IsLeader(ctx)
	if err == nil && !leads {
		return fmt.Errorf("%s is not the leader", s.first.Name)
	}
	return err
}
