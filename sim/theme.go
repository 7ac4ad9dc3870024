package sim

import (
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/limits"
)

// A theme restricts a run to a few related kinds of faults and operations, which then occur often. A bug that needs two
// or three of them to coincide is found much sooner than in a run that mixes all kinds (Groce et al., "Swarm Testing",
// 2012).
type theme struct {
	name string
	// always and some are space-separated lists of fault kinds. A run uses every kind in always, and up to three from
	// some at half the rate. The kinds also determine whether it has spare machines, restores, backups and users. If
	// always is empty, the seed chooses from all kinds.
	always, some string
	// variants restricts Fault.N to the given values, for kinds that have many variants.
	variants map[string][]int64
	// serial makes each fault wait for the end of the previous one, for kinds that need a working cluster.
	serial bool
	// opening is a space-separated list of the first faults or procedures, for kinds that require a healthy cluster.
	opening string
	// closing is the kind of the last fault (see drawClosing) or procedure. If it is empty, a third of the runs without
	// a formation get a random closing fault.
	closing string
	// delay postpones the faults, for workloads that begin with a long operation. It leaves no time for a random
	// closing fault.
	delay time.Duration
	// workloads is a space-separated list. A run uses the first and one or two of the others. If it is empty, the seed
	// chooses from all workloads.
	workloads string
	// extra, if set, is a workload that every run adds.
	extra Work
	// formation lists the allowed formation modes. If it is empty, the cluster is static.
	formation string
	// silent makes the clients stop with the last fault.
	silent bool
	// tune, if set, adjusts the generated plan.
	tune func(*Plan)
}

const (
	memberChanges = "replace-disk unsafe-removal two-changes stray-member"
	leaderChanges = "isolate blink stale-leader hiccup kill stop power-cut transfer-leader"
	networkFaults = "one-way split ring bridge clog flaky slow-link lossy"
	diskFaults    = "power-cut blackout aimed-kill start-error disk-error full-disk slow-disk"

	// Every write of these workloads is visible in later reads, so a lost, repeated or stale operation is detected.
	strictWorkloads = "register cas queue"
)

