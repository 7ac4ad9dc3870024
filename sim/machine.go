package sim

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"holdfast/sim/build"
	"holdfast/sim/disk"
	"holdfast/sim/limits"
	"holdfast/sim/patch"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental/sys"
	"github.com/tetratelabs/wazero/experimental/sysfs"
	wsys "github.com/tetratelabs/wazero/sys"
)

// epochNanos is the wall time at the start of every run: 2031-05-06T07:08:09Z.
const epochNanos = 1_935_817_689_000_000_000

// machine is a computer with an address, clocks, a disk and at most one process. It outlives its
// processes.
type machine struct {
	w     *world
	index int
	name  string
	ip    string
	args  []string
	// priorities is the schedule for the goroutines of its processes.
	priorities Priorities
	// late reports that goroutines of its processes are sometimes delayed, see late in
	// package build.
	late bool
	// paysForWork reports that long work of its processes takes time, see working in package build.
	paysForWork bool
	// limits is the value of limits.Variable for its processes; empty: the store's own limits.
	limits string
	disk   *disk.Disk
	// foreignProcess is set while the machine runs a process that does not belong to the cluster,
	// see runForeign.
	foreignProcess *foreignProcess
	clock          clock
	configurations ownConfigurations
	membership     membership
	node           *node // nil in a run without a formation
	// incarnation counts the processes that were started here, from 1.
	incarnation int
	proc        *process // nil: no process runs
	// earlierLives is how many of the first processes were of the earlier version.
	earlierLives int
	// earlierOver ends the outage for which its process counts that is of the earlier version; nil: it has none.
	earlierOver func()
	syncs       uint64 // number of fsyncs so far, the counter for drawing their durations
	basePPM     int64  // the rate error of its clock when no fault changes it
	cond        health
	// endsItself allows the process to exit with status 0.
	endsItself bool
	// window is the room at its ends of connections, in bytes; 0: receiveWindow.
	window int
	output lines
}

// errKilled is the panic value that ends a killed process in the middle of a host call.
var errKilled = errors.New("killed")

// process is one process of a machine: a wasm instance in a coroutine of its own. Either the
// coroutine runs or the event loop, so the fields need no lock.
type process struct {
	m           *machine
	coroutine   *coroutine
	earlier     bool  // it runs the module of the earlier version
	tookRole    bool  // it has reported a role; meaningful in a run of mixed versions
	local       int64 // its virtual time: the world's plus what it has used in this turn
	wakeAt      int64 // when its next turn is planned; meaningful if planned
	planned     bool
	plan        uint64 // number of the current plan; events of earlier plans are ignored
	killed      bool
	callsLeft   int64 // host calls left until it dies; meaningful if killPending
	killPending bool
	onDeath     func() // called when it is killed; nil: nothing
	done        bool
	err         error // how it ended; meaningful if done
	door        doorbell
	sockets     sockets
	subs        []byte // copy of the subscriptions of poll_oneoff
	readings    uint64 // number of clock readings so far
	storing     int64  // when it last began to store entries of the log
	term        uint64 // the Raft term that it has reported last
	slept       int    // fsyncs for which a goroutine has already waited, see syncing
	logFailure  string // the write or sync of its log that has failed; empty: none
}

// start starts a new process on the machine.
func (m *machine) start() {
	m.incarnation++
	m.output = lines{}
	p := &process{m: m, local: m.w.now, earlier: m.earlier()}
	p.mixedStart()
	p.coroutine = newCoroutine(p.run)
	p.sockets.init()
	p.door.fd = -1
	m.proc = p
	p.step(opStart, uint64(m.incarnation), p.version(), 0, nil)
	p.wake(m.w.now)
}

func (p *process) run() {
	if !p.killed {
		p.err = p.instantiate()
	}
	p.done = true
}

// instantiate runs the guest until it ends.
func (p *process) instantiate() error {
	w := p.m.w
	module := w.engine.moduleOf(p.earlier)
	memory, err := module.memory.take()
	if err != nil {
		w.failed = err
		return err
	}
	mod, err := w.engine.runtime.InstantiateModule(memory.within(w.ctx), module.compiled, p.config())
	if mod != nil {
		err = errors.Join(err, mod.Close(w.ctx))
	}
	return err
}

