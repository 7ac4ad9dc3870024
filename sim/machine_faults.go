package sim

import (
	"strings"
	"time"

	"holdfast/sim/disk"
	"holdfast/sim/engine"

	"github.com/tetratelabs/wazero/experimental/sys"
)

// faultState holds the effects of faults on a machine, excluding network and clock faults. The zero value is a healthy
// machine.
type faultState struct {
	syncFactor int64   // fsync slowdown factor; 0 means 1
	hungUntil  int64   // fsync blocks until this time
	failAfter  int64   // disk operations remaining before the failure; valid if failing is set
	failOp     disk.Op // operation type to count, or anyOp
	failPath   string  // substring of the paths to count
	failing    bool
	chance     disk.Chance // determines how much of the failing operation completes
	failure    *Fault      // fault that causes the disk error
	full       bool        // writes that extend a file fail
	// trigger, if set, kills the process when it accesses a matching file.
	trigger *trigger
	// exitReason, if not empty, is the reason why the process is allowed to exit before mayExitUntil.
	exitReason   string
	mayExitUntil int64
	// destroyed, if not empty, describes how the disk was destroyed. The member is then allowed to fail at startup and
	// to stay down in phase two.
	destroyed  string
	poweredOff bool
	// stopRequested is when a graceful shutdown was requested, or 0. It allows the process to exit with status 0.
	stopRequested int64
	// onChange, if set, is called when a client's write request arrives.
	onChange func()
	// onApply, if set, is called when the member applies an entry of its log.
	onApply func()
	// onRevoke, if set, is called when the member applies a revocation. See revokeKill.
	onRevoke func()
	// downUntil is the earliest time at which a stopped process can be restarted.
	downUntil int64
}

// heal clears all reversible faults.
func (m *machine) heal() {
	c := &m.cond
	m.PausedUntil = 0
	m.LagNanos = 0
	*c = faultState{
		exitReason:    c.exitReason,
		mayExitUntil:  c.mayExitUntil,
		destroyed:     c.destroyed,
		poweredOff:    c.poweredOff,
		stopRequested: c.stopRequested,
		downUntil:     c.downUntil,
	}
}

// allowedExitNanos is how long after a disk fault an exit is attributed to that fault. A process that survives longer has
// either handled the fault or not noticed it.
const allowedExitNanos = 10_000_000_000

// allowExit allows the process to exit because of a fault that occurred at the given time.
func (m *machine) allowExit(why string, at int64) {
	m.cond.exitReason = why
	m.cond.mayExitUntil = max(at, m.PausedUntil) + allowedExitNanos
}

// explainsExit reports whether an injected fault explains the exit.
func (c *faultState) explainsExit(e engine.Exit, at int64) bool {
	return e.Exited && e.Code == 1 && (c.destroyed != "" || c.exitReason != "" && at <= c.mayExitUntil)
}

// SyncNanos returns the duration of an fsync, given its duration took on a healthy disk.
func (p *process) SyncNanos(took int64) int64 {
	c := &p.m.cond
	if c.hungUntil > p.Now() && p.Now()-p.storing < int64(time.Millisecond) {
		p.watchHang()
	}
	took = took*max(c.syncFactor, 1) + p.m.slowSyncNanos
	if hung := c.hungUntil - p.Now(); hung > took {
		return hung
	}
	return took
}

// diskFault decides whether a disk operation fails.
func (m *machine) diskFault(op disk.Op, path string) disk.Fault {
	c := &m.cond
	if !c.failing || op == disk.OpStat || op == disk.OpSeek || op == disk.OpReadlink ||
		op == disk.OpOpen && path == rootPath {
		return disk.Fault{}
	}
	if c.failOp != anyOp && op != c.failOp || !strings.Contains(path, c.failPath) {
		return disk.Fault{}
	}
	c.failAfter--
	if c.failAfter >= 0 {
		return disk.Fault{}
	}
	c.failing = false
	m.allowExit("a disk error", m.w.Now())
	m.w.counts.DiskErrors++
	m.w.hit(c.failure)
	errno, name := sys.EIO, "EIO"
	if c.failOp == disk.OpWrite {
		errno, name = disk.NoSpace, "ENOSPC"
	}
	m.w.log(m.Name, name, "disk "+op.String())
	return disk.Fault{Errno: errno, Chance: c.chance}
}