// themes is indexed by the seed, so that any range of consecutive seeds covers all themes. The zero theme restricts
// nothing.
var themes = [29]theme{
	1: {
		name:    "concurrent changes",
		always:  "two-changes add-member remove-member replace-member",
		some:    leaderChanges,
		opening: "two-changes",
		variants: map[string][]int64{
			"two-changes":    {addAndRemove, addTwo},
			"remove-member":  {ofFollower},
			"add-member":     leaderLost,
			"replace-member": leaderLost,
		},
		workloads: strictWorkloads,
		closing:   "remove-member",
		tune:      slowCommits,
	},
	2: {
		name:      "restores",
		always:    "restore-kill recover",
		some:      leaderChanges + " clock-step",
		workloads: "ttl watch mixed dirs",
		tune:      boostRestores,
	},
	3: {
		name:      "access",
		always:    "revoke-kill revoke-kill",
		some:      leaderChanges + " slow-start",
		opening:   "revoke-kill revoke-kill revoke-kill",
		workloads: "register watch",
		delay:     2 * time.Second, // the administrator first waits for a token to expire
		tune: func(p *Plan) {
			boostPermissions(p)
			p.Restores = false
			p.RoundNanos = 0
			// A member's snapshot then holds the permissions from just before a revocation.
			p.Knobs.SnapshotEntries = 3
			p.Knobs.SnapshotCheck = 20 * time.Millisecond
		},
	},
	4: {
		name:      "forwarding",
		always:    "hung-followers hung-followers slow-start commit-reset stop",
		some:      networkFaults + " kill reset",
		opening:   "stop stop hung-followers",
		workloads: strictWorkloads + " watch",
		variants:  map[string][]int64{"hung-followers": {0, 0, 1}},
		tune: func(p *Plan) {
			shortenRequestTimeout(p)
			// A hung follower forwards writes only until it loses its leader, and each read blocks a client meanwhile.
			doubleClients(p)
			p.OpsPerSecond = 2 * p.OpsPerSecond
			p.RoundNanos = 0
		},
	},
	5: {
		name:      "disks",
		always:    "aimed-cut write-error rot",
		some:      diskFaults,
		opening:   "write-error",
		workloads: strictWorkloads,
		variants:  map[string][]int64{"write-error": {logOnly, logOnly + 1, logOnly + 2}},
	},
	6: {
		name:      "elections",
		always:    "short-leaderships vote-kill",
		some:      leaderChanges + " clock-step",
		workloads: "ttl register lock",
	},
	7: {
		name:      "v3 leases",
		always:    "kill transfer-leader",
		some:      leaderChanges + " revoke-kill pause clock-step clock-rate clock-stall",
		workloads: "v3-lease v3-lease v3-watch",
	},
	8: {
		name:      "agents",
		always:    "commit-reset kill hung-followers",
		some:      "stop isolate flaky reset",
		workloads: "watch queue register",
		formation: formBootstrap,
		closing:   "usurp",
		tune:      func(p *Plan) { p.Formation.PreferAgents = true },
	},
	9: {
		name:      "stale leaders",
		always:    "stale-leader",
		some:      "hiccup blink slow-process slow-link",
		closing:   "stale-leader",
		silent:    true,
		serial:    true,
		workloads: strictWorkloads,
		tune: func(p *Plan) {
			divergeLogs(p)
			runWithoutClock(p)
			// The stale leader's log grows by one entry per write. Short queues would limit that, and restores, backups
			// and changes of users would keep the clients from writing.
			p.Workloads = slices.DeleteFunc(p.Workloads, func(w Work) bool { return w.Name == jepsen.AccessWorkload })
			p.OpsPerSecond = 4 * p.OpsPerSecond
			p.Limits = nil
			p.Restores = false
			p.Backups = false
			p.TimeoutNanos = int64(100 * time.Millisecond) // most attempts go to unreachable members and time out
			doubleClients(p)
			doubleClients(p)
		},
	},
	10: {
		name:   "backups",
		always: "backup-failure restore-kill recover power-cut",
		some:   leaderChanges + " blackout",
		extra:  Work{Name: "v3-lease", Clients: 3},
	},
	11: {name: "formation", formation: strings.Join(FormationModes(), " ")},
	12: {
		name:      "restarts",
		always:    "slow-start write-error",
		some:      "kill stop vote-kill aimed-kill start-error wipe",
		closing:   "absence",
		workloads: "register watch mixed",
	},
	13: {
		name:      "membership",
		always:    "add-member replace-member remove-member",
		some:      memberChanges,
		opening:   "unsafe-removal",
		workloads: strictWorkloads,
	},
	14: {
		name:      "v3 watches",
		always:    "isolate pause",
		some:      leaderChanges + " " + networkFaults,
		workloads: "v3-watch v3-kv v3-watch",
		opening:   "isolate",
		extra:     Work{Name: "watch", Clients: 8},
		// Members install snapshots while their streams are open.
		tune: func(p *Plan) { divergeLogs(p); p.OpsPerSecond *= 2 },
	},
	15: {
		name:      "identities",
		always:    "foreign clone",
		some:      leaderChanges,
		opening:   "foreign clone",
		serial:    true,
		workloads: "ttl register mixed",
		variants:  map[string][]int64{"foreign": {101}, "clone": {1}}, // the member returns early, and the leader is copied
	},
	16: {
		name:      "access",
		always:    "revoke-kill restore-kill",
		some:      leaderChanges + " replace-member",
		workloads: "v3-watch v3-kv v3-lease",
		tune:      func(p *Plan) { boostRestores(p); boostPermissions(p) },
	},
	17: {
		name:      "growth",
		always:    "slow-cluster",
		some:      "creator-kill dns-outage slow-link slow-disk leave start-error",
		formation: formGrow,
	},
	18: {
		name:      "v3 restores",
		always:    "restore-kill power-cut",
		some:      leaderChanges + " recover replace-member",
		workloads: "v3-kv v3-watch v3-lease register",
	},
	19: {
		name:      "clocks and handovers",
		always:    "clock-step blink blink",
		some:      "clock-rate clock-stall kill stop transfer-leader",
		workloads: "ttl lock watch",
		extra:     Work{Name: "register", Clients: 8, Boost: 2},
		opening:   "clock-step stale-leader clock-step",
		serial:    true,
		variants: map[string][]int64{
			"blink": {atCommit}, "stale-leader": {lateClients}, "clock-step": {int64(time.Hour / 2), int64(time.Minute)},
		},
		tune: func(p *Plan) {
			keepInFlight(p)
			runWithoutClock(p)
			p.Knobs.ElectionTimeout = 300 * time.Millisecond
			// Between bursts the leader is idle, so that no earlier read blocks those that arrive after it is deposed.
			p.useBursts(int64(200 * time.Millisecond))
		},
	},
	20: {
		name:      "races",
		always:    "lossy",
		some:      "slow-disk slow-link slow-process transfer-leader",
		workloads: "register watch",
		extra:     Work{Name: "poll", Clients: 2, Boost: themeBoost},
		tune: func(p *Plan) {
			overlapRequests(p)
			p.PreemptsOften = true
			p.WorkTakesTime = false
			// Many fast writes overtake a preempted goroutine.
			p.Workloads[0].Boost = themeBoost
			p.TailPerMille = 10
			p.ClientWindow = 0
		},
	},
	21: {
		name: "returning leaders", always: "stale-leader", serial: true, workloads: "register cas",
		variants: map[string][]int64{"stale-leader": {metFresh, metFresh, metFresh, lateClients}},
		tune:     func(p *Plan) { overlapRequests(p); keepWaiting(p); runWithoutClock(p) },
	},
	22: {
		name:      "hung disks",
		always:    "write-error",
		some:      "slow-disk start-error recover",
		closing:   "hung-leader",
		workloads: strictWorkloads,
	},
	23: {
		name:      "addresses",
		always:    "usurp force-leave",
		some:      "neighbor strand update-member new-addresses kill isolate",
		opening:   "new-addresses",
		formation: formBootstrap + " " + formExpect,
		variants:  map[string][]int64{"new-addresses": {1}},
		tune:      func(p *Plan) { p.Formation.AdvertiseNames = false }, // a name would follow its node to the new address
	},
	24: {
		name:      "departures",
		always:    "leave force-leave recover",
		some:      "rolling-replace power-cut kill start-error",
		opening:   "leave",
		formation: formHTTP + " " + formBootstrap,
	},
	25: {
		name:      "interrupted changes",
		always:    "remove-member replace-member",
		some:      "add-member",
		serial:    true,
		workloads: strictWorkloads,
		variants: map[string][]int64{
			"remove-member":  leaderCutOff,
			"replace-member": leaderCutOff,
			"add-member":     leaderCutOff,
		},
		// The next entry after a request is usually its own.
		tune: func(p *Plan) { keepLog(p); p.OpsPerSecond /= themeBoost },
	},
	26: {
		name:      "restore timeouts",
		always:    "restore-cut recover",
		some:      "hung-followers reset flaky",
		workloads: "register watch",
		tune:      func(p *Plan) { boostRestores(p); shortenRequestTimeout(p) },
	},
	27: {
		name:      "log replay",
		always:    "slow-replay slow-replay",
		some:      "slow-start start-error recover",
		serial:    true,
		workloads: "register watch",
		tune: func(p *Plan) {
			overlapRequests(p)
			keepWaiting(p)
			// Each segment is a separate read, which takes time.
			p.WorkTakesTime = true
			p.Knobs.SegmentBytes = 1 << 10
		},
	},
	28: {
		name:      "torn writes",
		always:    "aimed-cut",
		workloads: strictWorkloads,
		variants:  map[string][]int64{"aimed-cut": tearingCuts},
		tune: func(p *Plan) {
			p.BulkBytes = 3000
			p.OpsPerSecond = 2 * p.OpsPerSecond
			p.RoundNanos = 0
			p.ClientWindow = 0
		},
	},
}

