package sim

import (
	"math"
	"strings"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/kernel"
	"holdfast/sim/disk"
	"holdfast/sim/engine"
	"holdfast/sim/internal/note"

	"github.com/tetratelabs/wazero/experimental/sys"
)

// This file checks the section "Cluster time" in the comment of package replica. The history checkers would notice most
// violations only if a key or a lease expired early, and cannot tell a late expiration from the effect of a fault.

// clusterTimeChecker follows cluster time along the committed log. Its maps are never iterated.
type clusterTimeChecker struct {
	now time.Duration // after the last entry
	// session is the open clock session, and base the cluster time at which it was opened.
	session kernel.ClockSession
	base    time.Duration

	elections map[uint64]election // by term
	openings  map[kernel.ClockSession]openings
}

// election describes a leader at the start of its term.
type election struct {
	leader                       *process
	at                           int64
	unixMilli                    int64 // its wall clock
	slowSyncsNanos, steppedNanos int64 // see process and machine
}

// openings holds the leader's wall clock in the first and the last entry that opened a session. A leader repeats that entry
// if its outcome is unknown.
type openings struct{ firstMilli, lastMilli int64 }

// clockTolerance allows for the rounding of wall clocks, and for the time between the readings of a leader's two clocks.
const clockTolerance = 5 * time.Millisecond

func (c *clusterTimeChecker) noteElection(p *process, term uint64) {
	if c.elections == nil {
		c.elections = map[uint64]election{}
		c.openings = map[kernel.ClockSession]openings{}
	}
	c.elections[term] = election{
		leader:         p,
		at:             p.Now(),
		unixMilli:      p.m.WallClock().UnixMilli(),
		slowSyncsNanos: p.slowSyncsNanos,
		steppedNanos:   p.m.steppedNanos,
	}
}

// noteDiskSample follows the writes with which a member measures its idle disk. Each ends with a sync or an error.
func (p *process) noteDiskSample(op disk.Op, file string, errno sys.Errno) {
	switch {
	case !strings.HasSuffix(file, "/probe"):
	case errno != 0 || op == disk.OpSync:
		p.sampledUntil = p.Now()
	case op == disk.OpOpen:
		p.sampledUntil = math.MaxInt64
	}
}

// check is called when an entry is first applied.
func (c *clusterTimeChecker) check(p *process, a *note.Applied) error {
	defer func() { c.now = time.Duration(a.Now) }()
	if len(a.Entry) == 0 { // a snapshot, or a toy member
		return nil
	}
	t, err := kernel.DecodeEntryTime(a.Entry)
	if err != nil {
		return err
	}
	c.checkAdvance(p, a, t)
	if e, ok := c.elections[t.Session.Term]; ok {
		c.checkElapsed(e, a.Index, t)
	}
	return nil
}

// checkAdvance checks that only the entries of the open session advance cluster time, so that it stands still between leaders.
func (c *clusterTimeChecker) checkAdvance(p *process, a *note.Applied, t kernel.EntryTime) {
	want := c.now
	switch {
	case a.Swapped != nil && a.Swapped.Table == "":
		c.session = kernel.ClockSession{ArchiveRestores: c.session.ArchiveRestores + 1}
		want = time.Duration(a.Swapped.FromTime)
	case t.Session == c.session:
		want = max(c.now, c.base+time.Duration(t.Elapsed))
	case t.Opens && t.Session.ArchiveRestores >= c.session.ArchiveRestores:
		c.session = t.Session
		c.base = c.now
	}
	if got := time.Duration(a.Now); got > want {
		p.violate(anomaly.ClockJump, "advanced cluster time to %v in entry %d, but the log implies %v", got, a.Index, want)
	} else if got < want {
		p.violate(anomaly.StoppedClock, "left cluster time at %v in entry %d, but the log implies %v", got, a.Index, want)
	}
}

// checkElapsed compares the time that a leader has measured in an entry with the wall clock in the same entry. A machine's two
// clocks drift and stall together, so only a step of the wall clock or a slow write of the leader explains a difference.
func (c *clusterTimeChecker) checkElapsed(e election, index uint64, t kernel.EntryTime) {
	p := e.leader
	tolerance := clockTolerance + time.Duration(p.m.steppedNanos-e.steppedNanos)
	since := func(unixMilli int64) time.Duration { return time.Duration(t.UnixMilli-unixMilli) * time.Millisecond }
	opened, isOpened := c.openings[t.Session]
	if t.Opens {
		if !isOpened {
			opened.firstMilli = t.UnixMilli
		}
		opened.lastMilli = t.UnixMilli
		c.openings[t.Session] = opened
		if early := -since(e.unixMilli); early > tolerance {
			p.violate(anomaly.ClockJump, "counts the time in entry %d from %v before its election", index, early)
		}
		return
	}
	if !isOpened {
		return // the entry does not advance cluster time
	}

	elapsed := time.Duration(t.Elapsed)
	if passed := since(opened.firstMilli); elapsed > passed+tolerance {
		p.violate(anomaly.ClockJump, "counted %v in entry %d, when only %v had passed since it opened its clock session", elapsed, index, passed)
	}
	stalled := time.Duration(p.slowSyncsNanos - e.slowSyncsNanos + p.pendingSyncNanos(p.m.w.Now()))
	stalled += stalled * engine.MaxDriftPPM / 1e6
	// A sample of the disk can be overdue too. The host cannot tell exactly when its goroutine begins and ends it.
	sampled := p.sampledUntil > 0 && p.sampledUntil > e.at-int64(slowSync)
	if passed := since(opened.lastMilli); elapsed < passed-stalled-tolerance && !sampled {
		p.violate(anomaly.StoppedClock, "counted only %v of %v in entry %d, although its syncs have stalled for only %v in this term",
			elapsed, passed, index, stalled)
	}
}
