package sim

import (
	"context"
	"io"

	"holdfast/jepsen"
	"holdfast/sim/build"
	"holdfast/sim/engine"
)

// applyWatch is called for each log entry that no member had applied before, while a fault lasts.
type applyWatch struct {
	fault  int
	notify func()
}

// world is the state of one run: the simulated machines, and everything that they have reported.
type world struct {
	*engine.World
	net       *engine.Network
	draws     draws
	plan      Plan
	machines  []*machine
	timeline  *timeline
	history   []byte       // JSON lines, as the clients noted them
	logs      io.Writer    // what processes print; nil: nowhere
	recording *Recording   // nil: none
	leader    *machine     // the member that last reported to be the leader, until it reports something else or dies
	applied   uint64       // the highest log index that any member has applied
	applying  []applyWatch // in the order in which they were added

	commits []jepsen.Commit // what the members reported; sorted by time, except that a process can be slightly ahead in its turn
	roles   []jepsen.Role
	votes   []jepsen.Vote
	// What members reported about who is a member.
	tables         []jepsen.Table
	memberRequests []jepsen.MemberRequest
	silences       []jepsen.Silence
	access         []jepsen.Access
	states         [64]reportedState // the latest ones, see notedState
	table          jepsen.Table      // the newest of tables
	onTable        func()            // called when there is a newer one
	joined         []jepsen.Joined
	// membersStep is called at each step of a change of members, see memberStep.
	membersStep func(memberStep, *jepsen.Configuration)
	// onlyHung reports whether the hung disk of a member is the only fault, see nemesis.onlyHung.
	onlyHung func(m *machine, since int64) bool
	// onRestore is called at each step of a restore.
	onRestore func(restoreStep, *machine)

	formation *formation // nil: the cluster is static

	onEnd      func(*machine, engine.Exit) // handles the end of a process
	crashes    []string                    // processes that ended without a reason
	violations []string                    // what must never happen, as seen by the host
	stalls     []jepsen.Stall              // when clocks were stopped
	outages    []jepsen.Outage             // when clients lost connections to members without their fault
	stopsAsked []stopAsked
	stopped    bool // it was stopped at the requested step
	toys       bool // the members are toys of a test
	counts     Counts
	covered    build.Coverage
	probeCounts
	logChecker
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

// newWorld creates a world without machines.
func newWorld(ctx context.Context, o *Options, plan Plan, t *engine.Tracer) *world {
	w := &world{
		draws: draws(o.Seed), plan: plan, logs: o.Logs, timeline: &timeline{w: o.Timeline, rec: o.Recording}, recording: o.Recording, covered: build.Coverage{}, probeCounts: probeCounts{},
		onRestore: ignoreRestore, membersStep: func(memberStep, *jepsen.Configuration) {}, onTable: func() {}, onEnd: func(*machine, engine.Exit) {},
	}
	w.World = engine.NewWorld(ctx, engine.Config{
		Runtime: o.Runtime, Seed: engine.Seed(o.Seed), Tracer: t, Tap: w.tap,
		LatencyMinNanos: plan.LatencyMinNanos, LatencyMaxNanos: plan.LatencyMaxNanos, TailPerMille: int64(plan.TailPerMille), TailMaxNanos: plan.TailMaxNanos,
		SyncMinNanos: plan.SyncMinNanos, SyncMaxNanos: plan.SyncMaxNanos,
	})
	w.net, w.logChecker.w = w.Network(), w
	return w
}

// add adds a machine.
func (w *world) add(m *machine) *machine {
	m.w, w.machines = w, append(w.machines, m)
	w.Add(&m.Machine)
	return m
}

// log writes a line of the timeline.
func (w *world) log(who, what, detail string) { w.timeline.line(w.Now(), who, what, detail) }

// crash records that a process ended without a reason.
func (w *world) crash(m *machine, text string) {
	w.crashes = append(w.crashes, m.Name+": "+text)
	for _, line := range m.Output() {
		w.timeline.line(w.Now(), m.Name, "output", line)
	}
}

// hit counts a fault that takes effect.
func (w *world) hit(f *Fault) {
	w.counts.fault(f.Kind)
	w.recording.hit(f.ID, w.Now())
}
