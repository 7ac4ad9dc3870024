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
	case p.logFailure != "":
		p.m.w.violate("%s: kept using its log after %s failed", p.m.Name, p.logFailure)
		p.logFailure = ""
	default:
		p.logFailure = "disk " + op.String() + " of " + file
	}
}

// diskError makes one disk operation fail. The member may exit then, but must not ignore the error.
func diskError(n *nemesis, f *Fault) (string, func()) {
	return failOne(n, f, anyOp, "disk operation", f.N)
}

// writeError is like diskError, but targets writes and syncs, which are a small fraction of all disk operations.
func writeError(n *nemesis, f *Fault) (string, func()) {
	if f.N%2 == 0 {
		return failOne(n, f, disk.OpSync, "sync", f.N/2)
	}
	return failOne(n, f, disk.OpWrite, "write", f.N/2)
}

func failOne(n *nemesis, f *Fault, op disk.Op, name string, after int64) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.failing, m.cond.failOp, m.cond.failAfter, m.cond.chance, m.cond.failure = true, op, after, n.chance(f), f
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
