package versus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

// stillPace is the interval at which a member's applied index is read.
const stillPace = 20 * time.Millisecond

// returnKey is written before a member is killed, and read from it when it is back.
const returnKey = "/versus/return"

// standstill is how much longer a returning member may take to be useful, beyond the time to read
// its disk and to receive the missing entries.
const standstill = 0.5

// returned has the lines about a returning member.
type returned struct {
	after               string
	read, commit, still *Line
}

func newReturned(after string) *returned {
	return &returned{
		after:  after,
		read:   &Line{Name: after + ": start to first read", Unit: "s", Beyond: standstill},
		commit: &Line{Name: after + ": start to first commit that needs it", Unit: "s", Beyond: standstill},
		still:  &Line{Name: after + ":   time without reads or messages", Unit: "s", Within: standstill},
	}
}

func (l *returned) lines() []*Line { return []*Line{l.read, l.commit, l.still} }

// away kills a follower for each of the times in turn, in as many clusters of each store as there
// are rounds. All clusters wait at the same time. Each starts with another time, so that followers
// seldom return together. If they do the later ones stay down some seconds longer while the first
// ones are measured.
func (r *run) away(ctx context.Context, lines []*returned) error {
	cluster := func(ctx context.Context, n int) (err error) {
		s, round := r.sides[n%len(r.sides)], n/len(r.sides)
		t, err := startTrio(ctx, s, fmt.Sprintf("away-%d", round+1))
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, t.end()) }()
		for i := range lines {
			i = (i + round) % len(lines)
			wait := func(context.Context, *process.Member) error { return pause(ctx, r.Away[i]) }
			if err := r.returnOnce(ctx, t, lines[i], wait); err != nil {
				return fmt.Errorf("%s: down for %v: %w", s.program.Title, r.Away[i], err)
			}
		}
		return nil
	}
	clusters := r.Rounds * len(r.sides)
	return share(ctx, clusters, clusters, func() (func(context.Context, int) error, func()) { return cluster, func() {} })
}

// behind writes many keys while a follower is down.
func (r *run) behind(ctx context.Context, lines *returned) error {
	return r.withTrios(ctx, "behind", func(trios map[*side]*trio) error {
		for round := range r.Rounds {
			for _, s := range r.turns(round) {
				load := func(ctx context.Context, leader *process.Member) error {
					return s.api.load(ctx, leader.ClientURL, r.Keys)
				}
				if err := r.returnOnce(ctx, trios[s], lines, load); err != nil {
					return fmt.Errorf("%s: %d keys behind: %w", s.program.Title, r.Keys, err)
				}
			}
		}
		return nil
	})
}

// returnOnce kills a follower, calls meanwhile, and starts the follower again. The other follower
// is killed just before, so that each commit then needs the returning one. It is started just after
// its leader has tried to reach it.
func (r *run) returnOnce(ctx context.Context, t *trio, lines *returned, meanwhile func(context.Context, *process.Member) error) error {
	leader, followers, err := t.roles(ctx)
	if err != nil {
		return err
	}
	back := followers[0]
	if err := t.api.put(ctx, back.ClientURL, returnKey, "x"); err != nil {
		return err
	}
	if err := back.Kill(); err != nil {
		return err
	}
	if err := meanwhile(ctx, leader); err != nil {
		return err
	}
	for mine := false; !mine; mine = r.turn.TryLock() {
		if err := t.cluster.AfterRetry(ctx); err != nil {
			return err
		}
	}
	defer r.turn.Unlock()
	if leader, followers, err = t.roles(ctx); err != nil {
		return err
	}
	t.api.hangUp()
	if err := followers[0].Kill(); err != nil {
		return err
	}
	if err := r.untilUseful(ctx, t, lines, back, leader); err != nil {
		return errors.Join(err, back.Unexpected())
	}
	return t.whole(ctx)
}

// untilUseful starts a member. It measures from before its start until it answers a local read, and
// until it or the leader acknowledges a write.
func (r *run) untilUseful(ctx context.Context, t *trio, lines *returned, back, leader *process.Member) error {
	begin := time.Now()
	if err := back.Start(); err != nil {
		return err
	}
	looking, stop := context.WithCancel(ctx)
	still := make(chan time.Duration, 1)
	go func() { still <- standsStill(looking, back) }()
	at, err := untilEach(ctx,
		func(ctx context.Context, _ int) error { return r.readFrom(ctx, back) },
		func(ctx context.Context, n int) error {
			return t.api.put(ctx, []*process.Member{leader, back}[n%2].ClientURL, "/versus/commit", fmt.Sprint(n))
		},
	)
	stop()
	if stood := <-still; t.program.Ops {
		lines.still.add(t.side, stood.Seconds())
	}
	if err != nil {
		return err
	}
	read, commit := at[0].Sub(begin), at[1].Sub(begin)
	lines.read.add(t.side, read.Seconds())
	lines.commit.add(t.side, commit.Seconds())
	r.progress("%s: %s: first read after %v, first commit after %v", t.program.Title, lines.after, read.Round(time.Millisecond), commit.Round(time.Millisecond))
	return nil
}

// untilEach makes several kinds of attempts at the same time and returns when the first one of each
// succeeded.
func untilEach(ctx context.Context, attempts ...func(context.Context, int) error) ([]time.Time, error) {
	at, errs := make([]time.Time, len(attempts)), make([]error, len(attempts))
	var wg sync.WaitGroup
	for i, attempt := range attempts {
		wg.Go(func() { at[i], errs[i] = firstAcknowledged(ctx, killPace, attempt) })
	}
	wg.Wait()
	return at, errors.Join(errs...)
}

// readFrom reads the key once from the local view of a member.
func (r *run) readFrom(ctx context.Context, m *process.Member) error {
	o := r.do(ctx, m, jepsen.Operation{Op: jepsen.LocalRead, Key: returnKey})
	if o.Outcome != jepsen.OK || o.Missing {
		return fmt.Errorf("read %s from %s: %s: %s", returnKey, m.Name, o.Outcome, o.Error)
	}
	return nil
}

// standsStill returns, when ctx ends, how long a member that had read its disk neither received nor
// applied anything. Only Holdfast reports this.
func standsStill(ctx context.Context, m *process.Member) (still time.Duration) {
	if m.OpsURL == "" {
		return 0
	}
	var before float64
	for at := time.Now(); pause(ctx, stillPace) == nil; {
		now, err := sumMetrics(ctx, m, "holdfast_raft_last_log_index", "holdfast_raft_applied_index", `holdfast_raft_rpc_bytes_total{class="install"`)
		looked := time.Now()
		if err == nil && now == before && now > 0 {
			still += looked.Sub(at)
		}
		before, at = now, looked
	}
	return still
}

// roles returns the leader and the running followers.
func (t *trio) roles(ctx context.Context) (leader *process.Member, followers []*process.Member, err error) {
	if leader, err = t.leader(ctx); err != nil {
		return nil, nil, err
	}
	for _, m := range t.cluster.Members {
		if m != leader && m.Running() {
			followers = append(followers, m)
		}
	}
	if len(followers) == 0 {
		return nil, nil, fmt.Errorf("%s: no follower is running", t.program.Title)
	}
	return leader, followers, nil
}

// whole starts all members that are down and waits until all are ready.
func (t *trio) whole(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for _, m := range t.cluster.Members {
		if m.Running() {
			continue
		}
		if err := m.Start(); err != nil {
			return err
		}
	}
	for _, m := range t.cluster.Members {
		if err := m.WaitReady(ctx); err != nil {
			return err
		}
	}
	return pause(ctx, settleTime)
}
