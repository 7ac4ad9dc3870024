package sim

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/build"
)

// applyWatch is called for each log entry that no member had applied before, while a fault lasts.
type applyWatch struct {
	fault  int
	notify func()
}

// world is the state of one run: the machines, the network between them, virtual time and the
// planned events. Either the event loop or one process runs, so there are no locks.
type world struct {
	failed    error // the host could not do its part; no fault of the cluster
	ctx       context.Context
	draws     draws
	plan      Plan
	now       int64 // nanoseconds since the run began
	queue     eventQueue
	machines  []*machine
	net       *network
	trace     *trace
	timeline  *timeline
	history   []byte       // JSON lines, as the clients noted them
	logs      io.Writer    // what processes print; nil: nowhere
	current   *process     // the process that runs, or ran last; the host calls are its own
	recording *Recording   // nil: none
	leader    *machine     // the member that last reported to be the leader, until it reports something else or dies
	applied   uint64       // the highest log index that any member has applied
	applying  []applyWatch // in the order in which they were added
	// holders has the members that were about to store an entry, as bits by machine; read by key only.
	holders map[logEntry]uint64
	matches []termMatch // ordered by term

	commits []jepsen.Commit // what the members reported; sorted by time, except that a process can be slightly ahead in its turn
	roles   []jepsen.Role
	votes   []jepsen.Vote
	// What members reported about who is a member.
	reported       []jepsen.Configuration
	tables         []jepsen.Table
	access         []jepsen.Access
	configurations configurations
	table          jepsen.Table // the newest of tables
	onTable        func()       // called when there is a newer one
	joined         []jepsen.Joined
	// membersStep is called at each step of a change of members, see memberStep.
	membersStep func(memberStep, *jepsen.Configuration)
	// onlyHung reports whether the hung disk of a member is the only fault, see nemesis.onlyHung.
	onlyHung func(m *machine, since int64) bool
	// onRestore is called at each step of a restore.
	onRestore func(restoreStep, *machine)

	formation *formation // nil: the cluster is static

	engine *Engine
	owned  bool // the engine was made for this run only

	onEnd      func(*machine, end) // handles the end of a process; nil: see machine.ended
	crashes    []string            // processes that ended without a reason
	violations []string            // what must never happen, as seen by the host
	stalls     []jepsen.Stall      // when clocks were stopped
	outages    []jepsen.Outage     // when clients lost connections to members without their fault
	stopsAsked []stopAsked
	stopped    bool // it was stopped at the requested step
	toys       bool // the members are toys of a test
	counts     Counts
	covered    build.Coverage
	probes     map[string]int // how often each probe was reached

	// leak, if set, is added to the clocks of a machine. It is the planted fault of the determinism
	// test.
	leak func(machine int, reading uint64) int64
}

// Counts counts the events of a run.
type Counts struct {
	Turns, Steps   uint64
	Starts         int
	Kills          int
	Stops          int // processes that ended in order, because they were asked to
	PowerCuts      int
	LossyPowerCuts int // those that lost unsynced data
	Partitions     int
	Leaders        int // reports of members that they are the leader
	DiskErrors     int
	Refusals       int            // processes that exited for a reason that the nemesis gave them
	HeldUp         int            // segments that met a cut link
	Faults         map[string]int // faults that struck, by kind
}

func (c *Counts) fault(kind string) {
	if c.Faults == nil {
		c.Faults = map[string]int{}
	}
	c.Faults[kind]++
}

// newWorld creates a world without machines. It uses the engine of the options or makes its own.
func newWorld(ctx context.Context, o *Options, plan Plan, t *trace) (*world, error) {
	w := &world{covered: build.Coverage{}, onRestore: ignoreRestore, membersStep: func(memberStep, *jepsen.Configuration) {}, onTable: func() {}, ctx: ctx, draws: draws(o.Seed), plan: plan, trace: t, logs: o.Logs, timeline: &timeline{w: o.Timeline, rec: o.Recording}, recording: o.Recording}
	w.engine, w.owned = o.Engine, o.Engine == nil
	if w.owned {
		var err error
		if w.engine, err = NewEngine(ctx, o); err != nil {
			return nil, err
		}
	}
	w.engine.world = w
	return w, nil
}

// close ends all processes.
func (w *world) close() error {
	if w.engine.lost {
		return nil
	}
	for _, m := range w.machines {
		if p := m.proc; p != nil {
			p.killed = true
			p.coroutine.stop()
		}
	}
	w.engine.world = nil
	if !w.owned {
		return nil
	}
	return w.engine.Close(w.ctx)
}

// add adds a machine. All machines must be added before the network.
func (w *world) add(m *machine) *machine {
	m.w, m.index = w, len(w.machines)
	who := uint64(m.index)
	m.clock.bootNanos = w.draws.between(forBootTime, who, 0, 1e9, 1e13)
	if m.clock.wallNanos != 0 {
		m.clock.wallNanos = w.draws.between(forWallClock, who, 0, -m.clock.wallNanos, m.clock.wallNanos)
	}
	w.machines = append(w.machines, m)
	return m
}

// at plans something for a moment.
func (w *world) at(nanos int64, do func()) { w.queue.push(nanos, do) }

// lostAfter is the real time that a process gets to end its turn when the run is cancelled.
const lostAfter = 2 * time.Second

// run handles events in order until there is none before the limit, or stop returns true. When the
// context ends, the current turn has lostAfter to end. A wasm loop without host calls cannot be
// interrupted. Then its goroutine is lost, and the engine cannot be used again.
func (w *world) run(limit int64, stop func() bool) error {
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
		w.engine.lost = true
		return context.Cause(w.ctx)
	}
}

func (w *world) loop(limit int64, stop func() bool) error {
	for !stop() {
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

// turn resumes a process until it yields or ends.
func (w *world) turn(p *process) {
	p.local = max(p.local, w.now)
	p.planned = false
	p.plan++
	w.counts.Turns++
	p.step(opTurn, uint64(w.now), 0, 0, nil)
	w.current = p
	p.coroutine.resume()
	if p.done {
		p.m.ended(p)
	}
}

// log writes a line of the timeline.
func (w *world) log(who, what, detail string) { w.timeline.line(w.now, who, what, detail) }

// crash records that a process ended without a reason.
func (w *world) crash(m *machine, text string) {
	w.crashes = append(w.crashes, m.name+": "+text)
	for _, line := range m.output.last {
		w.timeline.line(w.now, m.name, "output", line)
	}
}

// print writes a line that a process printed.
func (w *world) print(p *process, line []byte) {
	if w.logs != nil {
		fmt.Fprintf(w.logs, "%12.6f  %-4s %s\n", float64(p.local)/1e9, p.m.name, line)
	}
}