// leaderCutOff selects the failures that isolate the leader before it can commit a membership change.
var leaderCutOff = []int64{
	int64(slices.Index(allChangeFailures[:], changeFailure{at: stepStored, victim: currentLeader, mode: cutOff})),
	int64(slices.Index(allChangeFailures[:], changeFailure{at: stepProposed, victim: currentLeader, mode: cutOff})),
}

// leaderLost selects the failure that kills the leader once the member table has changed, before it can respond.
var leaderLost = []int64{int64(slices.Index(allChangeFailures[:], changeFailure{at: stepTable, victim: currentLeader, mode: killed}))}

// tearingCuts selects power cuts during a write to the log, and just after a write to its hint file; see cutTriggers.
var tearingCuts = []int64{0, 1<<8 + 7, 1 << 8, 2<<8 + 7}

// themeBoost is the factor by which a theme increases the rate of an operation.
const themeBoost = 3

func boostRestores(p *Plan) { p.RestoreBoost = themeBoost }

func boostPermissions(p *Plan) {
	p.Workloads[slices.IndexFunc(p.Workloads, func(w Work) bool { return w.Name == jepsen.AccessWorkload })].Boost = themeBoost
}

// divergeLogs makes a stale leader's log grow with abandoned requests, while its successor truncates its own log.
func divergeLogs(p *Plan) {
	p.WorkTakesTime = false
	p.LongestValues = false
	p.RoundNanos = 0
	p.TimeoutNanos = min(p.TimeoutNanos, int64(300*time.Millisecond))
	p.Knobs.SnapshotEntries = 2
	p.Knobs.SnapshotCheck = 100 * time.Millisecond
	p.Knobs.TrailingBytes = 1
}

