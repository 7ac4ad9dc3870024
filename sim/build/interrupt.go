package build

import "holdfast/sim/patch"

// interrupts implements the preemption points that package interrupt inserts. InterruptsEnv has the form "salt/n/m": a
// salted hash enables one in n points, and an enabled point yields with probability 1/m. It sometimes sleeps instead,
// as if the thread had been descheduled, so that external events can overtake the goroutine. An optional suffix
// "/k" makes these sleeps k times as frequent, and a further "/t" limits that to the first t milliseconds of the process.
var interrupts = []patch.Edit{
	{
		Module: patch.GOROOT, File: "runtime/time_nofake.go",
		Old: "	return nanotime1()\n",
		New: "	interruptNow = nanotime1()\n	return interruptNow\n",
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `	readLateness(gogetenv("` + DelayEnv + `"))
`,
		New: `	readLateness(gogetenv("` + DelayEnv + `"))
	readInterrupts(gogetenv("` + InterruptsEnv + `"))
`,
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `// lateOneIn is the`,
		New: `var interruptSalt, interruptPoints, interruptTimes, interruptSleeps, interruptBoost uint32

// interruptBoostEnd is the time at which interruptBoost stops, or 0.
var interruptBoostEnd int64

// Interrupt is called where other goroutines can see what the running one has done by half. It is inlined.
func Interrupt(point uint32) {
	if interruptPoints != 0 {
		interrupt(point)
	}
}

// Preempt lets other goroutines run, unless a library has pinned this one.
func Preempt() {
	if getg().m.locks == 0 {
		Gosched()
	}
}

func interrupt(point uint32) {
	x := (point ^ interruptSalt) * 0x85ebca6b
	x = (x ^ x>>13) * 0xc2b2ae35
	if (x^x>>16)%interruptPoints != 0 || getg().m.locks != 0 {
		return
	}
	if interruptBoostEnd != 0 && interruptNow > interruptBoostEnd {
		interruptBoost = 1
	}
	if next := &interruptNext[point%uint32(len(interruptNext))]; *next <= interruptNow && cheaprandn(interruptSleeps) == 0 {
		lasts := int64(cheaprandn(1 << (18 + cheaprandn(8))))
		*next = interruptNow + lasts*int64(max(16, 512/interruptPoints/interruptBoost))
		timeSleep(lasts)
	} else if cheaprandn(interruptTimes) == 0 {
		Gosched()
	}
}

// interruptNext has the time from which a goroutine may sleep at a point again. So each point gets the same small share
// of the time: those that are passed often neither take all of it, nor keep the process from its work.
var interruptNext [4096]int64

// interruptNow is the last reading of the clock. Another one would be a host call.
var interruptNow int64

// readInterrupts reads "salt/points/times[/boost[/millis]]".
func readInterrupts(text string) {
	if text == "" {
		return
	}
	salt, rest, _ := stringslite.Cut(text, "/")
	points, rest, _ := stringslite.Cut(rest, "/")
	times, boost, boosted := stringslite.Cut(rest, "/")
	if !boosted {
		boost = "1"
	}
	boost, millis, limited := stringslite.Cut(boost, "/")
	if limited {
		n, err := strconv.ParseInt(millis, 10, 64)
		if err != nil {
			throw("bad interrupts")
		}
		interruptBoostEnd = nanotime() + n*1e6
	}
	for _, one := range []struct {
		text string
		into *uint32
	}{{salt, &interruptSalt}, {points, &interruptPoints}, {times, &interruptTimes}, {boost, &interruptBoost}} {
		n, err := strconv.ParseInt(one.text, 10, 32)
		if err != nil || n < 1 {
			throw("bad interrupts")
		}
		*one.into = uint32(n)
	}
	interruptSleeps = max(2, 8/interruptPoints)
}

// lateOneIn is the`,
	},
}

// InterruptsEnv is the environment variable that enables preemption points, in the form "salt/points/times[/boost[/millis]]".
const InterruptsEnv = "HOLDFAST_INTERRUPTS"
