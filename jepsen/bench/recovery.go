package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/jepsen/process"
)

const (
	// failoverInterval is the retry interval after a failure. It is 1% of the default election timeout.
	failoverInterval = 10 * time.Millisecond
	// startInterval is the retry interval for reaching a starting member. It is short because a refused connection is
	// cheap.
	startInterval = 2 * time.Millisecond
	// writesBeforeFailover is the number of writes before each leader failure.
	writesBeforeFailover = 100
	// settleTime is the pause after a member has rejoined.
	settleTime      = time.Second
	snapshotTimeout = 5 * time.Minute
)

var readinessKey = []byte("probe")

// tryWrite writes readinessKey over a new connection to the n-th address.
func (t Target) tryWrite(ctx context.Context, n int) error {
	return t.call(ctx, n, attemptTimeout, func(s session) error { return s.put(readinessKey, []byte(strconv.Itoa(n)), 0) })
}

// restore starts the members that are down and waits until the cluster has settled.
func (s *store) restore(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	for _, m := range s.Members {
		if !m.Running() {
			err = errors.Join(err, m.Start())
		}
	}
	for _, m := range s.Members {
		err = errors.Join(err, m.WaitReady(ctx))
	}
	return errors.Join(err, sleep(ctx, settleTime))
}

// failover measures the time from killing the leader to the next successful write.
func failover(limit Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		row := r.row("leader killed to next write", "s", limit)
		stores, err := r.startAll(ctx, 3)
		if err != nil {
			return err
		}
		return alternate(stores, r.Sizes.Rounds, func(s *store, _ int) error {
			t := s.target(s.Members...)
			for n := range writesBeforeFailover {
				if err := t.tryWrite(ctx, n); err != nil {
					return err
				}
			}
			leader, _, err := s.roles(ctx)
			if err != nil {
				return err
			}
			killed := time.Now()
			if err := leader.Kill(); err != nil {
				return err
			}
			at, err := firstSuccess(ctx, failoverInterval, t.tryWrite)
			if err != nil {
				return err
			}
			row.add(s.side, at.Sub(killed).Seconds())
			return s.restore(ctx)
		})
	}
}

// timeStart starts all members and adds the time until the first successful write to row. It attempts a write at the
// given interval.
func (s *store) timeStart(ctx context.Context, row *Row, interval time.Duration) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	start := time.Now()
	for _, m := range s.Members {
		if err := m.Start(); err != nil {
			return err
		}
		go func() {
			if _, _, err := m.Wait(ctx); err == nil {
				cancel(errors.New("the process exited"))
			}
		}()
	}
	at, err := firstSuccess(ctx, interval, s.target(s.Members...).tryWrite)
	if err == nil {
		row.add(s.side, at.Sub(start).Seconds())
	}
	return err
}

// emptyStart measures how soon a member without data accepts a write.
func emptyStart(limit Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		row := r.row("start to first write", "s", limit)
		stores, err := r.startAll(ctx, 1)
		if err != nil {
			return err
		}
		return alternate(stores, r.Sizes.Rounds, func(s *store, _ int) error {
			if err := errors.Join(s.KillAll(), os.RemoveAll(s.Members[0].DataDir)); err != nil {
				return err
			}
			return s.timeStart(ctx, row, startInterval)
		})
	}
}

// rejoinRows holds the measurements of a follower that restarts.
type rejoinRows struct{ read, commit, stall *Row }

func newRejoinRows(r *runner, prefix string, delay, stall Threshold) rejoinRows {
	return rejoinRows{
		read:   r.row(prefix+": start to first read", "s", delay),
		commit: r.row(prefix+": start to first commit", "s", delay),
		stall:  r.row(prefix+": time without progress", "s", stall),
	}
}

