package build

import "holdfast/sim/patch"

// ranked adds a second kind of schedule to the runtime of the guest: by priority, after Burckhardt,
// Kothari, Musuvathi and Nagarakatte, A Randomized Scheduler with Probabilistic Guarantees of
// Finding Bugs, ASPLOS 2010. If the next goroutine is drawn anew each time, a goroutine is hardly
// ever late many times in a row. Here it is late for as long as its rank is low.
//
//   - Each goroutine has a random rank. Of those that are ready, the one with the highest rank
//     runs. A goroutine that makes one of higher rank ready is preempted at its next function call,
//     as Go's runtime always does it.
//   - A round has a fixed number of steps. A step is a moment at which the running goroutine makes
//     another one ready, reads the clock, or syncs a file. At a few steps, drawn in advance, the
//     running goroutine falls below all others. Each round draws everything anew. A process lives
//     for many rounds unless they are long, and each is another chance to find a bug.
//
// A strict order may starve goroutines of low rank. Mostly it does not: computing takes no virtual
// time, and the process looks for events from outside only when no goroutine is ready, so each of
// them runs before that. The exceptions are goroutines that spin or wake each other for ever.
// Therefore a goroutine that yields by itself (Gosched) goes behind all that are ready, as in the
// unchanged runtime. And the order is limited to a burst: in a process that has made longestBurst
// steps since it last waited for the outside, turns are drawn uniformly until it waits again.
//
// The environment variable priorityVariable tells a process its schedule, "points/steps". The
// runtime reads it before there is any goroutine. Without it nothing is drawn, and the runtime
// behaves as before.
var ranked = []patch.Edit{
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

// PrioritiesEnv is the environment variable with the priority schedule of a process.
const PrioritiesEnv = "HOLDFAST_PRIORITIES"

// rankingSource is the code that is added to the runtime for it.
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
