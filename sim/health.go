package sim

import (
	"strings"
	"time"

	"holdfast/sim/disk"
	"holdfast/sim/engine"

	"github.com/tetratelabs/wazero/experimental/sys"
)

// health is the effect of faults on a machine, except those on its network and clocks. The zero
// value is a healthy machine.
type health struct {
	syncFactor int64   // factor for the duration of an fsync; 0: 1
	hungUntil  int64   // an fsync that begins before this time ends then
	failAfter  int64   // disk operations until one fails; meaningful if failing
	failOp     disk.Op // only these count; anyOp: all
	failing    bool
	chance     disk.Chance // decides which part of the failing operation is done
	failure    *Fault      // the fault that caused it
	full       bool        // writes that make files longer fail
	// trigger, if set, kills the process once it works on a certain file.
	trigger *trigger
	// excuse is the reason for which its process may exit by itself until excuseUntil; empty: none.
	excuse      string
	excuseUntil int64
	// destroyed is the reason if its disk was destroyed: it may refuse to start, and need not run
	// in phase two.
	destroyed string
	// poweredOff reports that the machine has no power.
	poweredOff bool
	// stopAsked is when its process was asked to stop. It may then exit with status 0. 0: it was not.
	stopAsked int64
	// onChange, if set, is called when a client's change arrives.
	onChange func()
	// onRevoke is called when the member applies a revocation, see revokeKill; nil: no fault waits for one.
	onRevoke func()
	// downUntil is the earliest time at which a stopped process may be started again.
	downUntil int64
}

// heal undoes all faults that can be undone.
func (m *machine) heal() {
	c := &m.cond
	m.PausedUntil, m.LagNanos = 0, 0
	*c = health{excuse: c.excuse, excuseUntil: c.excuseUntil, destroyed: c.destroyed, poweredOff: c.poweredOff, stopAsked: c.stopAsked, downUntil: c.downUntil}
}

// excuseNanos is how long after a disk fault a process may exit because of it. A process that runs
// for longer has either handled the fault or not noticed it.
const excuseNanos = 10_000_000_000

// excuseFor allows the process to exit by itself because of a fault that it met at a moment.
func (m *machine) excuseFor(why string, at int64) {
	m.cond.excuse, m.cond.excuseUntil = why, max(at, m.PausedUntil)+excuseNanos
}

// excuses reports whether the process was allowed to end like that.
func (c *health) excuses(e engine.Exit, at int64) bool {
	return e.Exited && e.Code == 1 && (c.destroyed != "" || c.excuse != "" && at <= c.excuseUntil)
}

// SyncNanos applies the faults of the disk to the duration of an fsync.
func (p *process) SyncNanos(took int64) int64 {
	c := &p.m.cond
	if c.hungUntil > p.Now() && p.Now()-p.storing < int64(time.Millisecond) {
		p.watchHang()
	}
	took *= max(c.syncFactor, 1)
	if hung := c.hungUntil - p.Now(); hung > took {
		p.m.excuseFor("a hung disk", c.hungUntil)
		return hung
	}
	return took
}

// diskFault decides whether a disk operation fails.
func (m *machine) diskFault(op disk.Op, path string) disk.Fault {
	c := &m.cond
	if !c.failing || op == disk.OpStat || op == disk.OpSeek || op == disk.OpReadlink || op == disk.OpOpen && path == rootPath {
		return disk.Fault{}
	}
	if c.failOp != anyOp && op != c.failOp {
		return disk.Fault{}
	}
	if c.failAfter--; c.failAfter >= 0 {
		return disk.Fault{}
	}
	c.failing = false
	m.excuseFor("a disk error", m.w.Now())
	m.w.counts.DiskErrors++
	m.w.hit(c.failure)
	errno, name := sys.EIO, "EIO"
	if c.failOp == disk.OpWrite {
		errno, name = disk.NoSpace, "ENOSPC"
	}
	m.w.log(m.Name, name, "disk "+op.String())
	return disk.Fault{Errno: errno, Chance: c.chance}
}