func (p *process) config() wazero.ModuleConfig {
	files := wazero.NewFSConfig().(sysfs.FSConfig).WithSysFSMount(&rootFS{FS: p.m.disk.Mount(diskHooks{p}), p: p}, "/")
	// Collections are a tenth of what a run costs, and their number changes nothing that a member promises.
	c := wazero.NewModuleConfig().WithEnv("GOGC", "400")
	if p.m.priorities != (Priorities{}) {
		c = c.WithEnv(build.PrioritiesEnv, p.m.priorities.variable())
	}
	if p.m.late {
		who := life(p.m.index, p.m.incarnation)
		c = c.WithEnv(build.DelayEnv, p.m.w.draws.lateness(who))
		if text := p.m.w.draws.interrupts(who); text != "" {
			c = c.WithEnv(build.InterruptsEnv, text)
		}
	}
	if id := p.m.w.plan.Mutant; id != "" {
		c = c.WithEnv(patch.VariantVariable, id)
	}
	if p.m.limits != "" {
		c = c.WithEnv(limits.Variable, p.m.limits)
	}
	if p.m.paysForWork {
		c = c.WithEnv(build.WorkEnv, p.m.w.draws.workPrices(life(p.m.index, p.m.incarnation)))
	}
	return c.WithName("").
		WithArgs(append([]string{p.m.name}, p.m.args...)...).
		WithStdin(bytes.NewReader(nil)).
		WithStdout(stdio{p}).WithStderr(stdio{p}).
		WithRandSource(&randomSource{p: p}).
		WithNanotime(p.monotonic, 1).
		WithWalltime(p.wall, 1).
		WithFSConfig(files)
}

// enter is called at the start of each host call. A process that is to be killed dies here when it
// has no calls left.
func (p *process) enter() {
	if p.killPending {
		if p.callsLeft <= 0 {
			p.killed = true
		}
		p.callsLeft--
	}
	if p.killed {
		p.die()
		panic(errKilled)
	}
}

// die runs onDeath, once. So a power cut happens in the middle of the write in progress.
func (p *process) die() {
	if f := p.onDeath; f != nil {
		p.onDeath = nil
		f()
	}
}

// step is called at the end of each host call. It adds the arguments and results to the hash of the
// run.
func (p *process) step(op opcode, a, b, c uint64, data []byte) {
	p.m.w.trace.step(p.local, p.m, op, a, b, c, data)
}

func (p *process) read() int64 {
	p.enter()
	p.local += readingNanos
	p.readings++
	t := p.local
	if leak := p.m.w.leak; leak != nil {
		t += leak(p.m.index, p.readings)
	}
	return t
}

func (p *process) monotonic() int64 {
	t := p.m.clock.monotonic(p.read())
	p.step(opMonotonic, uint64(t), 0, 0, nil)
	return t
}

func (p *process) wall() (sec int64, nsec int32) {
	t := p.m.clock.wall(p.read())
	p.step(opWall, uint64(t), 0, 0, nil)
	return t / 1e9, int32(t % 1e9)
}

// park yields until the next turn of the process. That is at until, or earlier if something wakes
// the process. If until < 0 only a wake-up ends it.
func (p *process) park(until int64) {
	if until >= 0 {
		p.wake(until)
	}
	if !p.coroutine.yield() || p.killed {
		panic(errKilled)
	}
}

// sleep waits for d nanoseconds, whatever wakes the process meanwhile.
func (p *process) sleep(d int64) {
	for until := p.local + d; p.local < until; {
		p.park(until)
	}
}

// wake plans the next turn of the process for a moment, unless an earlier one is planned.
func (p *process) wake(at int64) {
	at = p.m.cond.delayed(max(at, p.local))
	if p.done || p.planned && p.wakeAt <= at {
		return
	}
	p.planned, p.wakeAt = true, at
	p.plan++
	plan := p.plan
	p.m.w.queue.push(at+p.m.cond.lagNanos, func() {
		switch {
		case p.plan != plan || p.done:
		case p.m.cond.pausedUntil > p.m.w.now:
			p.planned = false
			p.wake(p.m.cond.pausedUntil)
		default:
			p.m.w.turn(p)
		}
	})
}

// killAfter kills the process after some more host calls. If it makes too few it is killed
// killGraceNanos from now.
func (m *machine) killAfter(calls int64, onDeath func()) {
	p := m.proc
	p.killPending, p.callsLeft, p.onDeath = true, calls, onDeath
	m.w.queue.push(m.w.now+killGraceNanos, p.kill)
}

// kill ends the process immediately, wherever it is.
func (p *process) kill() {
	if !p.done {
		p.killed = true
		p.m.w.turn(p)
	}
}

const killGraceNanos = 100_000_000

