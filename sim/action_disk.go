package sim

import (
	"fmt"
	"slices"

	"holdfast/sim/disk"
	"holdfast/sim/fault"
)

func slowDisk(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	m.cond.syncFactor = f.Factor
	return fmt.Sprintf("fsync takes %d times longer on %s", f.Factor, m.Name), func() { m.cond.syncFactor = 0 }
}

// hungDisk blocks fsync for the duration of the fault. The member must not exit because of it.
func hungDisk(n *nemesis, f *injection) (string, func()) {
	m := f.target
	m.DiskHung = true
	if w := n.s.w; w.plan.HarmlessRun && f.Target.Role == fault.Follower && m != w.leader {
		w.checkKeepsUp(m, f.ends)
	}
	return "fsync blocks on " + m.Name, func() {
		m.DiskHung = slices.ContainsFunc(n.active, func(other *injection) bool { return other.Action == f.Action && other.target == m })
	}
}

// diskError makes one disk operation fail. The member may exit then, but must not ignore the error.
func diskError(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	failure := &diskFailure{after: f.Operations, chance: f.chance}
	what := "disk operation"
	switch f.Variant {
	case fault.Write:
		failure.op = disk.OpWrite
		what = "write"
	case fault.Sync:
		failure.op = disk.OpSync
		what = "sync"
	}
	m.cond.failure = failure
	return fmt.Sprintf("%s number %d from now fails on %s", what, f.Operations+1, m.Name), func() { m.cond.failure = nil }
}

func fullDisk(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	m.cond.full = true
	full := m.Disk // the disk may be replaced before the fault ends
	full.SetCapacity(full.Used() + f.FreeBytes)
	return fmt.Sprintf("the disk of %s has %d bytes free", m.Name, f.FreeBytes), func() {
		m.cond.full = false
		full.SetCapacity(disk.MaxBytes)
	}
}
