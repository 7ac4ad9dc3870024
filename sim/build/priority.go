package build

import "holdfast/sim/patch"

// priorityEdits adds priority scheduling to the guest runtime, following Burckhardt, Kothari, Musuvathi and Nagarakatte, A
// Randomized Scheduler with Probabilistic Guarantees of Finding Bugs, ASPLOS 2010. Uniform random scheduling rarely
// delays the same goroutine many times in a row; priority scheduling does.
//
//   - Each goroutine has a random rank, and the highest-ranked runnable goroutine runs. A goroutine that wakes a
//     higher-ranked goroutine is preempted at its next function call.
//   - A round has a fixed number of steps. A step occurs when the running goroutine wakes another, reads the clock
//     or syncs a file. At a few randomly chosen steps, the running goroutine drops to the lowest rank. Each round
//     chooses new ranks and steps.
//
// Starvation is rare, because computation takes no virtual time and the process polls for I/O only when no goroutine is
// runnable. Two rules handle goroutines that spin or wake each other forever: Gosched moves the caller behind all
// runnable goroutines, as in the standard runtime, and after longestBurst steps without polling, scheduling is uniform
// until the next poll.
//
// PrioritiesEnv, in the form "points/steps", is read before any goroutine starts. If it is unset, priorities are
// disabled.
var priorityEdits = []patch.Edit{
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `	goenvs()
	secure()
`,
		New: `	goenvs()
	ranks.begin(gogetenv("` + PrioritiesEnv + `"))
	secure()
`,
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `		list, delta := netpoll(delay) // block until new work is available
`,
		New: `		ranks.burst, ranks.strict = 0, ranks.on
		list, delta := netpoll(delay) // block until new work is available
`,
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: "	if preempted && sched.gcwaiting.Load() {\n",
		New: "	if preempted && (sched.gcwaiting.Load() || ranks.strict) {\n",
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: `		if t == h {
			return nil, false
		}
		gp := pp.runq[h%uint32(len(pp.runq))].ptr()
`,
		New: `		if t == h {
			return nil, false
		}
		if ranks.strict {
			ranks.bringForward(pp, h, t)
		}
		gp := pp.runq[h%uint32(len(pp.runq))].ptr()
`,
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: "// runqempty reports whether pp has no Gs on its local run queue.\n",
		New: rankingSource + "// runqempty reports whether pp has no Gs on its local run queue.\n",
	},
}

// PrioritiesEnv is the environment variable that enables priority scheduling, in the form "points/steps".
const PrioritiesEnv = "HOLDFAST_PRIORITIES"

// rankingSource is the code that ranked adds to the runtime.
const rankingSource = `const (
	maxFallen    = 8
	longestBurst = 4096
)

var ranks ranking

// ranking is the order of the goroutines in a process with a priority schedule.
type ranking struct {
	on     bool   // there is such a schedule
	strict bool   // and it holds
	burst  uint32 // steps since the process last waited for something outside
	salt   uint32 // of this round

	step, steps uint32 // of this round: made, and all
	points      uint32 // how many goroutines fall in a round
	next        uint32 // the step at which the next one falls
	at          [maxFallen]uint32
	fallen      int
	low         [maxFallen]uint64 // goroutines that have fallen, in order
}

// begin reads "points/steps".
func (r *ranking) begin(schedule string) {
	before, after, found := stringslite.Cut(schedule, "/")
	if !found {
		return
	}
	points, err1 := strconv.ParseInt(before, 10, 32)
	steps, err2 := strconv.ParseInt(after, 10, 32)
	if err1 != nil || err2 != nil || points < 0 || points > maxFallen || steps < 1 {
		throw("bad priority schedule")
	}
	r.on, r.strict, r.points, r.steps = true, true, uint32(points), uint32(steps)
	r.draw()
}

// draw begins a round.
func (r *ranking) draw() {
	r.salt, r.step, r.fallen = cheaprand(), 0, 0
	for i := range r.at[:r.points] {
		r.at[i] = 1 + cheaprandn(r.steps)
	}
	r.aim()
}

func (r *ranking) aim() {
	r.next = r.steps + 1
	for _, at := range r.at[:r.points] {
		if at > r.step && at < r.next {
			r.next = at
		}
	}
}

// of returns the rank of a goroutine: a hash of its number, or a lower value if it has fallen.
func (r *ranking) of(gp *g) uint32 {
	for i := r.fallen - 1; i >= 0; i-- {
		if r.low[i] == gp.goid {
			return maxFallen - uint32(i)
		}
	}
	x := uint32(gp.goid) ^ r.salt
	x = (x ^ x>>16) * 0x85ebca6b
	x = (x ^ x>>13) * 0xc2b2ae35
	return x ^ x>>16 | 1<<31
}

// count counts a step and reports whether the running goroutine gp fell in it.
func (r *ranking) count(gp *g) bool {
	if r.burst++; r.burst > longestBurst {
		r.strict = false
		return false
	}
	if r.step++; r.step > r.steps {
		r.draw()
	}
	if r.step != r.next {
		return false
	}
	r.low[r.fallen] = gp.goid
	r.fallen++
	r.aim()
	return true
}

// joined is called when gp has become ready. It preempts the running goroutine if that ranks lower.
func (r *ranking) joined(gp *g) {
	running := getg().m.curg
	if running != nil && (r.count(running) || r.of(gp) > r.of(running)) {
		running.preempt = true
		running.stackguard0 = stackPreempt
	}
}

// bringForward moves the goroutine of highest rank to the head of the queue from h to t.
func (r *ranking) bringForward(pp *p, h, t uint32) {
	best, top := h, uint32(0)
	for i := h; i != t; i++ {
		if rank := r.of(pp.runq[i%uint32(len(pp.runq))].ptr()); rank > top {
			best, top = i, rank
		}
	}
	head := &pp.runq[h%uint32(len(pp.runq))]
	highest := &pp.runq[best%uint32(len(pp.runq))]
	*head, *highest = *highest, *head
}

`
