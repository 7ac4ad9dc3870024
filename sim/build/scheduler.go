package build

import (
	"slices"

	"holdfast/sim/patch"
)

// scheduler lists all patches to the guest runtime: goroutine ordering, delays, preemption points, the cost of work,
// and single-thread optimizations.
var scheduler = slices.Concat(shuffleEdits, priorityEdits, delayEdits, interrupts, workEdits, oneThread(), stackGuard)

// stackGuard lowers the value of the stack guard that requests a preemption. On wasm, a function adds its frame size to the
// guard in 32 bits. The standard value is just below 2^32, so a frame above 1.4 KB would overflow the sum, skip the check,
// and write below its stack. The new value is still above every stack, because the engine limits memory to 1 GiB.
var stackGuard = []patch.Edit{{
	Module: patch.GOROOT, File: "runtime/stack.go", Old: "stackPreempt = uintptrMask & -1314", New: "stackPreempt = 1<<31 - 1314",
}}

// shuffleEdits makes goroutine order depend on the seed. A wasm process has one thread, and goroutines normally run in the
// order in which they became runnable. Two changes randomize the order, using the runtime's generator, which the
// simulator seeds through random_get.
//
//   - A newly runnable goroutine is swapped into a uniformly chosen position in the run queue.
//   - A goroutine sometimes yields where a real thread could be descheduled: when it reads the clock, and before
//     and after an fsync.
var shuffleEdits = []patch.Edit{
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `	if t-h < uint32(len(pp.runq)) {
		pp.runq[t%uint32(len(pp.runq))].set(gp)
		atomic.StoreRel(&pp.runqtail, t+1) // store-release, makes the item available for consumption
		return
	}
`,
		New: `	if t-h < uint32(len(pp.runq)) {
		if ranks.strict {
			ranks.joined(gp)
			pp.runq[t%uint32(len(pp.runq))].set(gp)
		} else {
			at := h + cheaprandn(t-h+1)
			pp.runq[t%uint32(len(pp.runq))] = pp.runq[at%uint32(len(pp.runq))]
			pp.runq[at%uint32(len(pp.runq))].set(gp)
		}
		atomic.StoreRel(&pp.runqtail, t+1) // store-release, makes the item available for consumption
		return
	}
`,
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `func Gosched() {
	checkTimeouts()
	mcall(gosched_m)
}
`,
		New: `func Gosched() {
	checkTimeouts()
	mcall(gosched_m)
}

// GiveWay lets other goroutines run, one time in n. It does nothing where
// that is not allowed: on a system stack, or under a lock of the runtime.
// The caller has read the clock or waited, so recently is no longer valid.
func GiveWay(n uint32) {
	recently = 0
	mp := getg().m
	if getg() != mp.curg || mp.locks != 0 || mp.mallocing != 0 || mp.preemptoff != "" {
		return
	}
	if ranks.strict {
		if ranks.count(mp.curg) {
			mcall(gopreempt_m)
		}
		return
	}
	if cheaprandn(n) == 0 {
		mcall(gosched_m)
	}
}
`,
	},
	{
		Module: patch.GOROOT, File: "time/time.go",
		Old: `func Now() Time {
	sec, nsec, mono := runtimeNow()
`,
		New: `func Now() Time {
	runtime.GiveWay(16)
	sec, nsec, mono := runtimeNow()
`,
	},
	{Module: patch.GOROOT, File: "time/time.go", Old: "import (\n", New: "import (\n\t\"runtime\"\n"},
	{
		Module: patch.GOROOT, File: "internal/poll/fd_fsync_posix.go",
		Old: `	return ignoringEINTR(func() error {
		return syscall.Fsync(fd.Sysfd)
	})
`,
		New: `	runtime.GiveWay(2)
	defer runtime.GiveWay(2)
	return ignoringEINTR(func() error {
		return syscall.Fsync(fd.Sysfd)
	})
`,
	},
	{
		Module: patch.GOROOT, File: "internal/poll/fd_fsync_posix.go",
		Old: `import "syscall"
`,
		New: `import (
	"runtime"
	"syscall"
)
`,
	},
}