// rootPath is what wazero itself opens when a process first asks for its directories. An error
// there makes wazero panic, and no process ever sees it, so none is injected.
const rootPath = "."

// trigger is a kill that waits for an operation on a certain file, and then for some more host
// calls.
type trigger struct {
	path  string  // part of the file's path
	op    disk.Op // only this operation counts; anyOp: each one
	tears bool    // only a write that can be torn counts
	skip  int64   // number of matching operations to ignore first
	calls int64
	down  int64  // how long the member stays down
	die   func() // called when the process dies; nil: nothing
	// instead is called at once, and the process is not killed, unless it is nil.
	instead func()
	fault   *Fault // the fault that caused it
}

const anyOp = disk.Op(0)

// target describes what a trigger may wait for: the file, the operation, how many matches to ignore
// at most, and the maximum number of host calls from the match to the kill. Those calls cover
// everything that belongs to a vote, or what lies between its two records. Of a log write they
// cover hardly more than the write itself, which a power cut tears.
type target struct {
	path        string
	op          disk.Op
	skip, calls int64
	tears       bool // only a write that crosses the end of a sector counts
}

// A kill keeps all data that was written. So it matters where two files are changed together, or
// while a vote is recorded. A power cut also tears writes.
var (
	killTriggers = []target{
		{stableFiles, anyOp, 0, 48, false}, {stableFiles, disk.OpRename, 1, 12, false}, {stableFiles, disk.OpRename, 1, 12, false},
		{logFiles, disk.OpWrite, 0, 6, false}, {snapshotFiles, anyOp, 0, 24, false},
		{stableFiles, disk.OpWrite, 0, 4, false}, {stableFiles, disk.OpWrite, 1, 4, false},
	}
	cutTriggers = []target{
		{logFiles, disk.OpWrite, 0, 2, true}, {logFiles, disk.OpWrite, 0, 2, true}, {logFiles, disk.OpWrite, 0, 2, true},
		{logFiles, disk.OpWrite, 0, 2, true}, {logFiles, disk.OpWrite, 0, 6, false},
		{stableFiles, anyOp, 0, 48, false}, {snapshotFiles, anyOp, 0, 24, false}, {hintFile, disk.OpWrite, 0, 3, false}, {hintFile, disk.OpWrite, 0, 3, false},
	}
)

// Paths of a member's term and vote, log, and snapshots.
const (
	stableFiles   = "/stable/"
	logFiles      = "/log/"
	snapshotFiles = "/snapshots/"
	// hintFile says how far the log is durable. It must never claim more than that.
	hintFile = logFiles + "hint"
)

// checkTrigger plans the kill if the operation is the one that the trigger waits for.
func (m *machine) checkTrigger(op disk.Op, path string) {
	a := m.cond.trigger
	if a == nil || !strings.Contains(path, a.path) || a.op != anyOp && op != a.op || a.tears && !m.Disk.Tears() {
		return
	}
	if a.skip--; a.skip >= 0 {
		return
	}
	m.cond.trigger = nil
	switch {
	case m.proc.KillPending():
	case a.instead != nil:
		a.instead()
	default:
		m.w.hit(a.fault)
		m.cond.downUntil = m.w.Now() + a.down
		m.KillAfter(a.calls, a.die)
	}
}

// replacedWithin is how long a cluster may keep a leader whose disk hangs while it stores entries. It is some election
// timeouts long, of the longest that a run draws.
const replacedWithin = 3 * time.Second

// watchHang looks, after a while, whether another member leads instead of this one, whose disk hangs. Other faults may
// prevent an election.
func (p *process) watchHang() {
	m, w, since, storing := p.m, p.m.w, p.m.w.Now(), p.storing
	w.At(since+int64(replacedWithin), func() {
		if w.leader == m && m.proc == p && p.storing == storing && m.cond.hungUntil > w.Now() && w.onlyHung(m, since) {
			w.violate("%s: still the leader although its disk has been unresponsive for %v", m.Name, replacedWithin)
		}
	})
}
