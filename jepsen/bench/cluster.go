package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen/process"
)

const (
	// quietTime is the pause before each write. It exceeds the interval at which either store notifies idle followers
	// of a commit.
	quietTime = 150 * time.Millisecond
	// readInterval is the interval between reads that poll for a write.
	readInterval = 200 * time.Microsecond
)

// replicationLag writes through each member of an idle cluster in turn, and measures the time until
// another follower returns the write to a read and to a watch.
func replicationLag(limit Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		read := r.row("write to read on a follower", "ms", limit)
		event := r.row("write to event on a follower", "ms", limit)
		staleRow := r.row("stale first reads after a write", "%", Threshold{})
		stores, err := r.startAll(ctx, 3)
		if err != nil {
			return err
		}
		var stale [2]float64
		err = alternate(stores, r.Sizes.SingleWrites, func(s *store, round int) error {
			reads, err := s.timeWrite(ctx, round, read, event)
			if reads > 1 {
				stale[s.side]++
			}
			return err
		})
		for side, n := range stale {
			staleRow.add(side, 100*n/float64(r.Sizes.SingleWrites))
		}
		return err
	}
}

// timeWrite records how long one write takes to reach a read and a watch on a follower. It returns the number of reads
// issued.
func (s *store) timeWrite(ctx context.Context, round int, read, event *Row) (reads int, err error) {
	_, followers, err := s.roles(ctx)
	if err != nil {
		return 0, err
	}
	writer := s.Members[round%len(s.Members)]
	others := s.target(slices.DeleteFunc(followers, func(m *process.Node) bool { return m == writer })...)
	key := fmt.Appendf(nil, "single/%d", round)
	w, err := startWatchers(ctx, others, 1, func(int) []byte { return key }, 0, false, attemptTimeout)
	defer w.stop()
	if err := errors.Join(err, sleep(ctx, quietTime)); err != nil {
		return 0, err
	}
	writeAndRead := func() error {
		start := time.Now()
		if err := s.target(writer).call(ctx, 0, attemptTimeout, func(c session) error {
			return c.put(key, []byte("x"), 0)
		}); err != nil {
			return err
		}
		return others.call(ctx, 1, attemptTimeout, func(c session) error {
			for reads = 1; ; reads++ {
				if err := c.get(key, false); !errors.Is(err, errNotFound) {
					read.add(s.side, milliseconds(time.Since(start)))
					return err
				}
				time.Sleep(readInterval)
			}
		})
	}
	err = w.deliver(ctx, attemptTimeout, writeAndRead, func(d time.Duration) { event.add(s.side, milliseconds(d)) })
	return reads, err
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// idleCost measures the CPU time and Raft traffic of an idle three-member cluster.
func idleCost(ctx context.Context, r *runner) error {
	cpu := r.row("CPU time", "ms/s", Threshold{})
	requests := r.row("Raft requests", "1/s", Threshold{})
	stores, err := r.startAll(ctx, 3)
	if err != nil {
		return err
	}
	// counters returns the cumulative CPU time in milliseconds and the number of Raft requests (always 0 for etcd).
	counters := func(s *store) (cpu, requests float64, err error) {
		u, err := s.target().usage()
		if err == nil && isHoldfast(s.Program) {
			requests, err = s.clusterMetric(ctx,
				`holdfast_raft_rpc_requests_total{class="append",direction="sent"`,
				`holdfast_raft_rpc_requests_total{class="heartbeat",direction="sent"`)
		}
		return milliseconds(u.CPU), requests, err
	}
	return alternate(stores, 1, func(s *store, _ int) error {
		if err := sleep(ctx, r.Sizes.Settle/10); err != nil {
			return err
		}
		cpuBefore, requestsBefore, err := counters(s)
		if err := errors.Join(err, sleep(ctx, r.Sizes.Settle)); err != nil {
			return err
		}
		cpuAfter, requestsAfter, err := counters(s)
		cpu.add(s.side, (cpuAfter-cpuBefore)/r.Sizes.Settle.Seconds())
		if isHoldfast(s.Program) {
			requests.add(s.side, (requestsAfter-requestsBefore)/r.Sizes.Settle.Seconds())
		}
		return err
	})
}

// stableLeader writes to three members at full speed and checks that no member's term changes.
func stableLeader(ctx context.Context, r *runner) error {
	rows := loadRows(Put)
	r.addRows(rows.rate)
	terms := r.row("terms", "count", Threshold{Max: 1})
	s, err := r.start(ctx, ours, 3)
	if err != nil {
		return err
	}
	leader, _, err := s.roles(ctx)
	if err != nil {
		return err
	}
	const termMetric = "holdfast_raft_term"
	first, err := metric(ctx, leader, termMetric)
	if err != nil {
		return err
	}
	l := r.load()
	l.Clients = 256
	l.Slices = max(1, int(r.Sizes.StableFor/l.Slice))
	results, err := measure(ctx, l, newGenerator(s.target(leader)))
	rows.record(results)
	for _, m := range s.Members {
		last, metricErr := metric(ctx, m, termMetric)
		if metricErr != nil {
			return errors.Join(err, metricErr)
		}
		terms.add(ours, last-first+1)
	}
	return err
}
