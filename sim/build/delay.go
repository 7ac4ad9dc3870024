package build

import "holdfast/sim/patch"

// delayEdits delays goroutines in virtual time. Runnable goroutines consume no virtual time and all run before the process
// polls for I/O, so an external event could never overtake a woken goroutine. In a real process it can, because the
// operating system may deschedule one thread for milliseconds while others handle events.
//
// A goroutine woken from a channel, mutex or similar wait therefore sometimes sleeps before it continues. The maximum
// sleep is a uniformly chosen power of two between 16 µs and 33 ms. The goroutine keeps the value or lock that woke it,
// so it appears runnable to others. The network poller and runtime goroutines are never delayed.
//
// A goroutine's timer is allocated on its first sleep. An allocation can start a garbage collection, whose own channel
// and semaphore waits would overwrite the state of the goroutine's unfinished wait. The timer is therefore allocated
// with preemption disabled, which prevents a collection from starting.
//
// DelayEnv sets the frequency: "16" delays one wakeup in 16. If it is unset, no goroutine is delayed.
var delayEdits = []patch.Edit{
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

// lateOneIn is the inverse probability that a wake-up is delayed, or 0 for never.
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

// DelayEnv is the environment variable that sets how often goroutine wakeups are delayed.
const DelayEnv = "HOLDFAST_LATE"