// rootPath is opened by wazero itself when a process first queries its preopened directories. Errors are not injected
// there, because wazero would panic before the process saw them.
const rootPath = "."

// A trigger kills a process a given number of host calls after it accesses a matching file.
type trigger struct {
	path  string  // substring of the file's path
	op    disk.Op // operation to match, or anyOp
	tears bool    // match only writes that can be torn
	skip  int64   // number of matches to ignore before firing
	calls int64
	down  int64  // downtime after the kill
	die   func() // optional; called when the process is killed
	// instead, if set, is called immediately in place of killing the process.
	instead func()
	fault   *Fault // fault that set the trigger
}

const anyOp = disk.Op(0)

// A target is a template for a trigger. skip and calls are upper bounds for the trigger's fields of the same names. For
// a vote, calls covers either the whole update or the gap between its two records. For a log write, it covers little
// more than the write, so that a power cut tears the write.
type target struct {
	path        string
	op          disk.Op
	skip, calls int64
	tears       bool // match only writes that cross a sector boundary
}

// Targets of aimed kills and aimed power cuts. A kill preserves all written data, so it mainly targets votes and
// multi-file updates. A power cut mainly targets log writes, which it can tear.
var (
	killTriggers = []target{
		{path: stableFiles, op: anyOp, calls: 32},
		{path: stableFiles, op: disk.OpSync, skip: 1, calls: 12},
		{path: stableFiles, op: disk.OpSync, skip: 1, calls: 12},
		{path: logFiles, op: disk.OpWrite, calls: 6},
		{path: snapshotFiles, op: anyOp, calls: 24},
		{path: stableFiles, op: disk.OpWrite, calls: 4},
		{path: stableFiles, op: disk.OpWrite, skip: 2, calls: 4},
	}
	cutTriggers = []target{
		{path: logFiles, op: disk.OpWrite, calls: 2, tears: true},
		{path: logFiles, op: disk.OpWrite, calls: 2, tears: true},
		{path: logFiles, op: disk.OpWrite, calls: 2, tears: true},
		{path: logFiles, op: disk.OpWrite, calls: 2, tears: true},
		{path: logFiles, op: disk.OpWrite, calls: 6},
		{path: stableFiles, op: anyOp, calls: 32},
		{path: snapshotFiles, op: anyOp, calls: 24},
		{path: hintFile, op: disk.OpWrite, calls: 3},
		{path: hintFile, op: disk.OpWrite, calls: 3},
	}
)

// Path substrings that identify a member's stable store (term and vote), log and snapshots.
const (
	stableFiles   = "/stable/"
	logFiles      = "/log/"
	snapshotFiles = "/snapshots/"
	// hintFile records how much of the log is durable. It must never overstate that amount.
	hintFile = logFiles + "hint"
)

// checkTrigger fires the machine's trigger if the operation matches it.
func (m *machine) checkTrigger(op disk.Op, path string) {
	a := m.cond.trigger
	if a == nil || !strings.Contains(path, a.path) || a.op != anyOp && op != a.op || a.tears && !m.Disk.Tears() {
		return
	}
	a.skip--
	if a.skip >= 0 {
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

// replacedWithin is the time allowed to replace a leader whose disk hangs while storing entries. It spans several of
// the longest election timeouts.
const replacedWithin = 3 * time.Second

// watchHang schedules a check that a leader with a hung disk is replaced. The check is skipped if other faults could
// have prevented an election, or a slowdown has raised the timeouts.
func (p *process) watchHang() {
	m := p.m
	w := p.m.w
	since := p.m.w.Now()
	storing := p.storing
	w.At(since+int64(replacedWithin), func() {
		if w.leader == m && m.proc == p && p.storing == storing && m.cond.hungUntil > w.Now() && !w.slowed() &&
			w.onlyHung(m, since) {
			w.violate("%s: still the leader although its disk has been unresponsive for %v", m.Name, replacedWithin)
		}
	})
}
