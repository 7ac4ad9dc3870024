package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/sim/engine"
)

// Fault describes an injected fault: its kind, target, start time and duration. Faults are generated before the run
// (see Schedule) and written to the decision log. Removing a fault does not change the others.
type Fault struct {
	// ID identifies the fault within its run. It also seeds the random choices made at injection time, such as which
	// sectors a power cut loses.
	ID   int    `json:"id"`
	Kind string `json:"kind"`
	At   int64  `json:"at"`            // virtual nanoseconds
	For  int64  `json:"for,omitempty"` // duration; for a kill or power cut, the member's downtime
	// Member is the fault's target. If Leader is set, the fault targets the current leader instead, and Member is the
	// fallback. A decision log records the actual target.
	Leader bool   `json:"leader,omitempty"`
	Member string `json:"member,omitempty"`
	Other  string `json:"other,omitempty"` // the other end of a link
	N      int64  `json:"n,omitempty"`     // kind-specific parameter
}

// TargetsLeader reports whether faults of this kind always target the leader, if there is one. Under a different plan,
// the leader may not be the member recorded in the log.
func (f *Fault) TargetsLeader() bool {
	k := faultKind(f.Kind)
	return k != nil && k.targetsLeader
}

// A kind describes a type of fault and how to inject it.
type kind struct {
	name        string
	description string // describes the meaning of Fault.N for this kind
	// weight is the kind's frequency relative to the other kinds in a run's mix.
	weight int64
	// shortest and longest bound Fault.For.
	shortest, longest time.Duration
	lo, hi            int64 // bounds of Fault.N
	inject            func(n *nemesis, f *Fault) (detail string, undo func())
	// destroys marks a fault that permanently disables its target.
	destroys bool
	// share is the percentage of runs whose mix includes the kind. Zero means usualShare.
	share int64
	// targetsLeader marks a fault that always targets the leader. Other faults do so 60% of the time.
	targetsLeader bool
	// stopsProcesses marks a fault that stops processes and can therefore cause elections.
	stopsProcesses bool
	// armed marks a fault that waits for a trigger event. It is counted only if the event occurs.
	armed bool
	// exclusive marks a fault that overrides a member or link setting for its duration. If two such faults overlap, the
	// later one wins, and healing the earlier one has no effect.
	exclusive scope
	// changesMembers marks a fault that requires operators and usually a spare machine. fixedMembers marks a fault that
	// requires a run without membership changes.
	changesMembers, fixedMembers bool
	// needsRestores marks a fault that requires clients to restore snapshots or tables.
	needsRestores bool
	// needsBackups marks a fault that requires clients to back up tables.
	needsBackups bool
	// needsUsers marks a fault that requires the "access" workload.
	needsUsers bool
	// formation is nonzero for a fault that requires a run with a formation (see Formation).
	formation formationUse
}

// scope specifies what an exclusive fault's setting applies to.
type scope int

const (
	notExclusive scope = iota
	perMember
	perLink
)