// end describes how a process ended.
type end struct {
	killed bool
	exited bool   // it exited: it did not panic, and its code did not trap
	code   uint32 // exit status, if it was not killed
	text   string
}

// ended handles the end of a process.
func (m *machine) ended(p *process) {
	m.proc = nil
	if m.w.leader == m {
		m.w.leader = nil
	}
	e := p.fate()
	if e.killed {
		m.w.counts.Kills++
		p.step(opKill, uint64(m.incarnation), 0, 0, nil)
	} else {
		p.step(opExit, uint64(e.code), 0, 0, nil)
	}
	what := "exit"
	if e.killed {
		what = "killed"
	}
	m.w.log(m.name, what, e.text)
	if e.killed {
		p.die() // before its sockets are closed: a power cut does not close them
	}
	p.sockets.abortAll()
	switch {
	case m.w.onEnd != nil:
		m.w.onEnd(m, e)
	case !e.killed && (!m.endsItself || e.code != 0):
		m.w.crash(m, e.text)
	}
}

// fate returns how a process ended.
func (p *process) fate() end {
	var exit *wsys.ExitError
	switch {
	case p.killed:
		return end{killed: true, text: fmt.Sprintf("incarnation %d", p.m.incarnation)}
	case errors.As(p.err, &exit):
		return end{exited: true, code: exit.ExitCode(), text: fmt.Sprintf("exit status %d", exit.ExitCode())}
	case p.err != nil:
		text, _, _ := strings.Cut(p.err.Error(), "\n")
		return end{code: 1, text: text}
	}
	return end{exited: true, text: "exit status 0"}
}

// powerCut takes the power from the machine. Its connections are not closed, and any part of the
// unsynced data may be lost.
func (m *machine) powerCut(chance disk.Chance) {
	m.cond.poweredOff = true
	m.w.counts.PowerCuts++
	m.w.net.powerOff(m.index)
	loss := m.disk.PowerCut(chance)
	if loss.Sectors+loss.Zeroed+loss.Names > 0 {
		m.w.counts.LossyPowerCuts++
	}
	text := fmt.Sprintf("%s: %d sectors lost, %d zeroed, %d directory changes lost", loss.Mode, loss.Sectors, loss.Zeroed, loss.Names)
	if loss.Torn {
		text += ", one torn write"
		m.w.reached(probeTornWrite)
	}
	m.w.log(m.name, "power-off", text)
}

// rot flips bits at up to three places of the member's data, most likely in its log. It reports
// whether there was any data.
func (m *machine) rot(chance disk.Chance) bool {
	flipped := false
	for i := range 1 + chance(0)%3 {
		first := (i + 1) << 16 // first draw for this place
		under := []string{"log", "log", "log", "log", "snapshots", "stable"}[chance(first)%6]
		r, ok := m.disk.Rot(func(n uint64) uint64 { return chance(first + 1 + n) }, m.name+".data/raft/"+under)
		if ok {
			flipped = true
			m.w.log(m.name, "rot", fmt.Sprintf("%+v", r))
		}
	}
	return flipped
}

// rotTail flips bits at one place of the newest log segment. It reports whether there was one.
func (m *machine) rotTail(chance disk.Chance) bool {
	last := ""
	for _, path := range m.disk.Files(m.name + ".data/raft/log") { // sorted
		if isSegment(path) {
			last = path
		}
	}
	r, ok := m.disk.Rot(chance, last)
	if ok {
		m.w.log(m.name, "rot", fmt.Sprintf("%+v", r))
	}
	return ok
}

// diskHooks connects a disk to the process that uses it.
type diskHooks struct{ p *process }

func (h diskHooks) Before(op disk.Op, path string) disk.Fault {
	h.p.m.checkTrigger(op, path)
	h.p.enter()
	switch {
	case op != disk.OpSync:
	case h.p.slept > 0: // see syncing
		h.p.slept--
	default:
		h.p.sleep(h.p.m.syncNanos(h.p.local))
	}
	return h.p.m.diskFault(op, path)
}

func (h diskHooks) Now() int64 { return h.p.m.clock.wall(h.p.local) }

func (h diskHooks) After(op disk.Op, path string, a, b int64, data []byte, errno sys.Errno) {
	if data == nil {
		data = []byte(path)
	}
	if m := h.p.m; errno == disk.NoSpace && m.cond.full {
		m.cond.excuseFor("a full disk", h.p.local)
	}
	h.p.checkLogFailure(op, path, errno)
	h.p.step(opDisk+opcode(op), uint64(a), uint64(b), uint64(errno), data)
}
