package sim

import (
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/sim/disk"
	"holdfast/sim/internal/note"

	"github.com/stretchr/testify/require"
)

func TestClusterTimeMustFollowLeaderClock(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		// The leader opens its session at opened, and ten seconds later measures elapsed, which leads to cluster time now.
		opened, elapsed, now time.Duration
		deposed              bool // another leader has opened a session in between
		during               func(*process)
		want                 string
	}{
		"exact":                {elapsed: 10 * s, now: 10 * s},
		"fast":                 {elapsed: 11 * s, now: 11 * s, want: "only 10s had passed"},
		"earlier stall":        {elapsed: 7 * s, now: 7 * s, want: "counted only 7s of 10s"},
		"stall in the term":    {elapsed: 7 * s, now: 7 * s, during: func(p *process) { p.slowSyncsNanos += int64(4 * s) }},
		"stall counted twice":  {elapsed: 4 * s, now: 4 * s, during: func(p *process) { p.slowSyncsNanos += int64(4 * s) }, want: "counted only"},
		"sample of the disk":   {elapsed: 7 * s, now: 7 * s, during: func(p *process) { p.noteDiskSample(disk.OpOpen, "m1.data/member/probe", 0) }},
		"step of the clock":    {elapsed: 11 * s, now: 11 * s, during: func(p *process) { p.m.stepClock(-s) }},
		"early opening":        {opened: -s, elapsed: 10 * s, now: 10 * s, want: "1s before its election"},
		"ignored entry":        {elapsed: 10 * s, want: "left cluster time at 0s"},
		"deposed leader":       {elapsed: 10 * s, deposed: true},
		"deposed, but counted": {elapsed: 10 * s, now: 10 * s, deposed: true, want: "advanced cluster time to 10s"},
	} {
		t.Run(name, func(t *testing.T) {
			r, p := newLeading(t)
			p.slowSyncsNanos = int64(4 * s)
			r.clusterTime.noteElection(p, 2)
			session := kernel.ClockSession{Term: 2}
			opened := p.m.WallClock().Add(c.opened)
			apply := func(entry []byte, now time.Duration) {
				require.NoError(t, r.clusterTime.check(p, &note.Applied{Entry: entry, Now: uint64(now)}))
			}

			apply(kernel.AppendOpening(nil, session, opened.UnixNano()), 0)
			if c.deposed {
				apply(kernel.AppendOpening(nil, kernel.ClockSession{Term: 3}, 0), 0)
			}
			if c.during != nil {
				c.during(p)
			}
			apply(kernel.AppendBatch(nil, session, clustertime.Time(c.elapsed), opened.Add(10*s).UnixMilli(), nil), c.now)
			if c.want != "" {
				r.takeViolation(c.want)
			}
			require.Empty(t, r.violations)
		})
	}
}