// kinds lists all kinds of faults. The order affects what each seed generates, so only append to it.
var kinds = []kind{
	{name: "isolate", weight: 4, shortest: time.Second, longest: 3500 * time.Millisecond, inject: (*nemesis).isolate},
	{
		name:        "one-way",
		description: "0: incoming traffic is dropped, 1: outgoing traffic is dropped",
		weight:      3,
		shortest:    time.Second,
		longest:     3500 * time.Millisecond,
		hi:          2,
		inject:      (*nemesis).oneWay,
	},
	{
		name:        "split",
		description: "bit mask that assigns each member to a side",
		weight:      3,
		shortest:    time.Second,
		longest:     3500 * time.Millisecond,
		lo:          1,
		hi:          1 << 16,
		inject:      (*nemesis).split,
	},
	{
		name:        "ring",
		description: "starting position of the ring",
		weight:      2,
		shortest:    time.Second,
		longest:     4 * time.Second,
		hi:          MaxNodes,
		inject:      (*nemesis).ring,
	},
	{name: "bridge", weight: 2, shortest: time.Second, longest: 4 * time.Second, inject: (*nemesis).bridge},
	{name: "clog", weight: 3, shortest: 200 * time.Millisecond, longest: 3 * time.Second, inject: (*nemesis).clog},
	{
		name:        "slow-link",
		description: "added latency, in microseconds",
		weight:      2,
		shortest:    time.Second,
		longest:     8 * time.Second,
		lo:          5_000,
		hi:          150_000,
		inject:      (*nemesis).slowLink,
		exclusive:   perLink,
	},
	{
		name:        "flaky",
		description: "resets per 1,000 segments",
		weight:      2,
		shortest:    time.Second,
		longest:     6 * time.Second,
		lo:          1,
		hi:          30,
		inject:      (*nemesis).flaky,
		exclusive:   perLink,
	},
	{
		name:        "lossy",
		description: "lost segments per 1,000",
		weight:      2,
		shortest:    time.Second,
		longest:     6 * time.Second,
		lo:          10,
		hi:          200,
		inject:      (*nemesis).lossy,
		exclusive:   perLink,
	},
	{name: "reset", description: "1: only one end is notified", weight: 2, hi: 2, inject: (*nemesis).reset},
	{
		name:           "kill",
		description:    "host calls until the crash",
		weight:         5,
		shortest:       100 * time.Millisecond,
		longest:        2500 * time.Millisecond,
		hi:             300,
		inject:         (*nemesis).kill,
		stopsProcesses: true,
	},
	{
		name:           "power-cut",
		description:    "host calls until the power failure",
		weight:         5,
		shortest:       100 * time.Millisecond,
		longest:        2500 * time.Millisecond,
		hi:             300,
		inject:         (*nemesis).powerCut,
		stopsProcesses: true,
	},
	{
		name:           "blackout",
		description:    "host calls until the power failure",
		weight:         2,
		shortest:       100 * time.Millisecond,
		longest:        2 * time.Second,
		hi:             300,
		inject:         (*nemesis).blackout,
		stopsProcesses: true,
	},
	{name: "pause", weight: 3, shortest: 100 * time.Millisecond, longest: 3 * time.Second, inject: (*nemesis).pause},
	{
		name:        "slow-process",
		description: "delay of each turn, in microseconds",
		weight:      2,
		shortest:    time.Second,
		longest:     5 * time.Second,
		lo:          200,
		hi:          20_000,
		inject:      (*nemesis).slowProcess,
		exclusive:   perMember,
	},
	{
		name:        "slow-disk",
		description: "fsync slowdown factor",
		weight:      2,
		shortest:    time.Second,
		longest:     6 * time.Second,
		lo:          5,
		hi:          100,
		inject:      (*nemesis).slowDisk,
		exclusive:   perMember,
	},
	{name: "hung-disk", weight: 3, shortest: 500 * time.Millisecond, longest: 12 * time.Second, inject: (*nemesis).hungDisk},
	{
		name:           "disk-error",
		description:    "disk operations until the failure",
		weight:         2,
		shortest:       100 * time.Millisecond,
		longest:        2 * time.Second,
		hi:             60,
		inject:         diskError,
		stopsProcesses: true,
		armed:          true,
		exclusive:      perMember,
	},
	{
		name:           "full-disk",
		description:    "free bytes",
		weight:         1,
		shortest:       500 * time.Millisecond,
		longest:        4 * time.Second,
		hi:             20_000,
		inject:         fullDisk,
		stopsProcesses: true,
		exclusive:      perMember,
	},
	{
		name:        "clock-rate",
		description: "parts per 1_000_000",
		weight:      2,
		shortest:    time.Second,
		longest:     10 * time.Second,
		lo:          -engine.MaxDriftPPM,
		hi:          engine.MaxDriftPPM + 1,
		inject:      clockRate,
		exclusive:   perMember,
	},
	{name: "clock-stall", weight: 2, shortest: 50 * time.Millisecond, longest: 2 * time.Second, inject: clockStall},
	{
		name:        "clock-step",
		description: "size of the wall clock jump, in nanoseconds",
		weight:      6,
		lo:          -3_600_000_000_000,
		hi:          3_600_000_000_000,
		inject:      clockStep,
	},
	{
		name:           "aimed-kill",
		description:    "low byte: the file that triggers the fault; remaining bits: host calls after the trigger",
		weight:         6,
		shortest:       100 * time.Millisecond,
		longest:        2 * time.Second,
		hi:             48 << 8,
		inject:         (*nemesis).triggeredKill,
		stopsProcesses: true,
		armed:          true,
		share:          oftenShare,
	},
	{
		name:           "aimed-cut",
		description:    "same as aimed-kill",
		weight:         12,
		shortest:       100 * time.Millisecond,
		longest:        2 * time.Second,
		hi:             48 << 8,
		inject:         (*nemesis).triggeredPowerCut,
		stopsProcesses: true,
		armed:          true,
		share:          oftenShare,
	},
	{name: "hiccup", weight: 4, shortest: 500 * time.Millisecond, longest: 1400 * time.Millisecond, inject: (*nemesis).pause},
	{
		name:        "blink",
		description: "1: the leader, just as it commits a write",
		weight:      4,
		shortest:    400 * time.Millisecond,
		longest:     1600 * time.Millisecond,
		hi:          2,
		inject:      (*nemesis).isolateBriefly,
	},
	{
		name:          "stale-leader",
		description:   "which traffic gets through partway, and which clients can reach the leader",
		weight:        10,
		shortest:      1600 * time.Millisecond,
		longest:       3600 * time.Millisecond,
		hi:            12,
		inject:        (*nemesis).staleLeader,
		share:         oftenShare,
		targetsLeader: true,
	},
	{
		name:         "rot",
		description:  "the bit to flip; odd values target the last entries while a majority depends on them",
		weight:       1,
		shortest:     100 * time.Millisecond,
		longest:      time.Second,
		hi:           1 << 32,
		inject:       (*nemesis).rot,
		share:        rotShare,
		destroys:     true,
		armed:        true,
		fixedMembers: true,
	},
	{
		name:         "wipe",
		description:  "what is lost, and with which flags the member restarts",
		weight:       1,
		shortest:     100 * time.Millisecond,
		longest:      time.Second,
		hi:           8,
		inject:       (*nemesis).wipe,
		destroys:     true,
		fixedMembers: true,
	},
	{
		name:           "vote-kill",
		description:    "twice the host calls between the second record of a vote and the voter's crash; odd values cut the power",
		weight:         4,
		shortest:       800 * time.Millisecond,
		longest:        1800 * time.Millisecond,
		hi:             24,
		inject:         (*nemesis).voteKill,
		stopsProcesses: true,
		armed:          true,
		share:          oftenShare,
		targetsLeader:  true,
	},
	{
		name:          "short-leaderships",
		description:   "maximum time until a new leader is isolated, in microseconds",
		weight:        12,
		shortest:      5 * time.Second,
		longest:       10 * time.Second,
		lo:            2_000,
		hi:            120_000,
		inject:        shortLeaderships,
		targetsLeader: true,
		share:         oftenShare,
	},
	{
		name:           "slow-start",
		description:    "delay of each turn after the restart, in microseconds",
		weight:         8,
		shortest:       800 * time.Millisecond,
		longest:        2500 * time.Millisecond,
		lo:             2_000,
		hi:             60_000,
		inject:         (*nemesis).slowStart,
		exclusive:      perMember,
		stopsProcesses: true,
	},
	{
		name:           "absence",
		description:    "host calls until the crash",
		weight:         1,
		shortest:       2700 * time.Millisecond,
		longest:        7 * time.Second,
		hi:             300,
		inject:         (*nemesis).longDowntime,
		stopsProcesses: true,
	},
	{
		name:           "foreign",
		description:    "maximum time until the member returns, in milliseconds; odd: the other members are then separated",
		weight:         10,
		shortest:       2500 * time.Millisecond,
		longest:        3500 * time.Millisecond,
		lo:             100,
		hi:             2000,
		inject:         (*nemesis).foreign,
		stopsProcesses: true,
		armed:          true,
		fixedMembers:   true,
	},
	{
		name:           "clone",
		description:    "1: always the leader",
		weight:         5,
		shortest:       1500 * time.Millisecond,
		longest:        3 * time.Second,
		hi:             2,
		inject:         (*nemesis).clone,
		stopsProcesses: true,
		fixedMembers:   true,
	},
	{
		name:           "stop",
		weight:         6,
		shortest:       10 * time.Millisecond,
		longest:        3 * time.Second,
		inject:         gracefulStop,
		stopsProcesses: true,
		share:          oftenShare,
	},
	{
		name:           "add-member",
		description:    "the failure to inject during the change",
		weight:         40,
		shortest:       time.Second,
		longest:        3 * time.Second,
		hi:             changeFailures,
		inject:         (*nemesis).addMember,
		share:          changeShare,
		changesMembers: true,
	},
	{
		name:           "remove-member",
		description:    "the failure to inject during the change",
		weight:         30,
		shortest:       time.Second,
		longest:        3 * time.Second,
		hi:             changeFailures,
		inject:         (*nemesis).removeMember,
		share:          changeShare,
		changesMembers: true,
	},
	{
		name:           "replace-member",
		description:    "the failure to inject during the change",
		weight:         40,
		shortest:       time.Second,
		longest:        3 * time.Second,
		hi:             changeFailures,
		inject:         (*nemesis).replaceMember,
		share:          changeShare,
		changesMembers: true,
	},
	{
		name:           "replace-disk",
		description:    "the failure to inject during the change",
		weight:         30,
		shortest:       time.Second,
		longest:        3 * time.Second,
		hi:             changeFailures,
		inject:         (*nemesis).replaceDisk,
		share:          changeShare,
		changesMembers: true,
	},
	{
		name:           "unsafe-removal",
		weight:         20,
		shortest:       time.Second,
		longest:        3 * time.Second,
		inject:         (*nemesis).unsafeRemoval,
		share:          changeShare,
		changesMembers: true,
	},
	{
		name:           "two-changes",
		description:    "which two changes to make",
		weight:         30,
		shortest:       time.Second,
		longest:        3 * time.Second,
		hi:             pairsOfChanges,
		inject:         (*nemesis).twoChanges,
		share:          changeShare,
		changesMembers: true,
	},
	{
		name:           "stray-member",
		description:    "the failure to inject during the change",
		weight:         20,
		shortest:       time.Second,
		longest:        3 * time.Second,
		hi:             changeFailures,
		inject:         (*nemesis).strayMember,
		share:          changeShare,
		changesMembers: true,
	},
	{
		name:           "restore-kill",
		description:    "even: twice the host calls between the request and the leader's crash; odd: the leader crashes after applying a restore",
		weight:         40,
		shortest:       8 * time.Second,
		longest:        20 * time.Second,
		hi:             2000,
		inject:         restoreKill,
		stopsProcesses: true,
		armed:          true,
		targetsLeader:  true,
		share:          changeShare,
		needsRestores:  true,
	},
	{
		name:           "backup-failure",
		description:    "which failure affects the member, and when",
		weight:         40,
		shortest:       200 * time.Millisecond,
		longest:        2 * time.Second,
		hi:             backupFailureModes * 60,
		inject:         backupFailure,
		stopsProcesses: true,
		armed:          true,
		share:          changeShare,
		needsBackups:   true,
	},
	{name: "hung-leader", weight: 1, shortest: 5 * time.Second, longest: 7 * time.Second, inject: (*nemesis).hungLeader},
	{
		name:           "write-error",
		description:    "even: twice the syncs until one fails; odd: twice the writes until one runs out of space; from 8: only those of the log",
		weight:         14,
		shortest:       500 * time.Millisecond,
		longest:        2 * time.Second,
		hi:             2 * logOnly,
		inject:         writeError,
		stopsProcesses: true,
		armed:          true,
		share:          oftenShare,
		exclusive:      perMember,
	},
	{
		name:           "revoke-kill",
		description:    "host calls between the revocation and the crash",
		weight:         40,
		shortest:       5 * time.Second,
		longest:        10 * time.Second,
		lo:             2,
		hi:             60,
		inject:         revokeKill,
		stopsProcesses: true,
		armed:          true,
		share:          changeShare,
		needsUsers:     true,
	},
	{
		name:        "recover",
		description: "n%10 selects the procedure and what interrupts it; n/10: disk operations until then",
		weight:      8,
		hi:          10 * maxDrillOps,
		inject:      recoverCopy,
	},
	{name: "transfer-leader", weight: 10, inject: transferLeader, targetsLeader: true},
	{
		name:        "creator-kill",
		description: "host calls until the crash",
		shortest:    2 * time.Second,
		longest:     10 * time.Second,
		hi:          600,
		inject:      creatorKill,
		armed:       true,
		formation:   atStart,
	},
	{name: "dns-outage", shortest: 500 * time.Millisecond, longest: 4 * time.Second, inject: dnsOutage, formation: anyTime},
	{
		name:        "leave",
		description: "odd: leave by request instead of SIGINT; n/2 selects the nodes",
		shortest:    100 * time.Millisecond,
		longest:     2 * time.Second,
		hi:          2 * leaveMethods,
		inject:      asProcedure("nodes leave and rejoin", (*formation).leave),
		armed:       true,
		formation:   procedure,
	},
	{
		name:        "force-leave",
		description: "the server returns with 0: its disk, 1: an empty disk, 2: a wrong address at first, 3: an address that soon changes",
		shortest:    time.Second,
		longest:     2 * time.Second,
		hi:          4,
		inject:      asProcedure("a server is forcibly removed and rejoins", (*formation).forceLeave),
		armed:       true,
		formation:   procedure,
	},
	{
		name: "rolling-replace",
		inject: asProcedure("servers get empty disks one at a time, each after the previous server is ready",
			(*formation).replaceAll),
		armed:     true,
		formation: procedure,
	},
	{
		name:      "update-member",
		shortest:  100 * time.Millisecond,
		longest:   2 * time.Second,
		inject:    asProcedure("a server is lost, and another is given a new peer URL", (*formation).updateMember),
		armed:     true,
		formation: procedure,
	},
	{
		name:        "new-addresses",
		description: "0: one server, otherwise all nodes",
		shortest:    100 * time.Millisecond,
		longest:     2 * time.Second,
		hi:          3,
		inject:      asProcedure("nodes restart with new addresses", (*formation).newAddresses),
		armed:       true,
		formation:   procedure,
	},
	{
		name:      "usurp",
		inject:    asProcedure("another cluster starts at the address of a member", (*formation).takeOverAddress),
		armed:     true,
		formation: procedure,
	},
	{
		name:        "neighbor",
		description: "seconds until the other cluster starts",
		hi:          8,
		inject:      asProcedure("another cluster starts at the address of a removed server", (*formation).reuseMachine),
		armed:       true,
		formation:   procedure,
	},
	{
		name: "strand",
		inject: asProcedure("a server is permanently cut off from the other servers, but not from the client agents",
			(*formation).isolateFromServers),
		armed:     true,
		formation: procedure,
	},
	{
		name:        "slow-cluster",
		description: "0: the servers pause, otherwise they are killed",
		shortest:    2 * time.Second,
		longest:     6 * time.Second,
		hi:          4,
		inject:      slowCluster,
		armed:       true,
		formation:   atStart,
	},
	{
		name:        "hung-followers",
		description: "0: one follower, otherwise all",
		weight:      3,
		shortest:    700 * time.Millisecond,
		longest:     2200 * time.Millisecond,
		hi:          2,
		inject:      hungFollowers,
	},
	{
		name:           "start-error",
		description:    "disk operations until the failure",
		weight:         3,
		shortest:       500 * time.Millisecond,
		longest:        time.Second,
		hi:             100,
		inject:         startError,
		stopsProcesses: true,
		armed:          true,
	},
	{
		name:          "restore-cut",
		weight:        10,
		shortest:      8 * time.Second,
		longest:       20 * time.Second,
		inject:        restoreCut,
		armed:         true,
		needsRestores: true,
	},
	{
		name:        "commit-reset",
		description: "committed entries between two resets",
		weight:      2,
		shortest:    time.Second,
		longest:     3 * time.Second,
		lo:          3,
		hi:          12,
		inject:      (*nemesis).commitReset,
	},
	{
		name:           "slow-replay",
		description:    "delay of each turn during the replay, in microseconds",
		weight:         4,
		shortest:       800 * time.Millisecond,
		longest:        1600 * time.Millisecond,
		lo:             2_000,
		hi:             30_000,
		inject:         (*nemesis).slowReplay,
		stopsProcesses: true,
	},
}

