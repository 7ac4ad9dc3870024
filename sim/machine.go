package sim

import (
	"bytes"
	"fmt"
	"maps"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/sim/build"
	"holdfast/sim/disk"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/limits"
	"holdfast/sim/mutant/site"
	"holdfast/sim/plan"

	"github.com/tetratelabs/wazero/experimental/sys"
)

// A machine is a simulated host that runs a member, the clients or an operator.
type machine struct {
	engine.Machine
	w    *world
	proc *process // nil if no process is running
	// mayExit is set for clients and operators, which are expected to exit with status 0.
	mayExit bool
	// replaysLog is set for a drill that applies the members' entries, whose results depend on the limits of the kernel.
	replaysLog bool
	// foreignProcess is set while the machine runs a process from another cluster. See runForeign.
	foreignProcess *foreignProcess
	configurations ownConfigurations
	membership     membership
	node           *nodeSetup // nil in a run without a formation
	wrong          wrongFlags
	users          usersCopy
	renamed        bool // the member has had another name
	// earlierIncarnations is the number of incarnations that ran the earlier version.
	earlierIncarnations int
	// earlierOver, if set, ends the outage that is recorded while the earlier version runs.
	earlierOver   func()
	basePPM       int64 // clock drift in the absence of faults
	slowSyncNanos int64 // added to every fsync by the run's slowdown
	cond          faultState
	// corruptionDraws counts the segments that the machine has sent while they could be corrupted.
	corruptionDraws uint64

	clockReadings []jepsen.ClockReading
	steppedNanos  int64 // the total distance of the steps of the wall clock, in either direction
}

// process is a simulated process and its reported state. It implements engine.Hooks.
type process struct {
	*engine.Process
	m              *machine
	started        int64 // when the process started
	earlier        bool  // runs the earlier version
	hasUsersFile   bool
	tookRole       bool               // has reported a role; set only in mixed-version runs
	applied        bool               // has applied an entry
	firstAppliedAt int64              // when it first did
	reads          map[string]arrival // the linearizable reads that have not been served; never iterated
	unsynced       uint64             // index of the first entry that the process has not synced, or 0 before it stores any
	syncedAt       int64              // when the last sync of the log ended
	lastSyncNanos  int64              // how long that sync took
	slowSyncsNanos int64              // the total duration of its slow syncs; see slowSync
	sampledUntil   int64              // when its last sample of the disk ended, or math.MaxInt64 during one
	term           uint64             // last reported Raft term
	last           logEntry           // last applied entry
	fileReads      uint64             // number of reads that could have been misread
	logFailure     string             // describes the failed log write or sync, if any
	// onNote, if set, receives the notes of the process, which the checkers then do not see.
	onNote func(kind note.Kind, data []byte)

	// The remaining fields hold the evidence for the checks of syncs, reads and membership changes.

	// checked is set once the process has started Raft in the cluster under test, unless it runs the earlier version.
	checked     bool
	memberID    string                // from the last handshake of a link
	calls       map[callKey]*peerCall // the requests that await a response; never iterated
	durable     durability
	voteTerm    uint64        // the term of the last reported vote
	led         []*leadership // oldest first
	readIndices []receivedIndex
	changes     changeEvidence
}

// start starts a new process on the machine.
func (m *machine) start() {
	p := &process{m: m, started: m.w.Now(), earlier: m.earlier(), hasUsersFile: m.getsUsersFile()}
	if p.hasUsersFile {
		m.w.rollout.install(m)
	}
	m.Module, m.Env = 0, m.environment()
	if p.earlier {
		m.Module = 1
	}
	m.proc, p.Process = p, m.Start(p)
	p.mixedStart()
}

