package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast/sim/disk"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental/sys"
	"github.com/tetratelabs/wazero/experimental/sysfs"
	wsys "github.com/tetratelabs/wazero/sys"
)

// errKilled is the panic value that unwinds a killed process from inside a host call.
var errKilled = errors.New("killed")

// Process is a running guest: a WebAssembly instance in its own coroutine.
type Process struct {
	m           *Machine
	hooks       Hooks
	module      int
	coroutine   *coroutine
	local       int64 // local virtual time: the world's time plus the time consumed since the last resume
	wakeAt      int64 // time of the next wakeup; valid only if planned is set
	planned     bool
	plan        uint64 // generation number; wakeups from earlier generations are ignored
	killed      bool
	callsLeft   int64 // host calls remaining before the kill; valid only if killPending is set
	killPending bool
	onDeath     func() // called when the process is killed; may be nil
	done        bool
	err         error // exit error; valid only if done is set
	readiness   readinessQueue
	sockets     sockets
	stdin       bytes.Buffer
	subs        []byte // copy of the subscriptions of poll_oneoff
	readings    uint64 // number of clock readings so far
	slept       int    // number of upcoming fsyncs for which the guest has already slept; see syncMicros
}

// Now returns the virtual time of the process, which is slightly ahead of the world's time while the process runs.
func (p *Process) Now() int64 { return p.local }

// KillPending reports whether [Machine.KillAfter] was called for the process.
func (p *Process) KillPending() bool { return p.killPending }

// Killed reports whether the process has been killed.
func (p *Process) Killed() bool { return p.killed }

// Input appends text to the standard input of the process. Reading it never blocks: it returns EOF until there is more.
func (p *Process) Input(text string) { p.stdin.WriteString(text) }

// String describes the clock and the sockets of the process.
func (p *Process) String() string {
	is := [dead + 1]int{}
	unread := 0
	for _, s := range p.sockets.byID {
		if s != nil {
			is[s.state]++
			unread += len(s.inbox)
		}
	}
	return fmt.Sprintf("local time %.9f s, wall clock offset %v, %d sockets: %d listening, %d connecting, %d established, %d broken; %d bytes unread",
		float64(p.local)/1e9, time.Duration(p.m.clock.wall(p.local)-EpochNanos-p.local).Round(time.Microsecond),
		p.sockets.open, is[listening], is[connecting], is[established], is[dead], unread)
}

func (p *Process) run() {
	if !p.killed {
		p.err = p.instantiate()
	}
	p.done = true
}

// instantiate runs the guest until it exits.
func (p *Process) instantiate() error {
	w := p.m.w
	if r := w.cfg.Runtime; r == nil || p.module < 0 || p.module >= len(r.modules) {
		w.failed = fmt.Errorf("start %s: %w: Config.Runtime has no module with index %d", p.m.Name, ErrModule, p.module)
		return w.failed
	}
	if w.closed {
		w.failed = fmt.Errorf("start %s: the world is closed", p.m.Name)
		return w.failed
	}
	module := w.cfg.Runtime.modules[p.module]
	memory, err := module.memory.take()
	if err != nil {
		w.failed = err
		return err
	}
	ctx := context.WithValue(memory.within(w.ctx), processKey{}, p)
	mod, err := w.cfg.Runtime.runtime.InstantiateModule(ctx, module.compiled, p.config())
	if mod != nil {
		err = errors.Join(err, mod.Close(w.ctx))
	}
	return err
}

func (p *Process) config() wazero.ModuleConfig {
	files := wazero.NewFSConfig().(sysfs.FSConfig).WithSysFSMount(&rootFS{FS: p.m.Disk.Mount(diskHooks{p: p}), p: p}, "/")
	// At the default setting, garbage collection is a tenth of the cost of a run.
	c := wazero.NewModuleConfig().WithEnv("GOGC", "400")
	for _, variable := range p.m.Env {
		key, value, _ := strings.Cut(variable, "=")
		c = c.WithEnv(key, value)
	}
	return c.WithName("").
		WithArgs(append([]string{p.m.Name}, p.m.Args...)...).
		WithStdin(&p.stdin).
		WithStdout(stdio{p: p}).WithStderr(stdio{p: p}).
		WithRandSource(&randomSource{p: p}).
		WithNanotime(p.monotonic, 1).
		WithWalltime(p.wall, 1).
		WithFSConfig(files)
}

