package versus

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

const (
	// singleWritePause is the pause before a single write. It is longer than either store waits
	// before it informs followers of a commit in any case.
	singleWritePause = 150 * time.Millisecond
	// readPause is the pause between two reads of a single write.
	readPause = 200 * time.Microsecond
)

// followed has the lines about single writes as followers see them.
type followed struct{ read, watch, missed *Line }

func newFollowed() *followed {
	return &followed{
		read:   &Line{Name: "single write to read on a follower", Unit: "ms", AtMost: 2},
		watch:  &Line{Name: "single write to event on a follower", Unit: "ms", AtMost: 2},
		missed: &Line{Name: "  acknowledged, but missing from the next read", Unit: "%"},
	}
}

func (l *followed) lines() []*Line { return []*Line{l.read, l.watch, l.missed} }

// singleWrites writes to one member and reads from others, with the two stores in turns.
func (r *run) singleWrites(ctx context.Context, lines *followed) error {
	return r.withTrios(ctx, "lone", func(trios map[*side]*trio) error {
		missed := map[*side]int{}
		for n := range r.Writes {
			for _, s := range r.turns(n) {
				late, err := r.follow(ctx, trios[s], lines, n)
				if err != nil {
					return fmt.Errorf("%s: single write %d: %w", s.program.Title, n+1, err)
				}
				if late {
					missed[s]++
				}
			}
		}
		for _, s := range r.sides {
			lines.missed.add(s, 100*float64(missed[s])/float64(r.Writes))
			r.progress("%s: %d single writes, %d missing from the next read on another member", s.program.Title, r.Writes, missed[s])
		}
		return nil
	})
}

// follow makes one write through each of the members in turn. It measures the time from sending it
// until a follower other than that member shows it to a read and to a watch. It reports whether the
// first read after the answer missed it.
func (r *run) follow(ctx context.Context, t *trio, lines *followed, n int) (missed bool, err error) {
	_, followers, err := t.roles(ctx)
	if err != nil {
		return false, err
	}
	writer := t.cluster.Members[n%len(t.cluster.Members)]
	others := slices.DeleteFunc(followers, func(m *process.Member) bool { return m == writer })
	key := fmt.Sprintf("/versus/lone/%d", n)

	event := make(chan jepsen.Operation, 1)
	go func() { event <- r.do(ctx, others[len(others)-1], jepsen.Operation{Op: jepsen.Watch, Key: key}) }()
	if err := pause(ctx, singleWritePause); err != nil {
		<-event
		return false, err
	}
	put := r.do(ctx, writer, jepsen.Operation{Op: jepsen.Write, Key: key, Arg: "x"})
	read := r.do(ctx, others[0], jepsen.Operation{Op: jepsen.LocalRead, Key: key})
	missed = read.Missing
	for read.Missing && pause(ctx, readPause) == nil {
		read = r.do(ctx, others[0], jepsen.Operation{Op: jepsen.LocalRead, Key: key})
	}
	seen := <-event
	for _, o := range []jepsen.Operation{put, read, seen} {
		if o.Outcome != jepsen.OK || o.Missing || o.Op == jepsen.Watch && len(o.Events) == 0 {
			return false, fmt.Errorf("%s of %s: %s: %s", o.Op, key, o.Outcome, o.Error)
		}
	}
	lines.read.add(t.side, float64(read.Return-put.Call)/1e6)
	lines.watch.add(t.side, float64(seen.Return-put.Call)/1e6)
	return missed, nil
}
