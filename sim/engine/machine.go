package engine

import "holdfast/sim/disk"

// EpochNanos is the Unix time at the start of every run: 2031-05-06T07:08:09Z.
const EpochNanos = 1_935_817_689_000_000_000

// Machine is a computer with an address, clocks, a disk and at most one process. It outlives its processes. Changes to
// Disk, Module, Args and Env apply to the next process.
type Machine struct {
	Name string     // host name; resolves to this machine, and is os.Args[0]; defaults to m1, m2 and so on
	IP   string     // defaults to 10.0.0.1, 10.0.0.2 and so on
	Disk *disk.Disk // mounted at /; defaults to an empty disk
	// Module is the index of the guest among the modules of the [Runtime].
	Module int
	Args   []string // without the program name
	Env    []string // as KEY=value
	// MaxClockOffsetNanos bounds the initial wall clock offset, which [World.Add] chooses at random.
	MaxClockOffsetNanos int64
	// ReceiveWindow is the buffer size, in bytes, of connections that the machine dials; 0 means DefaultWindow.
	ReceiveWindow int
	// PausedUntil is the virtual time before which the process does not run, as with SIGSTOP.
	PausedUntil int64
	// LagNanos is the scheduling delay added each time the process is resumed.
	LagNanos int64
	// DiskHung blocks each new fsync until it is cleared.
	DiskHung bool

	Index       int // position in the world, from 0; read-only
	Incarnation int // number of processes started so far; read-only

	w      *World
	clock  clock
	proc   *Process // nil if no process is running
	syncs  uint64   // number of fsyncs so far; used to derive their durations
	output lines
}

// Start starts a process on an idle machine, which it powers on. The process begins executing in a later event of [World.Run].
// If hooks is nil, a panic or a nonzero exit status makes Run return an error with the last lines of output.
// Start panics if the machine has not been added to a world, or is already running a process.
func (m *Machine) Start(hooks Hooks) *Process {
	if m.w == nil {
		panic("engine: Machine.Start called before World.Add")
	}
	if m.proc != nil {
		panic("engine: Machine.Start called while a process is running on " + m.Name)
	}
	if hooks == nil {
		hooks = defaultHooks{m: m}
	}
	m.PowerOn()
	m.Incarnation++
	m.output = lines{}
	p := &Process{m: m, hooks: hooks, module: m.Module, local: m.w.now}
	p.coroutine = newCoroutine(p.run)
	p.sockets.init()
	p.readiness.fd = -1
	m.proc = p
	p.step(opStart, uint64(m.Incarnation), uint64(p.module), 0, nil)
	p.wake(m.w.now)
	return p
}

// Process returns the running process, or nil.
func (m *Machine) Process() *Process { return m.proc }

// Output returns the last 40 lines that the latest process printed.
func (m *Machine) Output() []string { return m.output.last }

// Panicked reports whether the latest process printed a Go panic or fatal error.
func (m *Machine) Panicked() bool { return m.output.panicked }

// Pause suspends the process for nanos nanoseconds, as with SIGSTOP. The machine's clocks keep running.
func (m *Machine) Pause(nanos int64) { m.PausedUntil = max(m.PausedUntil, m.w.now+nanos) }

// Freeze pauses the process and stops the machine's clocks for nanos nanoseconds, like a suspended virtual machine. No
// timer expires meanwhile, and incoming data is buffered. See [Machine.StallClock] for how the clocks catch up.
func (m *Machine) Freeze(nanos int64) {
	m.Pause(nanos)
	m.StallClock(nanos)
}

// KillAfter kills the running process after the given number of host calls or 100 ms of virtual time, whichever comes
// first. If onDeath is not nil, it is called at that moment, possibly in the middle of a write.
func (m *Machine) KillAfter(calls int64, onDeath func()) {
	p := m.proc
	p.killPending = true
	p.callsLeft = calls
	p.onDeath = onDeath
	m.w.queue.push(m.w.now+killGraceNanos, p.Kill)
}

const killGraceNanos = 100_000_000

// ended cleans up after a process has exited or been killed.
func (m *Machine) ended(p *Process) {
	e := p.exit()
	if e.Killed {
		p.step(opKill, uint64(m.Incarnation), 0, 0, nil)
		p.die() // before clearing m.proc, so that a power cut drops the sockets without closing them
	} else {
		p.step(opExit, uint64(e.Code), 0, 0, nil)
	}
	m.proc = nil
	p.sockets.abortAll()
	p.hooks.Exited(e)
}

// PowerCut cuts the machine's power, which kills its process. Peers are not notified, and chance determines which unsynced
// data is lost. If chance is nil, the seed decides. To cut the power in the middle of a write, call it from the onDeath
// function of [Machine.KillAfter]. It must not be called from a hook of a running process.
func (m *Machine) PowerCut(chance disk.Chance) disk.Loss {
	if chance == nil {
		chance = func(n uint64) uint64 { return m.w.cfg.Seed.Uint64(forPowerCut, link(m.Index, m.Incarnation), n) }
	}
	m.w.net.powerOff(m.Index)
	loss := m.Disk.PowerCut(chance)
	if m.proc != nil && !m.proc.killed {
		m.proc.Kill()
	}
	return loss
}

// PowerOn restores power without starting a process. The machine then refuses connections instead of ignoring them.
func (m *Machine) PowerOn() { m.w.net.powerOn(m.Index) }
