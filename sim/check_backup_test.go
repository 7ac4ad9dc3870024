package sim

import (
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup/replay"
	"holdfast/sim/internal/note"
	"holdfast/sim/internal/objects"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
)

const testLineage = "0000abcd"

func testPosition(index kernel.LogIndex) note.Position {
	return note.Position{Lineage: testLineage, Index: index, Revision: int64(index), UnixMilli: int64(index), Hash: uint64(index)}
}

// testLocation returns the location of a healthy cluster that has applied 30 entries, and retains one snapshot.
func testLocation(t *testing.T, requests ...objects.Request) *location {
	s := testNemesis(t).s
	s.w.plan.Knobs = plan.Draw(plan.Options{Harmless: true}).Knobs
	s.w.plan.Knobs.Schedule = note.Schedule{Interval: time.Minute, LogInterval: time.Second, Retain: 1}
	s.w.applied = 30
	for _, m := range s.members {
		m.proc.last.index = s.w.applied
	}
	l := newLocation(s)
	for index := range kernel.LogIndex(s.w.applied) {
		l.checker.observe(testPosition(index + 1))
	}
	for _, r := range requests {
		l.serve(r)
	}
	return l
}

func TestBackupCheckerJudgesRequests(t *testing.T) {
	type requests = []objects.Request
	base := func(index kernel.LogIndex) objects.Request {
		s := replay.Snapshot{Point: replay.Point{Index: index}, Kind: replay.Regular, Lineage: testLineage}
		return objects.Request{Method: objects.Put, Name: s.Name()}
	}
	log := func(first, last kernel.LogIndex) objects.Request {
		f := replay.LogFile{First: first, Last: replay.Point{Index: last}, Lineage: testLineage}
		return objects.Request{Method: objects.Put, Name: f.Name()}
	}
	prune := func(r objects.Request) objects.Request { return objects.Request{Method: objects.Delete, Name: r.Name} }
	for name, test := range map[string]struct {
		requests requests
		want     string
	}{
		"up to date":          {requests: requests{base(10), log(11, 30)}},
		"no uploads":          {requests: requests{base(10)}, want: "can only recover entry 10"},
		"behind":              {requests: requests{base(10), log(11, 29)}, want: "can only recover entry 29"},
		"snapshot, then log":  {requests: requests{base(10), log(11, 30), base(30), prune(base(10)), prune(log(11, 30))}},
		"log before snapshot": {requests: requests{base(10), log(11, 30), base(30), prune(log(11, 30))}, want: "remaining snapshot"},
		"late snapshot":       {requests: requests{log(11, 30), base(30), base(10), prune(log(11, 30))}},
		"newest snapshot":     {requests: requests{base(10), base(30), prune(base(30))}, want: "within the retention"},
		"foreign file":        {requests: requests{base(30), {Method: objects.Delete, Name: foreignFiles[0]}}, want: "its lineage"},
	} {
		t.Run(name, func(t *testing.T) {
			w := testLocation(t, test.requests...).s.w
			advance(t, w, int64(3*time.Second))
			assert.Equal(t, test.want == "", len(w.violations) == 0)
			assert.Contains(t, details(w.violations), test.want)
		})
	}
}

func TestBackupCheckerRequiresTheExactState(t *testing.T) {
	diverged := testPosition(20)
	diverged.Hash++
	c := testLocation(t).checker
	for _, target := range []replay.Target{{Index: 20}, {Revision: 20}, {Time: time.UnixMilli(20)}} {
		for want, reached := range map[string]note.Position{
			"":                 testPosition(20),
			"missing entry 20": testPosition(19),
			"later state":      testPosition(21),
			"the cluster had":  diverged,
		} {
			c.w.violations = nil
			c.checkReplay(note.Replay{Target: target, Reached: reached})
			assert.Equal(t, want == "", len(c.w.violations) == 0, target)
			assert.Contains(t, details(c.w.violations), want, target)
		}
	}
}

func TestBackupCheckerAllowsRejectingOnlyAmbiguousTimes(t *testing.T) {
	c := testLocation(t).checker
	c.observe(note.Position{Lineage: testLineage, Index: 31, UnixMilli: 15})
	c.checkReplay(note.Replay{Target: replay.Target{Time: time.UnixMilli(20)}, Rejected: true})
	assert.Empty(t, c.w.violations)
	c.checkReplay(note.Replay{Target: replay.Target{Time: time.UnixMilli(10)}, Rejected: true})
	assert.Contains(t, details(c.w.violations), "was rejected")
}
