package sim

import (
	"path"
	"strings"

	"holdfast/jepsen/anomaly"
	"holdfast/sim/disk"

	"github.com/tetratelabs/wazero/experimental/sys"
)

// faultState holds the effects of faults on a machine, excluding link and clock faults. The zero value is a healthy
// machine.
type faultState struct {
	syncFactor      int64        // fsync slowdown factor; 0 means 1
	syncDelay       int64        // added to every fsync
	corruptPerMille int64        // share of the segments on the peer connections that have a flipped bit
	failure         *diskFailure // nil if no disk operation is about to fail
	full            bool         // writes that extend a file fail
	// exitReason, if not empty, is the reason why the process is allowed to exit before mayExitUntil.
	exitReason   string
	mayExitUntil int64
	// destroyed, if not empty, describes how the disk was destroyed. The member is then allowed to fail at startup and
	// to stay down in phase two.
	destroyed  string
	damage     *fileDamage // nil unless the member has yet to start with a damaged file
	misread    bool        // the latest process has read a flipped bit, and is therefore allowed to exit
	poweredOff bool
	// stopRequested is when a graceful shutdown was requested, or 0. It allows the process to exit with status 0.
	stopRequested int64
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
		damage:        c.damage,
		misread:       c.misread,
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

// hadDiskFault reports whether a disk operation has failed recently enough to explain an exit at the given time.
func (c *faultState) hadDiskFault(at int64) bool { return c.exitReason != "" && at <= c.mayExitUntil }

// SyncNanos returns the duration of an fsync, given its duration took on a healthy disk.
func (p *process) SyncNanos(took int64) int64 {
	c := &p.m.cond
	return took*max(c.syncFactor, 1) + c.syncDelay + p.m.slowSyncNanos
}

// diskFailure is a disk operation that is about to fail.
type diskFailure struct {
	op     disk.Op     // the type of the operation, or zero for any type
	after  int64       // the number of such operations that succeed first
	chance disk.Chance // determines how much of the operation completes
	// minUnsynced restricts the operations to those that begin with at least this many unsynced directory entries.
	minUnsynced int
	// cutsPower makes the machine lose power during the operation, instead of reporting an error.
	cutsPower bool
}

// diskFault decides whether a disk operation fails.
func (m *machine) diskFault(op disk.Op, path string) disk.Fault {
	failure := m.cond.failure
	infallible := op == disk.OpStat || op == disk.OpSeek || op == disk.OpReadlink || op == disk.OpOpen && path == rootPath
	if failure == nil || infallible || failure.op != 0 && op != failure.op {
		return disk.Fault{}
	}
	if failure.minUnsynced > 0 {
		if _, names := m.Disk.Unsynced(); names < failure.minUnsynced {
			return disk.Fault{}
		}
	}
	if failure.after > 0 {
		failure.after--
		return disk.Fault{}
	}
	m.cond.failure = nil
	if failure.cutsPower {
		m.Disk.PowerCut(failure.chance) // now, so that the operation does not complete
		m.KillAfter(0, nil)
		return disk.Fault{}
	}
	m.allowExit("a disk error", m.w.Now())
	m.w.counts.DiskErrors++
	errno, name := sys.EIO, "EIO"
	if failure.op == disk.OpWrite {
		errno, name = disk.NoSpace, "ENOSPC"
	}
	m.w.log(m.Name, name, "disk "+op.String()+" of "+path)
	return disk.Fault{Errno: errno, Chance: failure.chance}
}

// misread decides whether a running member reads damaged data from its log or a snapshot. Unlike damage to the file, that
// needs no repair, so it can happen on every member. The result selects the bit, or is nil.
func (p *process) misread(file string) disk.Chance {
	w := p.m.w
	isChecksummed := isSegment(file) || strings.Contains(file, snapshotFiles)
	oneIn := uint64(w.plan.MisreadOneIn)
	if oneIn == 0 || !p.checked || !isChecksummed || !w.allowsFaults() || !p.m.hasIntactDisk() {
		return nil
	}
	p.fileReads++
	drawn := w.draws.at(forMisread, life(p.m.Index, p.m.Incarnation), p.fileReads)
	if drawn%oneIn != 0 {
		return nil
	}
	return func(uint64) uint64 { // not called if the read returns nothing
		p.m.cond.misread = true
		w.misread = w.applied
		w.log(p.m.Name, "misread", file)
		return drawn / oneIn
	}
}

// rootPath is opened by wazero itself when a process first queries its preopened directories. Errors are not injected
// there, because wazero would panic before the process saw them.
const rootPath = "."

// memberDir returns the directory on m's disk that holds its identity, log and snapshots. With a persistent_path, member/
// in the data directory is a file that ends with the absolute path of that directory.
func (m *machine) memberDir() string {
	dir := m.Name + ".data/member"
	link, _ := m.Disk.ReadFile(dir)
	if _, target, isLink := strings.Cut(string(link), "/"); isLink {
		return strings.TrimSpace(target)
	}
	return dir
}

// isSegment reports whether file is a log segment. Segments are named after their first index, padded to 20 digits.
func isSegment(file string) bool {
	dir, name := path.Split(file)
	return strings.HasSuffix("/"+dir, "/member/log/") && strings.Trim(name, "0123456789") == ""
}

// checkLogFailure checks that a member stops using its log after a failed write or sync. The history checkers would
// notice a violation only after a well-timed power cut.
func (p *process) checkLogFailure(op disk.Op, file string, errno sys.Errno) {
	switch {
	case op == disk.OpRename && errno == 0:
		// A server that joins a cluster sets its former log aside, and starts a new one.
		if from, _, _ := strings.Cut(file, "\x00"); path.Base(from) == "member" {
			p.logFailure = ""
			p.durable.acknowledged = logEntry{}
		}
	case op != disk.OpWrite && op != disk.OpSync, errno == 0 && p.logFailure == "", !isSegment(file):
	case p.m.Name == drillName: // a drill opens the log again for each step
	case p.logFailure != "":
		p.m.w.violate(anomaly.DurabilityViolation, p.m, "%s kept using its log after %s failed", p.m.Name, p.logFailure)
		p.logFailure = ""
	default:
		p.logFailure = "disk " + op.String() + " of " + file
	}
}