// FaultKinds returns the names of all kinds of faults.
func FaultKinds() []string {
	out := make([]string, 0, len(kinds))
	for i := range kinds {
		out = append(out, kinds[i].name)
	}
	return out
}

func faultKind(name string) *kind {
	if i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name }); i >= 0 {
		return &kinds[i]
	}
	return nil
}

// Timing of the fault schedule, in virtual nanoseconds.
const (
	// firstFault leaves time for the members to elect a leader and publish their URLs.
	firstFault = 2_500_000_000
	// destroyFrom leaves time for the members to store data before a disk is destroyed.
	destroyFrom = 4_000_000_000
	// lastFault is the interval before the quiet period during which no new fault starts.
	lastFault = 500_000_000
	// destroyLast is how long before the quiet period a postponed disk destruction is forced.
	destroyLast = 1_500_000_000
)

// Schedule generates the faults of a run using swarm testing. Each seed selects a random mix of kinds, weights and
// pace, so some runs concentrate on a few kinds while others cover many.
func Schedule(o Options, p *Plan) []Fault {
	theme := o.applyTheme()
	if p.Forms() {
		return scheduleFormation(&o, p, &theme)
	}
	d := draws(o.Seed)
	mix := drawMix(d, o.Faults, p)
	if len(mix) == 0 {
		return nil
	}
	out := drawDestructions(d, mix, p)
	total := int64(0)
	last := p.QuietAtNanos - lastFault
	if o.Faults == nil || theme.closing != "" ||
		p.Theme != "" && !theme.serial && theme.delay == 0 && d.at(forFaults, closingID, 11)%3 == 0 {
		closing := drawClosing(d, p, theme.closing)
		if theme.closing != "" {
			theme.vary(d, &closing)
		}
		out = withClosing(out, closing, p)
		last = min(last, out[len(out)-1].At) // the closing fault must not overlap any other
		if theme.closing != "" && faultKind(theme.closing).targetsLeader {
			last -= healedBefore
		}
	}
	mix = slices.DeleteFunc(mix, func(m mixed) bool { return m.destroys })
	for _, m := range mix {
		total += m.weight
	}
	opening := strings.Fields(theme.opening)
	if p.Spares > 0 && o.Faults == nil && d.at(forFaults, 1, 7)%4 == 0 {
		opening = []string{"unsafe-removal"}
	}
	for at, n := firstFault+int64(theme.delay), uint64(1); total > 0; n++ {
		pace := cmp.Or(int64(o.Pace), drawPace(d, n, p))
		at += d.between(forFaults, n, 0, pace/4, pace*7/4)
		if at >= last {
			break
		}
		k := mix[0].kind
		which := d.between(forFaults, n, 1, 0, total)
		for _, m := range mix {
			if which < m.weight {
				k = m.kind
				break
			}
			which -= m.weight
		}
		if n <= uint64(len(opening)) {
			k = faultKind(opening[n-1])
		}
		f := drawFault(d, k, n, at, p)
		theme.vary(d, &f)
		if theme.closing != "" { // the closing fault needs a healthy cluster
			f.For = min(f.For, last-at)
		}
		if theme.serial {
			at += f.For
		}
		out = append(out, f)
	}
	slices.SortStableFunc(out, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return out
}

// drawPace returns the mean interval before the n-th fault. Of every 70 faults, the last 20 (30 with spare machines)
// use the slowest pace, because a cluster that never recovers produces few responses to check.
func drawPace(d draws, n uint64, p *Plan) int64 {
	const fastest, slowestThemed, slowest = 450_000_000, 1_100_000_000, 2_100_000_000
	switch {
	case n%70 >= 50, p.Spares > 0 && n%70 >= 40:
		return slowest
	case p.Theme != "" && p.Spares > 0: // membership changes are cheap, and are skipped while the operators are busy
		return d.between(forFaults, 0, 0, fastest, slowestThemed) / 2
	case p.Theme != "":
		return d.between(forFaults, 0, 0, fastest, slowestThemed)
	}
	return d.between(forFaults, 0, 0, fastest, slowest)
}

// withClosing appends the closing fault to destructions. The closing fault needs a cluster that can lose another
// member, so a disk destruction that would leave a bare quorum is moved after it. If the clients stop with the closing
// fault, that destruction is dropped instead.
func withClosing(destructions []Fault, closing Fault, p *Plan) []Fault {
	if n := len(destructions); n > 0 && n == (p.Nodes-1)/2 {
		last := int64(destroyLast)
		if destructions[n-1].corruptsTail() {
			last = tailAccumulateTime + tailIsolationTime + 2*destroyRetry
		}
		if p.silent() {
			destructions = destructions[:n-1]
		} else if closing.At-last >= firstFault {
			closing.At -= last
			destructions[n-1].At = closing.At + closing.For + destroyRetry/2
			destructions[n-1].For = min(destructions[n-1].For, destroyLast/2)
		}
	}
	return append(destructions, closing)
}

// drawClosing generates the closing fault, which is the last fault of a run. It tests that a member catches up when it
// returns. If kind is empty, the fault usually deposes the leader; "absence" and "hung-leader" are each chosen in up to
// one in eight runs.
func drawClosing(d draws, p *Plan, kind string) Fault {
	pick := func(which uint64, of int64) int64 { return d.between(forFaults, closingID, which, 0, of) }
	if which := pick(9, 8); kind == "" && (which == 0 || which == 1 && !p.silent()) {
		kind = []string{"absence", "hung-leader"}[which]
	}
	if kind != "" && kind != "stale-leader" {
		k := faultKind(kind)
		f := drawFault(d, k, closingID, 0, p)
		f.For = min(d.between(forFaults, closingID, 10, int64(k.shortest), int64(k.longest)), p.QuietAtNanos-firstFault)
		f.At = p.QuietAtNanos - f.For
		return f
	}
	name := "stale-leader"
	form := int64(lateClients)
	switch silent := p.silent(); {
	case kind != "":
		form = aloneReached
	case silent && pick(1, 10) == 0:
		name = "isolate"
	case silent && pick(7, 10) == 0:
		form = pick(8, lateClients)
	case silent:
		form = aloneReached // only the stale leader's log grows
	case pick(1, 2) == 0:
		form = metFresh
	}
	f := drawFault(d, faultKind(name), closingID, 0, p)
	f.Leader = true
	if name == "stale-leader" {
		f.N = form
	}
	f.For = min(d.between(forFaults, closingID, 3, closingShortest, closingLongest), p.QuietAtNanos-firstFault)
	f.At = p.QuietAtNanos - f.For
	return f
}

// The ID and duration bounds of the closing fault. It lasts long enough for an election and a few writes.
const (
	closingID       = 2_000_000
	closingShortest = 2_200_000_000
	closingLongest  = 3_600_000_000
)

// drawFault generates the n-th fault with the given kind and start time.
func drawFault(d draws, k *kind, n uint64, at int64, p *Plan) Fault {
	f := Fault{ID: int(n), Kind: k.name, At: at, N: d.between(forFaults, n, 2, k.lo, k.hi)}
	f.For = min(d.between(forFaults, n, 3, int64(k.shortest), int64(k.longest)), p.QuietAtNanos-at)
	f.Leader = d.at(forFaults, n, 4)%5 < 3 || k.targetsLeader
	first := d.between(forFaults, n, 5, 0, int64(p.machines()))
	f.Member = memberName(int(first))
	f.Other = memberName(int((first + d.between(forFaults, n, 6, 1, int64(p.machines()))) % int64(p.machines())))
	return f
}

// drawDestructions generates one fault for each destructive kind in the mix, as long as a quorum of disks stays intact.
// The faults start early enough to affect the run.
func drawDestructions(d draws, mix []mixed, p *Plan) []Fault {
	var out []Fault
	for i, m := range mix {
		if !m.destroys || len(out) >= (p.Nodes-1)/2 {
			continue
		}
		n := destructionID + uint64(i)
		out = append(out, drawFault(d, m.kind, n,
			d.between(forFaults, n, 0, destroyFrom, max(p.QuietAtNanos-3_000_000_000, destroyFrom+1)), p))
	}
	return out
}

// destructionID is the first ID for destructive faults. It exceeds the IDs of regular faults.
const destructionID = 1_000_000

// Values of kind.share. Kinds that rarely have an effect, such as bit rot, are included in more runs.
const (
	usualShare = 45
	oftenShare = 65
	rotShare   = 65
	// changeShare applies only to runs that meet the kind's requirements, such as spare machines.
	changeShare = 80
)

type mixed struct {
	*kind
	weight int64
}

// drawMix chooses the kinds of faults for a run. To ensure elections, at least one kind stops processes or cuts links.
func drawMix(d draws, names []string, p *Plan) []mixed {
	var out []mixed
	if names != nil {
		for _, name := range names {
			out = append(out, mixed{kind: faultKind(name), weight: 1})
		}
		return out
	}
	elects := false
	for i := range kinds {
		k := &kinds[i]
		if spares := p.Spares > 0; spares && k.fixedMembers || !spares && k.changesMembers ||
			k.needsRestores && !p.Restores && !p.Backups || k.needsBackups && !p.Backups ||
			k.needsUsers && !p.hasUsers() || !k.fits(false) {
			continue
		}
		which := drawFaultMix + 2*uint64(i)
		if d.between(forOptions, which, 0, 0, 100) < cmp.Or(k.share, usualShare) {
			out = append(out, mixed{kind: k, weight: k.weight * d.between(forOptions, which+1, 0, 1, 4)})
			elects = elects || k.stopsProcesses || k.name == "isolate"
		}
	}
	if !elects {
		out = append(out, mixed{kind: faultKind("kill"), weight: 6}, mixed{kind: faultKind("isolate"), weight: 6})
	}
	return out
}

// String formats the fault's ID and duration for the timeline.
func (f *Fault) String() string {
	text := fmt.Sprintf("#%d", f.ID)
	if f.For > 0 {
		text += fmt.Sprintf(" for %v", time.Duration(f.For).Round(time.Microsecond))
	}
	return text
}