// rejoin restarts followers after each of the downtimes. To save time, all clusters wait
// concurrently, and each begins with a different downtime so that few restarts coincide.
func rejoin(delay, stall Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		var rows []rejoinRows
		for _, d := range r.Sizes.Downtimes {
			rows = append(rows, newRejoinRows(r, "down for "+d.String(), delay, stall))
		}
		var measuring sync.Mutex
		group, ctx := errgroup.WithContext(ctx)
		for n := range 2 * r.Sizes.Rejoins {
			group.Go(func() error {
				s, err := r.start(ctx, n%2, 3)
				for i := 0; i < len(rows) && err == nil; i++ {
					at := (i + n/2) % len(rows)
					err = s.rejoin(ctx, rows[at], &measuring, func(*process.Node) error {
						return sleep(ctx, r.Sizes.Downtimes[at])
					})
				}
				return err
			})
		}
		return group.Wait()
	}
}

// catchUp restarts followers that have missed many writes.
func catchUp(delay, stall Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		l := r.load()
		dir := randomDir()
		l.Keys = r.Sizes.MissedKeys
		rows := newRejoinRows(r, fmt.Sprintf("%d keys behind", l.Keys), delay, stall)
		stores, err := r.startAll(ctx, 3)
		if err != nil {
			return err
		}
		return alternate(stores, r.Sizes.Rejoins, func(s *store, _ int) error {
			return s.rejoin(ctx, rows, new(sync.Mutex), func(leader *process.Node) error {
				return (&generator{Target: s.target(leader), dir: dir}).fill(ctx, l)
			})
		})
	}
}

// rejoin kills a follower, calls meanwhile, and restarts the follower at the worst moment: just after the leader has
// failed to reach it. The other follower is killed first, so that every commit depends on the restarted member.
// measuring is held during the measurement.
func (s *store) rejoin(
	ctx context.Context, rows rejoinRows, measuring *sync.Mutex, meanwhile func(leader *process.Node) error,
) error {
	leader, followers, err := s.roles(ctx)
	if err != nil {
		return err
	}
	m := followers[0]
	if err := errors.Join(s.target(m).tryWrite(ctx, 0), m.Kill()); err != nil {
		return err
	}
	if err := meanwhile(leader); err != nil {
		return err
	}
	for locked := false; !locked; locked = measuring.TryLock() {
		if err := s.AfterRetry(ctx); err != nil {
			return err
		}
	}
	defer measuring.Unlock()
	if leader, followers, err = s.roles(ctx); err != nil {
		return err
	}
	if err := followers[0].Kill(); err != nil {
		return err
	}
	if err := s.timeRejoin(ctx, rows, m, leader); err != nil {
		return fmt.Errorf("%s: %w", s.Title, err)
	}
	return s.restore(ctx)
}

// timeRejoin starts m and measures the time until it serves a local read and until a write commits.
func (s *store) timeRejoin(ctx context.Context, rows rejoinRows, m, leader *process.Node) error {
	start := time.Now()
	if err := m.Start(); err != nil {
		return err
	}
	var monitor sync.WaitGroup
	defer monitor.Wait()
	group, ctx := errgroup.WithContext(ctx)
	if isHoldfast(s.Program) {
		monitor.Go(func() { rows.stall.add(s.side, stallTime(ctx, m).Seconds()) })
	}
	follower := s.target(m)
	read := func(ctx context.Context, n int) error {
		return follower.call(ctx, n, attemptTimeout, func(s session) error { return s.get(readinessKey, false) })
	}
	for row, attempt := range map[*Row]func(context.Context, int) error{
		rows.read:   read,
		rows.commit: s.target(leader, m).tryWrite,
	} {
		group.Go(func() error {
			at, err := firstSuccess(ctx, failoverInterval, attempt)
			if err == nil {
				row.add(s.side, at.Sub(start).Seconds())
			}
			return err
		})
	}
	return group.Wait()
}

// stallTime monitors a member until ctx is done. It returns the total time in which the member, having loaded its log,
// neither received nor applied entries.
func stallTime(ctx context.Context, m *process.Node) (stalled time.Duration) {
	var before float64
	for last := time.Now(); sleep(ctx, pollInterval) == nil; last = time.Now() {
		progress, err := metric(ctx, m, "holdfast_raft_last_log_index", "holdfast_raft_applied_index",
			`holdfast_raft_rpc_bytes_total{class="install"`)
		if err == nil && progress == before && progress > 0 {
			stalled += time.Since(last)
		}
		before = progress
	}
	return stalled
}
