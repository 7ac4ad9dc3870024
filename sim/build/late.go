package build

import "holdfast/sim/patch"

// late delays goroutines in virtual time. The order in which ready goroutines run costs no virtual
// time: all of them run before the process looks at the outside world again. So nothing that
// arrives from there could overtake a goroutine that was woken long ago. In a real process that
// happens: a thread that the operating system does not run for some milliseconds delays its
// goroutine, while others run on other threads and handle what arrives.
//
// Therefore a goroutine that was woken from a channel, a mutex or the like sometimes sleeps before
// it goes on. The longest sleep is a power of two between 16 µs and 33 ms, drawn evenly. To all
// others it looks as if it were still ready: what it was woken with remains its own. The goroutine
// that polls the network for all others is never delayed, nor are those of the runtime.
//
// The timer of a goroutine is allocated at its first sleep. An allocation may start a garbage
// collection, which waits on a channel and a semaphore of its own. In the middle of an unfinished
// wait that would overwrite what the goroutine has registered with its own channels. So the timer
// is allocated while the goroutine is locked to its thread, where no collection starts.
//
// The environment variable lateVariable tells a process how often to delay: "16" means one wake-up
// in 16. Without it nothing is drawn, and no goroutine is delayed.
var late = []patch.Edit{
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `	secure()
	checkfds()
`,
		New: `	readLateness(gogetenv("` + DelayEnv + `"))
	secure()
	checkfds()
`,
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `	// can't do anything that might move the G between Ms here.
	mcall(park_m)
}
`,
		New: `	// can't do anything that might move the G between Ms here.
	mcall(park_m)
	if lateOneIn != 0 && reason >= waitReasonSelect && reason <= waitReasonSyncWaitGroupWait && cheaprandn(lateOneIn) == 0 {
		beLate(gp)
	}
}

func beLate(gp *g) { sleepLate(gp, int64(cheaprandn(1 << (14 + cheaprandn(12))))) }

// sleepLate makes the running goroutine sleep, even in the middle of an unfinished wait.
func sleepLate(gp *g, ns int64) {
	if gp.timer == nil {
		mp := acquirem()
		t := new(timer)
		t.init(goroutineReady, gp)
		gp.timer = t
		releasem(mp)
	}
	param := gp.param
	timeSleep(ns)
	gp.param = param
}

// lateOneIn says that one in so many wake-ups is delayed; 0: none.
var lateOneIn uint32

func readLateness(oneIn string) {
	if oneIn == "" {
		return
	}
	n, err := strconv.ParseInt(oneIn, 10, 32)
	if err != nil || n < 1 {
		throw("bad lateness")
	}
	lateOneIn = uint32(n)
}
`,
	},
}

// DelayEnv is the environment variable that tells a process how often its goroutines are
// delayed.
const DelayEnv = "HOLDFAST_LATE"
