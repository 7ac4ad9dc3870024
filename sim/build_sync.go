package sim

import (
	"time"

	"github.com/tetratelabs/wazero/api"

	"holdfast/sim/patch"
)

// syncing lets other goroutines run during an fsync. A system call stops the only thread of a guest. So the goroutine asks
// how long its fsync lasts, sleeps for that time, and then makes the call, which takes no more time. A member whose disk
// hangs goes on to answer, as in production.
var syncing = []patch.Edit{
	{
		Module: patch.GOROOT, File: "internal/poll/fd_fsync_posix.go",
		Old: `	defer runtime.GiveWay(2)
`,
		New: `	defer runtime.GiveWay(2)
	time.Sleep(time.Duration(syncMicros()) * time.Microsecond)
`,
	},
	{
		Module: patch.GOROOT, File: "internal/poll/fd_fsync_posix.go",
		Old: `	"syscall"
)
`,
		New: `	"syscall"
	"time"
)

//go:wasmimport sim sync_micros
func syncMicros() int32
`,
	},
}

// syncMicros returns how long the next fsync of the process lasts, in microseconds.
func syncMicros(p *process, _ api.Memory, _ []uint64) int32 {
	p.slept++
	if p.m.cond.hungUntil > p.local && p.local-p.storing < int64(time.Millisecond) {
		p.watchHang()
	}
	took := (p.m.syncNanos(p.local) + int64(time.Microsecond) - 1) / int64(time.Microsecond)
	p.step(opSyncTime, uint64(took), 0, 0, nil)
	return int32(took)
}

// replacedWithin is how long a cluster may keep a leader whose disk hangs while it stores entries. It is some election
// timeouts long, of the longest that a run draws.
const replacedWithin = 3 * time.Second

// watchHang looks, after a while, whether another member leads instead of this one, whose disk hangs. Other faults may
// prevent an election.
func (p *process) watchHang() {
	m, w, since, storing := p.m, p.m.w, p.m.w.now, p.storing
	w.at(since+int64(replacedWithin), func() {
		if w.leader == m && m.proc == p && p.storing == storing && m.cond.hungUntil > w.now && w.onlyHung(m, since) {
			w.violate("%s: still the leader although its disk has been unresponsive for %v", m.name, replacedWithin)
		}
	})
}
