package build

import "holdfast/sim/patch"

// oneThread removes runtime work that is unnecessary with a single thread. It affects only performance.
//
//   - Atomic operations, which are already plain loads and stores, become inlinable. So do runtime locks, once
//     their sanity checks are removed.
//   - There are no other threads to wake or steal work from, and no need to poll twice before blocking.
//   - An idle thread keeps its processor while it polls.
//   - Scheduling latencies are not sampled, because that reads the clock.
//   - Stacks start at 8 KiB, which saves most goroutines two copies of their stack.
//   - A select does not need to sort or lock its channels; disabling preemption is enough.
//   - Each goroutine switch reads the clock to check timers, which is a host call. Time advances only in host
//     calls, so the last reading is reused unless the thread has slept or synced since. It is refreshed
//     periodically, because goroutines that only yield to each other would otherwise stop the clock.
func oneThread() []patch.Edit {
	edits := []patch.Edit{
		{
			Module: patch.GOROOT, File: "runtime/lock_wasip1.go",
			Old: `	if l.key == mutex_locked {
		// wasm is single-threaded so we should never
		// observe this.
		throw("self deadlock")
	}
	gp := getg()
	if gp.m.locks < 0 {
		throw("lock count")
	}
	gp.m.locks += mutexMLocksDelta
`,
			New: "\tgetg().m.locks += mutexMLocksDelta\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/lock_wasip1.go",
			Old: `	if l.key == mutex_unlocked {
		throw("unlock of unlocked lock")
	}
	gp := getg()
	gp.m.locks -= mutexMLocksDelta
	if gp.m.locks < 0 {
		throw("lock count")
	}
`,
			New: "\tgetg().m.locks -= mutexMLocksDelta\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/proc.go",
			Old: "func wakep() {\n",
			New: "func wakep() {\n\tif gomaxprocs <= 1 {\n\t\treturn\n\t}\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/proc.go",
			Old: "	if mp.spinning || 2*sched.nmspinning.Load() < gomaxprocs-sched.npidle.Load() {\n",
			New: "	if gomaxprocs > 1 && (mp.spinning || 2*sched.nmspinning.Load() < gomaxprocs-sched.npidle.Load()) {\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/proc.go",
			Old: "	if netpollinited() && netpollAnyWaiters() && sched.lastpoll.Load() != 0 && sched.pollingNet.Swap(1) == 0 {\n",
			New: "	if gomaxprocs > 1 && netpollinited() && netpollAnyWaiters() && sched.lastpoll.Load() != 0 && sched.pollingNet.Swap(1) == 0 {\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/proc.go",
			Old: "	// Before we drop our P,",
			New: `	if netpollinited() && (pollUntil != 0 || netpollAnyWaiters()) && sched.runq.empty() && runqempty(pp) {
		delay := int64(-1)
		if pollUntil != 0 {
			delay = max(0, pollUntil-aboutNow())
		}
		list, delta := netpoll(delay)
		recently = 0
		for !list.empty() {
			ready(list.pop(), 0, false)
		}
		netpollAdjustWaiters(delta)
		goto top
	}

	// Before we drop our P,`,
		},
		{Module: patch.GOROOT, File: "runtime/proc.go", Old: "\tgp.tracking = true", New: ""},
		{Module: patch.GOROOT, File: "runtime/proc.go", Old: "\tnewg.tracking = true", New: ""},
		{Module: patch.GOROOT, File: "runtime/stack.go", Old: "stackMin = 2048", New: "stackMin = 8192"},
		{
			Module: patch.GOROOT, File: "runtime/select.go",
			Old: `	for i := range lockorder {
		j := i
		// Start with the pollorder to permute cases on the same channel.
		c := scases[pollorder[i]].c
		for j > 0 && scases[lockorder[(j-1)/2]].c.sortkey() < c.sortkey() {
			k := (j - 1) / 2
			lockorder[j] = lockorder[k]
			j = k
		}
		lockorder[j] = pollorder[i]
	}
	for i := len(lockorder) - 1; i >= 0; i-- {
		o := lockorder[i]
		c := scases[o].c
		lockorder[i] = lockorder[0]
		j := 0
		for {
			k := j*2 + 1
			if k >= i {
				break
			}
			if k+1 < i && scases[lockorder[k]].c.sortkey() < scases[lockorder[k+1]].c.sortkey() {
				k++
			}
			if c.sortkey() < scases[lockorder[k]].c.sortkey() {
				lockorder[j] = lockorder[k]
				j = k
				continue
			}
			break
		}
		lockorder[j] = o
	}
`,
			New: "	copy(lockorder, pollorder)\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/select.go",
			Old: `	var c *hchan
	for _, o := range lockorder {
		c0 := scases[o].c
		if c0 != c {
			c = c0
			lock(&c.lock)
		}
	}
`,
			New: "\tgetg().m.locks += mutexMLocksDelta\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/select.go",
			Old: `	for i := len(lockorder) - 1; i >= 0; i-- {
		c := scases[lockorder[i]].c
		if i > 0 && c == scases[lockorder[i-1]].c {
			continue // will unlock it on the next iteration
		}
		unlock(&c.lock)
	}
`,
			New: "\tgetg().m.locks -= mutexMLocksDelta\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/select.go",
			Old: `	var lastc *hchan
	for sg := gp.waiting; sg != nil; sg = sg.waitlink {
		if sg.c.get() != lastc && lastc != nil {
			// As soon as we unlock the channel, fields in
			// any sudog with that channel may change,
			// including c and waitlink. Since multiple
			// sudogs may have the same channel, we unlock
			// only after we've passed the last instance
			// of a channel.
			unlock(&lastc.lock)
		}
		lastc = sg.c.get()
	}
	if lastc != nil {
		unlock(&lastc.lock)
	}
`,
			New: "\tgetg().m.locks -= mutexMLocksDelta\n",
		},
		{
			Module: patch.GOROOT, File: "runtime/os_wasip1.go",
			Old: `		throw("clock_time_get failed")
	}
	return int64(time)
}
`,
			New: `		throw("clock_time_get failed")
	}
	recently = int64(time)
	return recently
}

// recently is the last reading of the clock, 0 if it may be too old.
var recently int64

// looks counts how often recently was used.
var looks uint32

func aboutNow() int64 {
	if looks++; recently == 0 || looks%16 == 0 {
		return nanotime()
	}
	return recently
}
`,
		},
		{
			Module: patch.GOROOT, File: "runtime/time.go",
			Old: `		return now, 0, false
	}

	if now == 0 {
		now = nanotime()
	}
`,
			New: `		return now, 0, false
	}

	if now == 0 {
		now = aboutNow()
	}
`,
		},
	}
	for _, name := range []string{
		"Load", "Loadp", "LoadAcq", "LoadAcq64", "LoadAcquintptr", "Load8", "Load64", "Xadd", "Xadd64", "Xadduintptr",
		"Xchg",
		"Xchg64", "Xchgint32", "Xchgint64", "Xchguintptr", "And8", "Or8", "And", "Or", "Cas64", "Store", "StoreRel",
		"StoreRel64",
		"StoreReluintptr", "Store8", "Store64", "Casint32", "Casint64", "Cas", "Casuintptr", "CasRel", "Storeint32",
		"Storeint64", "Storeuintptr", "Loaduintptr", "Loaduint", "Loadint32", "Loadint64", "Xaddint32", "Xaddint64",
	} {
		edits = append(edits, patch.Edit{
			Module: patch.GOROOT, File: "internal/runtime/atomic/atomic_wasm.go",
			Old: "//go:noinline\nfunc " + name + "(", New: "func " + name + "(",
		})
	}
	return edits
}
