package sim

import (
	"context"
	"io"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/suite"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/guestbuild"
	"holdfast/sim/plan"
)

// world holds the state of a run: the simulated machines and everything they have reported.
type world struct {
	*engine.World
	net       *engine.Network
	draws     draws
	plan      plan.Plan
	machines  []*machine
	timeline  *timeline
	history   []byte     // JSON lines reported by the clients
	logs      io.Writer  // optional; receives the output of all processes
	recording *Recording // optional
	leader    *machine   // leader of the highest term; nil after it steps down or exits
	applied   uint64     // the highest log index that any member has applied
	installed uint64     // the highest log index at which any member has loaded a Raft snapshot
	created   bool       // the cluster version has been applied
	misread   uint64     // the value of applied when a member last read a flipped bit

	commits []jepsen.Commit // reported by members, in time order except for small skews within a turn
	roles   []jepsen.Role
	votes   []jepsen.Vote
	// Membership and access control reports.
	tables         []jepsen.Table
	memberRequests []jepsen.MemberRequest
	silences       []jepsen.Unresponsive
	access         []jepsen.Access
	states         [64]reportedState // ring buffer of recent states; see notedState
	table          jepsen.Table      // most recent member table
	onTable        func()            // called when table changes
	joined         []jepsen.Joined
	// onEvent is called at each event that can trigger a fault.
	onEvent func(event fault.Event, source *machine)
	// onTransition is called when a node starts to serve clients, or its role or state changes abruptly.
	onTransition func(*machine)
	// onConfiguration is called when the leader stores a configuration, and when a configuration is first applied.
	onConfiguration func(source *machine, c *jepsen.Configuration)

	formation *formation // nil if the cluster is static
	core      *core      // nil unless liveness mode has chosen a core
	location  *location  // nil if the members have no snapshot location
	rollout   *rollout   // nil if the members have no users file
	// dnsOutages counts the active DNS outages of each variant.
	dnsOutages map[fault.Variant]int
	// noFaultsUntil suppresses faults while a wiped member queries its peers for its identity.
	noFaultsUntil int64

	clusterTime clusterTimeChecker

	onEnd         func(*machine, engine.Exit) // called when a process exits
	crashes       []anomaly.Finding           // unexpected process exits
	violations    []anomaly.Finding           // invariant violations detected by the host
	unrecovered   []anomaly.Finding           // like violations, for liveness
	stalls        []jepsen.Stall              // periods in which a clock was stopped
	slowSyncs     []jepsen.Stall              // periods in which a leader waited for a slow sync
	outages       []jepsen.Outage             // periods in which dropped client connections are expected
	stopRequests  []stopRequested
	onIdle        func(*process)          // called repeatedly while the clients wait for an instruction
	onExpirations func(suite.Expirations) // receives the result of the instruction client.Expire
	formedAt      int64                   // when the cluster was first ready for an episode, or 0
	healedAt      int64                   // when all faults were healed, or 0
	measurements  Measurements
	readBackAt    int64 // when the read-back started, or 0
	stopped       bool  // the run was stopped by Options.UntilStep
	toys          bool  // the members are test stubs
	counts        Counts
	covered       guestbuild.Coverage
	mutants       map[string]bool // see Report.Mutants
	probeCounts
	logChecker
}

// allowsFaults reports whether a fault can begin now.
func (w *world) allowsFaults() bool {
	return w.Now() >= w.noFaultsUntil && w.Now() < w.plan.QuietAtNanos
}

// Counts holds event totals for a run.
type Counts struct {
	Turns, Steps   uint64
	Starts         int
	Kills          int
	Stops          int // graceful shutdowns
	PowerCuts      int
	LossyPowerCuts int // power cuts that lost unsynced data
	Partitions     int
	Leaders        int // elections won
	DiskErrors     int
	ExpectedExits  int            // exits explained by an injected fault
	Blocked        int            // segments delayed by a cut link
	Faults         map[string]int // injected faults, by fault.Fault.Name
}

func (c *Counts) fault(name string) {
	if c.Faults == nil {
		c.Faults = map[string]int{}
	}
	c.Faults[name]++
}

// newWorld creates a world without machines.
func newWorld(ctx context.Context, o *Options, p plan.Plan, t *engine.Tracer) *world {
	w := &world{
		draws:           draws(o.Seed),
		plan:            p,
		logs:            o.Logs,
		timeline:        &timeline{w: o.Timeline, rec: o.Recording},
		recording:       o.Recording,
		covered:         guestbuild.Coverage{},
		measurements:    Measurements{},
		mutants:         map[string]bool{},
		dnsOutages:      map[fault.Variant]int{},
		probeCounts:     probeCounts{},
		onEvent:         func(fault.Event, *machine) {},
		onConfiguration: func(*machine, *jepsen.Configuration) {},
		onTransition:    func(*machine) {},
		onTable:         func() {},
		onEnd:           func(*machine, engine.Exit) {},
	}
	w.World = engine.NewWorld(ctx, engine.Config{
		Runtime:         o.Runtime,
		Seed:            engine.Seed(o.Seed),
		Tracer:          t,
		Tap:             w.tap,
		LatencyMinNanos: p.LatencyMinNanos,
		LatencyMaxNanos: p.LatencyMaxNanos,
		TailPerMille:    int64(p.TailPerMille),
		TailMaxNanos:    p.TailMaxNanos,
		Datagrams: engine.DatagramFaults{
			LossPerMille:      p.DatagramPerMille,
			DuplicatePerMille: p.DatagramPerMille,
			ReorderPerMille:   p.DatagramPerMille,
			ReorderMaxNanos:   int64(500 * time.Millisecond),
		},
		SyncMinNanos: p.SyncMinNanos,
		SyncMaxNanos: p.SyncMaxNanos,
	})
	w.net, w.logChecker.w = w.Network(), w
	return w
}

// add registers m with the world and returns it.
func (w *world) add(m *machine) *machine {
	m.w, w.machines = w, append(w.machines, m)
	w.Add(&m.Machine)
	return m
}

// await polls holds until it returns true, and then calls then.
func (w *world) await(holds func() bool, then func()) {
	if holds() {
		then()
		return
	}
	w.after(10*time.Millisecond, func() { w.await(holds, then) })
}

func (w *world) after(d time.Duration, do func()) { w.At(w.Now()+int64(d), do) }

// tableEntry returns a member's entry in the most recent member table, or the zero value.
func (w *world) tableEntry(id string) jepsen.MemberInfo {
	return serverWithID(w.table.Servers, id)
}

// log adds a line to the timeline at the current time.
func (w *world) log(who, what, detail string) { w.timeline.line(w.Now(), who, what, detail) }

// crash records an unexpected exit and copies the process's last output to the timeline.
func (w *world) crash(m *machine, text string) {
	f := anomaly.New(anomaly.Crash, w.Now(), "%s stopped unexpectedly: %s", m.Name, text)
	f.Cite(w.lastCommit(m.Name))
	if output := m.Output(); len(output) > 0 {
		f.Cite(anomaly.Event(m.Name, w.Now(), "%s prints: %s", m.Name, exitMessage(output)))
	}
	w.crashes = append(w.crashes, *f)
	for _, line := range m.Output() {
		w.timeline.line(w.Now(), m.Name, "output", line)
	}
}

// exitMessage returns the line of a process's last output that best explains its exit.
func exitMessage(output []string) string {
	for _, line := range output {
		if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
			return line
		}
	}
	return output[len(output)-1]
}
