package sim

import (
	"testing"
	"time"

	"holdfast/sim/disk"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/tetratelabs/wazero/experimental/sys"
)

// After a failed segment write or sync, a process can still read its log and write other files.
func TestLogFailureIsFatal(t *testing.T) {
	const segment, other = "m1.data/member/log/00000000000000000001", "m1.data/member/snapshots/1"
	type call struct {
		op    disk.Op
		file  string
		errno sys.Errno
	}
	for name, c := range map[string]struct {
		first, second call
		violations    int
	}{
		"a sync is repeated": {
			call{op: disk.OpSync, file: segment, errno: sys.EIO},
			call{op: disk.OpSync, file: segment, errno: 0},
			1,
		},
		"a write after a full disk": {
			call{op: disk.OpWrite, file: segment, errno: disk.NoSpace},
			call{op: disk.OpWrite, file: segment, errno: 0},
			1,
		},
		"no failure": {
			call{op: disk.OpWrite, file: segment, errno: 0},
			call{op: disk.OpSync, file: segment, errno: 0},
			0,
		},
		"a read afterwards": {
			call{op: disk.OpSync, file: segment, errno: sys.EIO},
			call{op: disk.OpRead, file: segment, errno: 0},
			0,
		},
		"another file afterwards": {
			call{op: disk.OpSync, file: segment, errno: sys.EIO},
			call{op: disk.OpWrite, file: other, errno: 0},
			0,
		},
		"another file has failed": {
			call{op: disk.OpSync, file: other, errno: sys.EIO},
			call{op: disk.OpWrite, file: segment, errno: 0},
			0,
		},
	} {
		w := testWorld(t, plan.Plan{})
		p := reporter(w.add(&machine{Machine: engine.Machine{Name: "m1"}}))
		p.checkLogFailure(c.first.op, c.first.file, c.first.errno)
		p.checkLogFailure(c.second.op, c.second.file, c.second.errno)
		assert.Len(t, w.violations, c.violations, name)
	}
}

func TestFailureOfFormerLogDoesNotAffectNewLog(t *testing.T) {
	const segment = "m1.data/member/log/00000000000000000001"
	for renamed, violations := range map[string]int{"m1.data/member": 0, "m1.data/member/stable.tmp": 1} {
		w := testWorld(t, plan.Plan{})
		p := reporter(w.add(&machine{Machine: engine.Machine{Name: "m1"}}))
		p.checkLogFailure(disk.OpSync, segment, sys.EIO)
		p.checkLogFailure(disk.OpRename, renamed+"\x00m1.data/former/member", 0)
		p.checkLogFailure(disk.OpWrite, segment, 0)
		assert.Len(t, w.violations, violations, renamed)
	}
}

func TestDiskErrorFailsOneMatchingOperation(t *testing.T) {
	m := testNemesis(t, fault.Fault{
		ID:         1,
		Action:     fault.DiskError,
		Variant:    fault.Write,
		Target:     machineNumber(1),
		For:        time.Second,
		Parameters: fault.Parameters{Operations: 1},
	}).s.members[0]
	assert.Zero(t, m.diskFault(disk.OpWrite, "f").Errno)
	assert.Zero(t, m.diskFault(disk.OpSync, "f").Errno)
	assert.Equal(t, disk.NoSpace, m.diskFault(disk.OpWrite, "f").Errno)
	assert.Zero(t, m.diskFault(disk.OpWrite, "f").Errno)
	assert.True(t, m.cond.explainsExit(engine.Exit{Exited: true, Code: 1}, []string{"write f: No space left on device"}, 1))
}

// Disk errors skip wazero's own open call, where they would cause a panic.
func TestNoDiskErrorsDuringRuntimeStartup(t *testing.T) {
	m := testNemesis(t).s.members[0]
	m.cond.failure = &diskFailure{}
	assert.Zero(t, m.diskFault(disk.OpOpen, rootPath).Errno)
	assert.NotZero(t, m.diskFault(disk.OpOpen, "m1.data/member/log/header").Errno)
}
