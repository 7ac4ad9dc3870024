package versus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

// ReturnParts lists the parts of [Return] in order.
var ReturnParts = []string{"idle", "lone", "away", "behind"}

// Return measures how soon a member that was down serves again, how soon followers see a single
// write, and what idle clusters cost. Its report and its error are like those of [Run].
func Return(ctx context.Context, cfg Config) (*Report, error) {
	if cfg.Ours.V3 || cfg.Theirs.V3 {
		return nil, errors.New("a store does not support the v2 API; specify etcd 3.4 or holdfast")
	}
	r := newRun(cfg)
	return r.measure(ctx, ReturnParts, r.returnPart)
}

// returnPart returns the lines of a part and the function that measures them.
func (r *run) returnPart(name string) (lines []*Line, measure func(context.Context) error) {
	switch name {
	case "idle":
		l := newIdle()
		return l.lines(), func(ctx context.Context) error { return r.idle(ctx, l) }
	case "lone":
		l := newFollowed()
		return l.lines(), func(ctx context.Context) error { return r.singleWrites(ctx, l) }
	case "away":
		var all []*returned
		for _, d := range r.Away {
			l := newReturned(fmt.Sprintf("down for %g s", d.Seconds()))
			all, lines = append(all, l), append(lines, l.lines()...)
		}
		return lines, func(ctx context.Context) error { return r.away(ctx, all) }
	}
	l := newReturned(fmt.Sprintf("%d keys behind", r.Keys))
	return l.lines(), func(ctx context.Context) error { return r.behind(ctx, l) }
}

// do sends one request to a member on a connection of its own.
func (r *run) do(ctx context.Context, m *process.Member, o jepsen.Operation) jepsen.Operation {
	c := jepsen.Client{Endpoint: m.ClientURL, Timeout: attemptTime, Now: func() int64 { return int64(time.Since(r.begin)) }}
	defer c.Close()
	return c.Do(ctx, o)
}