// environment returns the environment variables that configure package build's instrumentation for the next process.
func (m *machine) environment() (env []string) {
	p := &m.w.plan
	d := m.w.draws
	who := life(m.Index, m.Incarnation+1)
	set := func(applies bool, key, value string) {
		if applies && value != "" {
			env = append(env, key+"="+value)
		}
	}
	member := !m.mayExit
	set(member && p.Priorities != plan.Priorities{}, build.PrioritiesEnv, p.Priorities.Variable())
	set(member && !p.NoDelays, build.DelayEnv, d.delays(who))
	set(member && !p.NoDelays && p.Preempts, build.InterruptsEnv, d.interrupts(who, p.PreemptsOften))
	set(member, limits.Variable, limits.Encode(p.Limits))
	set(m.replaysLog, limits.Variable, limits.Encode(p.KernelLimits()))
	set(member && p.WorkTakesTime, build.WorkEnv, d.cpuCosts(who))
	overrides := note.Overrides{}
	if member && p.MinCapacityBytes > 0 {
		overrides["Capacity"] = kernel.Capacity{
			Memory: d.between(forCapacity, who, 0, p.MinCapacityBytes, 2*p.Knobs.QuotaBytes),
			Disk:   d.between(forCapacity, who, 1, p.MinCapacityBytes, 8*p.Knobs.QuotaBytes),
		}
	}
	m.addAuthSettings(overrides)
	if m.node != nil { // the simulated peers have no TLS, so a server does not join with its initial password
		overrides["JoinCredential"] = node.Credential{Authorization: jepsen.Authorization(jepsen.Root)}
	}
	if m.hasWrongFlags() {
		maps.Copy(overrides, m.wrong.settings)
	}
	set(len(overrides) > 0, note.OverridesEnv, overrides.String())
	return env
}

// powerCut cuts the machine's power and logs the resulting data loss.
func (m *machine) powerCut(chance disk.Chance) {
	m.cond.poweredOff = true
	m.w.counts.PowerCuts++
	loss := m.PowerCut(chance)
	if loss.Sectors+loss.Zeroed+loss.Names > 0 {
		m.w.counts.LossyPowerCuts++
	}
	text := fmt.Sprintf("%s: %d sectors lost, %d zeroed, %d directory changes lost",
		loss.Mode, loss.Sectors, loss.Zeroed, loss.Names)
	if loss.Torn {
		text += ", one torn write"
		m.w.reached(probeTornWrite)
	}
	m.w.log(m.Name, "power-off", text)
}

func (p *process) Exited(e engine.Exit) {
	m, what := p.m, "exit"
	m.proc = nil
	if m.w.leader == m {
		m.w.leader = nil
	}
	if e.Killed {
		m.w.counts.Kills++
		what = "killed"
	}
	m.w.log(m.Name, what, e.Text)
	m.w.onEnd(m, e)
}

func (p *process) Printed(line []byte) {
	if w := p.m.w.logs; w != nil {
		fmt.Fprintf(w, "%12.6f  %-4s %s\n", float64(p.Now())/1e9, p.m.Name, line)
	}
	if p.m.node != nil {
		p.m.w.formation.printed(p.m, line)
	}
	if bytes.Contains(line, recoveredPanic) { // the member recovered and responded with status 500
		p.m.w.violate(anomaly.Panic, p.m, "%s logged: %s", p.m.Name, line)
	}
}

func (p *process) Note(kind int32, data []byte) { p.m.w.noted(p, note.Kind(kind), data) }

func (p *process) Mutant(name string) bool {
	w := p.m.w
	w.mutants[name] = true
	return name == site.Name(w.plan.Mutant)
}

func (p *process) Covered(block []byte) {
	if !p.m.w.covered[string(block)] {
		p.m.w.covered[string(block)] = true
	}
}

func (p *process) LookupHost(name string) (ips []string, responds bool) {
	w := p.m.w
	switch {
	case w.dnsOutages[fault.NoResponse] > 0:
		return nil, false
	case w.dnsOutages[fault.NotFound] > 0:
		return nil, true
	case w.formation != nil:
		return w.formation.lookupHost(name), true
	}
	for i := range w.plan.Machines() {
		if name == plan.MemberName(i)+plan.Domain {
			return []string{memberIP(i)}, true
		}
	}
	return nil, true
}

func (p *process) Listening(port int, open bool) {
	switch {
	case port != clientPort:
	case open:
		p.m.membership.closed = 0
		p.m.w.onTransition(p.m)
	default:
		p.m.membership.closed = p.Now()
	}
}

func (p *process) DiskFault(op disk.Op, path string) disk.Fault {
	injected := p.m.diskFault(op, path)
	if op == disk.OpRead && injected.Errno == 0 {
		injected.Misread = p.misread(path)
	}
	return injected
}

func (p *process) AfterDisk(op disk.Op, path string, errno sys.Errno) {
	if errno == disk.NoSpace && p.m.cond.full {
		p.m.allowExit("a full disk", p.Now())
	}
	p.checkLogFailure(op, path, errno)
	p.noteDiskSample(op, path, errno)
	if errno == 0 {
		p.durable.noteFile(op, path)
	}
	if errno == 0 && op == disk.OpRename {
		p.checkSnapshotSynced(path)
	}
}
