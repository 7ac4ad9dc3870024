package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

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
	return t.call(ctx, n, attemptTimeout, func(s session) error { return s.put(readinessKey, []byte(strconv.Itoa(n))) })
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

// catchUp restarts followers that have missed many writes.
func catchUp(limit Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		l := r.load()
		dir := randomDir()
		l.Keys = r.Sizes.MissedKeys
		row := r.row(fmt.Sprintf("%d keys behind: start to first commit", l.Keys), "s", limit)
		stores, err := r.startAll(ctx, 3)
		if err != nil {
			return err
		}
		return alternate(stores, r.Sizes.Rejoins, func(s *store, _ int) error {
			leader, followers, err := s.roles(ctx)
			if err != nil {
				return err
			}
			m := followers[0]
			if err := errors.Join(s.target(m).tryWrite(ctx, 0), m.Kill()); err != nil {
				return err
			}
			if err := (&generator{Target: s.target(leader), dir: dir}).fill(ctx, l); err != nil {
				return err
			}
			if err := s.timeRejoin(ctx, row, m); err != nil {
				return err
			}
			return s.restore(ctx)
		})
	}
}

// timeRejoin restarts m at the worst moment, just after the leader has failed to reach it, and adds the time until a
// write commits to row. The other follower is killed first, so that every commit depends on m.
func (s *store) timeRejoin(ctx context.Context, row *Row, m *process.Node) error {
	if err := s.AfterRetry(ctx); err != nil {
		return err
	}
	leader, followers, err := s.roles(ctx)
	if err != nil {
		return err
	}
	if err := followers[0].Kill(); err != nil {
		return err
	}
	start := time.Now()
	if err := m.Start(); err != nil {
		return err
	}
	at, err := firstSuccess(ctx, failoverInterval, s.target(leader, m).tryWrite)
	if err == nil {
		row.add(s.side, at.Sub(start).Seconds())
	}
	return err
}