// enter is called at the start of each host call. It executes a pending kill once callsLeft reaches zero.
func (p *Process) enter() {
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

// die calls onDeath at most once. It runs before the guest is unwound, so that a power cut can tear the write in
// progress.
func (p *Process) die() {
	if f := p.onDeath; f != nil {
		p.onDeath = nil
		f()
	}
}

// step is called at the end of each host call. It adds the arguments and results to the hash of the
// run.
func (p *Process) step(op opcode, a, b, c uint64, data []byte) {
	p.m.w.tracer.step(p.local, p.m, op, a, b, c, data)
}

func (p *Process) read() int64 {
	p.enter()
	p.local += readingNanos
	p.readings++
	t := p.local
	if leak := p.m.w.leak; leak != nil {
		t += leak(p.m.Index, p.readings)
	}
	return t
}

func (p *Process) monotonic() int64 {
	t := p.m.clock.monotonic(p.read())
	p.step(opMonotonic, uint64(t), 0, 0, nil)
	return t
}

func (p *Process) wall() (sec int64, nsec int32) {
	t := p.m.clock.wall(p.read())
	p.step(opWall, uint64(t), 0, 0, nil)
	return t / 1e9, int32(t % 1e9)
}

// park suspends the process until the given time or an earlier wakeup. A negative until means no deadline.
func (p *Process) park(until int64) {
	if until >= 0 {
		p.wake(until)
	}
	if !p.coroutine.yield() || p.killed {
		panic(errKilled)
	}
}

// sleep blocks for d nanoseconds, ignoring earlier wakeups.
func (p *Process) sleep(d int64) {
	for until := p.local + d; p.local < until; {
		p.park(until)
	}
}

// wake schedules the process to resume at the given time, unless an earlier wakeup is already scheduled.
func (p *Process) wake(at int64) {
	at = max(at, p.local, p.m.PausedUntil)
	if p.done || p.planned && p.wakeAt <= at {
		return
	}
	p.planned = true
	p.wakeAt = at
	p.plan++
	plan := p.plan
	p.m.w.queue.push(at+p.m.LagNanos, func() {
		switch {
		case p.plan != plan || p.done:
		case p.m.PausedUntil > p.m.w.now:
			p.planned = false
			p.wake(p.m.PausedUntil)
		default:
			p.m.w.turn(p)
		}
	})
}

// Kill terminates the process immediately. It must not be called from a hook of a running process.
func (p *Process) Kill() {
	if !p.done {
		p.killed = true
		p.m.w.turn(p)
	}
}

// Exit describes how a process terminated.
type Exit struct {
	Killed bool
	Exited bool   // the process was neither killed nor stopped by a trap
	Code   uint32 // exit status, if it was not killed
	Text   string // human-readable description
}

func (p *Process) exit() Exit {
	var exit *wsys.ExitError
	switch {
	case p.killed:
		return Exit{Killed: true, Text: fmt.Sprintf("incarnation %d", p.m.Incarnation)}
	case errors.As(p.err, &exit):
		return Exit{Exited: true, Code: exit.ExitCode(), Text: fmt.Sprintf("exit status %d", exit.ExitCode())}
	case p.err != nil:
		text, _, _ := strings.Cut(p.err.Error(), "\n")
		return Exit{Code: 1, Text: text}
	}
	return Exit{Exited: true, Text: "exit status 0"}
}

func (p *Process) syncNanos() int64 {
	m := p.m
	c := &p.m.w.cfg
	m.syncs++
	return p.hooks.SyncNanos(c.Seed.Between(forSync, uint64(m.Index), m.syncs, c.SyncMinNanos, c.SyncMaxNanos))
}

// diskHooks connects a disk to the process that uses it.
type diskHooks struct{ p *Process }

func (h diskHooks) Before(op disk.Op, path string) disk.Fault {
	h.p.hooks.BeforeDisk(op, path)
	h.p.enter()
	switch {
	case op != disk.OpSync:
	case h.p.slept > 0: // see syncMicros
		h.p.slept--
	default:
		for h.p.m.DiskHung {
			h.p.sleep(hungPollMicros * 1000)
		}
		h.p.sleep(h.p.syncNanos())
	}
	return h.p.hooks.DiskFault(op, path)
}

func (h diskHooks) Now() int64 { return h.p.m.clock.wall(h.p.local) }

func (h diskHooks) After(op disk.Op, path string, a, b int64, data []byte, errno sys.Errno) {
	if data == nil {
		data = []byte(path)
	}
	h.p.hooks.AfterDisk(op, path, errno)
	h.p.step(opDisk+opcode(op), uint64(a), uint64(b), uint64(errno), data)
}