// overlapRequests makes many requests overlap, in members that are preempted and that lag behind each other.
func overlapRequests(p *Plan) {
	keepLog(p)
	p.OpsPerSecond = themeBoost * p.OpsPerSecond
	p.BulkBytes = 0
	p.LatencyMaxNanos = 2 * p.LatencyMaxNanos
	p.TailPerMille = 100
	doubleClients(p)
}

func doubleClients(p *Plan) {
	for i := range p.Workloads {
		p.Workloads[i].Clients *= 2
	}
}

// keepLog disables snapshots, so that a restarted member replays a long log while it is being preempted.
func keepLog(p *Plan) {
	p.Knobs.SnapshotEntries = daemonKnobs.SnapshotEntries
	p.Knobs.SnapshotBytes = daemonKnobs.SnapshotBytes
	p.Knobs.SegmentBytes = 64 << 10
	p.Preempts = true
	p.LongestValues = false
	p.RoundNanos = 0
}

// shortenRequestTimeout makes requests time out in the members while their clients still wait.
func shortenRequestTimeout(p *Plan) {
	p.setLimit(requestTimeout, limits.All()[limits.ByName(requestTimeout)].Low)
	p.Knobs.ElectionTimeout = 300 * time.Millisecond // the request timeout includes two election timeouts
	keepWaiting(p)
}

// runWithoutClock lets a member keep working while its clock is stopped. A delayed goroutine would wait for the clock.
func runWithoutClock(p *Plan) {
	p.NoDelays = true
	p.WorkTakesTime = false
}

// keepWaiting makes clients wait for a response for as long as most faults last.
func keepWaiting(p *Plan) { p.TimeoutNanos = max(p.TimeoutNanos, int64(3*time.Second)) }

// keepInFlight slows down all disks, so that requests arrive while earlier entries are being committed.
func keepInFlight(p *Plan) {
	keepWaiting(p)
	p.SyncMinNanos = int64(10 * time.Millisecond)
	p.SyncMaxNanos = int64(25 * time.Millisecond)
}

// slowCommits makes the steps of different membership changes overlap. A removed member keeps receiving writes until
// its next tick.
func slowCommits(p *Plan) {
	keepLog(p)
	keepInFlight(p)
	doubleClients(p)
	p.OpsPerSecond = 2 * p.OpsPerSecond
	p.Knobs.Tick = 500 * time.Millisecond
	if p.Nodes == MinNodes {
		p.Spares = maxSpares
	}
}

const requestTimeout = "node/internal/replica.baseRequestTimeout"

// constrained reports whether the options specify what the run should contain.
func (o *Options) constrained() bool {
	return o.Faults != nil || o.Workloads != nil || o.Formation != "" || o.Pace != 0 || len(o.Before) > 0 ||
		len(o.memberArgs) > 0
}

// applyTheme sets the faults and the formation for the seed's theme, and returns the theme. It returns the zero theme
// if the options already constrain the run.
func (o *Options) applyTheme() theme {
	t := themes[o.Seed%uint64(len(themes))]
	if t.name == "" || o.constrained() {
		return theme{}
	}
	var faults []string
	if t.always != "" {
		faults = draws(o.Seed).subset(drawTheme, slices.Repeat(strings.Fields(t.always), 2), strings.Fields(t.some), 3)
	}
	if o.Nodes == MaxNodes &&
		slices.ContainsFunc(faults, func(name string) bool { return faultKind(name).changesMembers }) {
		return theme{} // there is no spare machine
	}
	o.Faults = faults
	if modes := strings.Fields(t.formation); len(modes) > 0 {
		o.Formation = modes[o.Seed%uint64(len(modes))]
	}
	return t
}

// drawWork chooses the workloads for a run with this theme. If the theme lists none, it falls back to given.
func (t *theme) drawWork(d draws, given []string) []Work {
	if names := strings.Fields(t.workloads); len(names) > 0 {
		given = d.subset(drawThemeWorkloads, names[:1:1], names[1:], 2)
	}
	work := drawWork(d, given)
	if t.extra.Clients > 0 {
		work = append(work, t.extra)
	}
	return work
}

// vary replaces f.N with one of the theme's variants for the kind, if there are any. They are used in turn, because a
// run has few faults.
func (t *theme) vary(d draws, f *Fault) {
	if list := t.variants[f.Kind]; list != nil {
		f.N = list[(d.at(forFaults, 0, 8)+uint64(f.ID))%uint64(len(list))]
	}
}

// subset picks n random names from all and appends them to list, skipping duplicates.
func (d draws) subset(which uint64, list, all []string, n uint64) []string {
	for i := uint64(0); i < n && len(all) > 0; i++ {
		if name := all[d.at(forOptions, which, i)%uint64(len(all))]; !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}
