package sim

import (
	"fmt"
	"path"
	"strings"

	"holdfast/sim/disk"

	"github.com/tetratelabs/wazero/experimental/sys"
)

// isSegment reports whether file is a log segment. Segments are named after their first index, padded to 20 digits.
func isSegment(file string) bool {
	dir, name := path.Split(file)
	return strings.HasSuffix(dir, "/raft/log/") && strings.Trim(name, "0123456789") == ""
}

// checkLogFailure checks that a member stops using its log after a failed write or sync. The history checkers would
// notice a violation only after a well-timed power cut.
func (p *process) checkLogFailure(op disk.Op, file string, errno sys.Errno) {
	switch {
	case op != disk.OpWrite && op != disk.OpSync, errno == 0 && p.logFailure == "", !isSegment(file):
	case p.m.Name == drillName: // a drill opens the log again for each step
	case p.logFailure != "":
		p.m.w.violate("%s: kept using its log after %s failed", p.m.Name, p.logFailure)
		p.logFailure = ""
	default:
		p.logFailure = "disk " + op.String() + " of " + file
	}
}

// diskError makes one disk operation fail. The member may exit then, but must not ignore the error.
func diskError(n *nemesis, f *Fault) (string, func()) {
	return failOne(n, f, anyOp, "", "disk operation", f.N)
}

// logOnly is the lowest Fault.N with which writeError targets the log. Frequent snapshots would otherwise absorb most
// errors.
const logOnly = 8

// writeError is like diskError, but targets writes and syncs, which are a small fraction of all disk operations.
func writeError(n *nemesis, f *Fault) (string, func()) {
	op := disk.OpSync
	path := ""
	name := ""
	if f.N%2 == 1 {
		op = disk.OpWrite
	}
	if f.N >= logOnly {
		// The names of segments have leading zeros.
		path = logFiles + "0"
		name = "log "
	}
	return failOne(n, f, op, path, name+op.String(), f.N%logOnly/2)
}

func failOne(n *nemesis, f *Fault, op disk.Op, path, name string, after int64) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.failing = true
	m.cond.failOp = op
	m.cond.failPath = path
	m.cond.failAfter = after
	m.cond.chance = n.chance(f)
	m.cond.failure = f
	return fmt.Sprintf("%s number %d from now fails", name, after), func() {
		if m.cond.failure == f { // unless a later fault has replaced this one
			m.cond.failing = false
		}
	}
}

func fullDisk(n *nemesis, f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.full = true
	on := m.Disk // the disk may be replaced before the fault ends
	on.SetCapacity(on.Used() + f.N)
	return fmt.Sprintf("%d bytes free", f.N), func() {
		m.cond.full = false
		on.SetCapacity(disk.MaxBytes)
	}
}

// startError restarts a member, and makes one disk operation of its startup fail. The next start must succeed.
func startError(n *nemesis, f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	detail, undo := diskError(n, f)
	m.cond.downUntil = n.s.w.Now() + slowStartDown
	m.KillAfter(0, nil)
	return "killed and restarted immediately; " + detail, undo
}
