package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/sim/disk"
)

// Config configures a [World]. Durations are in virtual nanoseconds and may be zero.
type Config struct {
	Runtime *Runtime // required to run processes
	Seed    Seed
	// The base latency of each link is drawn from this range.
	LatencyMinNanos, LatencyMaxNanos int64
	// TailPerMille of every 1,000 segments get an additional delay of up to TailMaxNanos.
	TailPerMille, TailMaxNanos int64
	// Datagrams sets the rates at which datagrams are lost, duplicated and reordered.
	Datagrams DatagramFaults
	// The duration of each fsync is drawn from this range.
	SyncMinNanos, SyncMaxNanos int64
	// Output, if set, receives each line that a process writes to standard output or standard error, without the
	// newline. It is called while the process runs, so it must use [World.At] to kill a process.
	Output func(m *Machine, line string)
	// Tracer receives all steps. If nil, steps are only hashed.
	Tracer *Tracer
	// Tap, if set, is called for each new connection. It returns observers for the dialer's outgoing and incoming data.
	Tap func(dialer, listener *Machine) (out, in Tap)
}

// Stats counts events of a run.
type Stats struct {
	Turns    uint64 // times that a process was resumed
	Blocked  int    // segments blocked by a cut link
	HalfOpen int    // connections left half-open
	Broken   int    // connections that a flaky link reset
	Lost     int    // transmissions dropped by a lossy link
	TimedOut int    // connections that timed out because the peer was powered off
}

// World is the state of one run: machines, network, virtual time and scheduled events. It needs no locks, because the
// event loop and the processes never run concurrently.
type World struct {
	cfg      Config
	ctx      context.Context
	failed   error // stops Run: a failure of the host, or of a process without hooks
	now      int64
	queue    eventQueue
	machines []*Machine
	net      *Network
	tracer   *Tracer
	current  atomic.Pointer[Process] // the process that was resumed last; Run reads it while the process runs
	stats    Stats
	closed   bool
	lost     bool // a process was abandoned while it ran
	// leak, if set, returns an offset to add to each clock reading. Tests use it to inject nondeterminism.
	leak func(machine int, reading uint64) int64
}

// NewWorld returns a world without machines. Canceling ctx stops [World.Run].
func NewWorld(ctx context.Context, cfg Config) *World {
	w := &World{cfg: cfg, ctx: ctx, tracer: cmp.Or(cfg.Tracer, &Tracer{})}
	w.net = &Network{w: w}
	return w
}

// Now returns the virtual time in nanoseconds.
func (w *World) Now() int64 { return w.now }

// Network returns the network between the machines.
func (w *World) Network() *Network { return w.net }

// Stats returns the counters of the run so far.
func (w *World) Stats() Stats { return w.stats }

// Hash returns the hash of all host calls so far. Runs with the same modules, seed and API calls have the same hash.
func (w *World) Hash() uint64 { return w.tracer.Hash() }

// Close stops all processes without calling their hooks.
func (w *World) Close() {
	if w.lost {
		return
	}
	w.closed = true
	for _, m := range w.machines {
		if p := m.proc; p != nil {
			p.killed = true
			p.coroutine.stop()
		}
	}
}

// Add adds a machine and returns it. It sets the defaults for Name, IP and Disk.
func (w *World) Add(m *Machine) *Machine {
	m.w = w
	m.Index = len(w.machines)
	number := m.Index + 1
	m.Name = cmp.Or(m.Name, fmt.Sprint("m", number))
	m.IP = cmp.Or(m.IP, fmt.Sprintf("10.0.%d.%d", number/256, number%256))
	if m.Disk == nil {
		m.Disk = disk.New()
	}
	m.clock.bootNanos = w.cfg.Seed.Between(forBootTime, uint64(m.Index), 0, 1e9, 1e13)
	m.clock.wallNanos = w.cfg.Seed.Between(forWallClock, uint64(m.Index), 0, -m.MaxClockOffsetNanos, m.MaxClockOffsetNanos)
	w.machines = append(w.machines, m)
	w.net.grow()
	return m
}

// At schedules a function at a virtual time. Functions with the same time run in the order in which they were
// scheduled.
func (w *World) At(nanos int64, do func()) { w.queue.push(nanos, do) }

// Partition cuts the given machines off from all others, in both directions and in addition to earlier cuts. Connections
// stay open, and their data arrives after [World.Heal].
func (w *World) Partition(machines ...*Machine) {
	for _, other := range w.machines {
		if slices.Contains(machines, other) {
			continue
		}
		for _, m := range machines {
			w.net.SetCut(m.Index, other.Index, true)
			w.net.SetCut(other.Index, m.Index, true)
		}
	}
}

// Heal restores all links that are cut.
func (w *World) Heal() {
	for from := range w.machines {
		for to := range w.machines {
			if w.net.Condition(from, to).Cut {
				w.net.SetCut(from, to, false)
			}
		}
	}
}

// lostAfter is the wall-clock time that a process has to yield after the run is canceled.
const lostAfter = 2 * time.Second

// Run handles events in order up to the virtual time limit, or until stop, which may be nil, returns true. It returns
// an error if the host or a process without hooks fails, or the cause of the context when that is canceled. If the
// current process then does not yield within two seconds, its goroutine is abandoned; see [Runtime.Lost].
func (w *World) Run(limit int64, stop func() bool) error {
	ended := make(chan error, 1)
	go func() {
		defer close(ended)
		ended <- w.loop(limit, stop)
	}()
	select {
	case err := <-ended:
		return err
	case <-w.ctx.Done():
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(lostAfter):
		w.lost = true
		w.cfg.Runtime.lost.Store(true)
		if p := w.current.Load(); p != nil {
			return fmt.Errorf("the process on %s does not block: %w", p.m.Name, context.Cause(w.ctx))
		}
		return context.Cause(w.ctx)
	}
}

func (w *World) loop(limit int64, stop func() bool) error {
	for stop == nil || !stop() {
		e, ok := w.queue.pop(limit)
		if !ok {
			w.now = limit
			return nil
		}
		w.now = max(w.now, e.at)
		e.do()
		if err := cmp.Or(w.failed, context.Cause(w.ctx)); err != nil {
			return err
		}
	}
	return nil
}

// turn resumes a process until it yields or exits.
func (w *World) turn(p *Process) {
	p.local = max(p.local, w.now)
	p.planned = false
	p.plan++
	w.stats.Turns++
	p.step(opTurn, uint64(w.now), 0, 0, nil)
	w.current.Store(p)
	p.coroutine.resume()
	if p.done {
		p.m.ended(p)
	}
}
