package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/sim/client"
	"holdfast/sim/engine"
	"holdfast/sim/internal/note"
	"holdfast/sim/limits"
	"holdfast/wal"
)

// Plan holds all parameters of a run except its faults (see Schedule). All times are virtual. A decision log contains
// the whole plan, which a replay uses unchanged.
type Plan struct {
	Nodes int `json:"nodes"`
	// Theme is the name of the run's theme. If it is empty, the run mixes all kinds of faults.
	Theme string `json:"theme,omitempty"`
	// Mutant is copied from Options.Mutant.
	Mutant string `json:"mutant,omitempty"`
	// Spares is the number of machines that initially have no member. Runs with spares change the cluster's membership.
	// Mixed-version runs have none.
	Spares int `json:"spares,omitempty"`
	// Formation specifies how the nodes discover their cluster. The zero value is a static cluster.
	Formation Formation `json:"formation,omitzero"`
	// Segment latency is uniform between Min and Max, scaled by a per-link factor. TailPerMille of the segments are
	// delayed by up to an additional TailMax.
	LatencyMinNanos int64 `json:"latency_min"`
	LatencyMaxNanos int64 `json:"latency_max"`
	TailPerMille    int64 `json:"tail_per_mille"`
	TailMaxNanos    int64 `json:"tail_max"`
	// The duration of an fsync is uniform between Min and Max.
	SyncMinNanos int64 `json:"sync_min"`
	SyncMaxNanos int64 `json:"sync_max"`
	// Wall clocks are offset by up to WallOffsetNanos in either direction. The members' monotonic clocks drift by up to
	// RatePPM parts per million.
	WallOffsetNanos int64 `json:"wall_offset"`
	RatePPM         int64 `json:"rate_ppm"`

	// Slowdown, if set, makes all members slow until the end of the run.
	Slowdown Slowdown `json:"slowdown,omitzero"`

	Knobs     note.Knobs `json:"knobs"`
	Workloads []Work     `json:"workloads"`
	// OpsPerSecond is the target rate across all clients.
	OpsPerSecond int64 `json:"ops_per_second"`
	// TimeoutNanos is the clients' request timeout. It is often longer than an election.
	TimeoutNanos int64 `json:"timeout"`
	// BulkBytes is the size of the occasional large value. Zero means that all values are small.
	BulkBytes int64 `json:"bulk"`
	// LongestValues makes clients write a few values at the store's size limit or one byte over it.
	LongestValues bool `json:"longest_values,omitempty"`

	// Restores makes clients restore the snapshots they have saved. Mixed-version runs never set it, because the
	// earlier version may not support restores.
	Restores bool `json:"restores,omitempty"`
	// RestoreBoost multiplies the rate of restores. Zero means 1.
	RestoreBoost int `json:"restore_boost,omitempty"`

	// Backups makes clients back up and restore tables. Mixed-version runs never set it.
	Backups bool `json:"backups,omitempty"`

	// ClientWindow is the clients' receive window in bytes. Zero means engine.DefaultWindow.
	ClientWindow int64 `json:"client_window,omitempty"`

	// RoundNanos, if nonzero, makes clients start their operations in bursts at this interval.
	RoundNanos int64 `json:"round,omitempty"`

	// Priorities configures goroutine scheduling in the members. Older decision logs omit it.
	Priorities Priorities `json:"priorities,omitzero"`
	// Preempts enables the preemption points in the members. It is set in half of the runs.
	Preempts bool `json:"preempts,omitempty"`
	// PreemptsOften enables all preemption points, and makes goroutines sleep at them more often. It requires Preempts.
	PreemptsOften bool `json:"preempts_often,omitempty"`
	// NoDelays disables goroutine delays in the members.
	NoDelays bool `json:"no_delays,omitempty"`

	// WorkTakesTime makes long computations in the members consume virtual time, at a cost that varies by process. It
	// is set in a third of the runs.
	WorkTakesTime bool `json:"work_takes_time,omitempty"`

	// Limits lists the store limits that are reduced, which happens in two of three runs. Mixed-version runs have none,
	// because all members must agree on some limits.
	Limits []limits.Value `json:"limits,omitempty"`

	// Skips lists operations that clients omit. Only package sim/shrink sets it.
	Skips []Skip `json:"skips,omitempty"`

	// Upgrades holds the time at which each member is killed and restarted on the current version, keeping its disk. A
	// time of 0 means that it starts on the current version, and Never that it is not upgraded. Upgrades is empty in a
	// single-version run.
	Upgrades []int64 `json:"upgrades,omitempty"`

	QuietAtNanos int64 `json:"calm_at"` // start of the fault-free quiet period (phase two)
	EndNanos     int64 `json:"end_at"`  // clients start no new operations after this time
}

// Skip is a range of operations that one client omits.
type Skip = client.Skip

// silent reports whether the clients stop at the start of the quiet period.
func (p *Plan) silent() bool { return p.EndNanos == p.QuietAtNanos }

// requiresFastCatchUp reports whether a returning member must catch up within a few election timeouts. There is no such
// bound if WorkTakesTime is set, all members are slow, or if the leader tracks too few peers to notice that the member
// is reachable again.
func (p *Plan) requiresFastCatchUp() bool {
	return !p.WorkTakesTime && p.Slowdown.step() == 0 && p.SyncMinNanos < int64(time.Millisecond) &&
		!slices.ContainsFunc(p.Limits, func(v limits.Value) bool {
			return v.Limit == trackedPeers && v.Value < int64(p.machines()-1)
		})
}

// shortRequests reports whether AppendEntries requests are limited so tightly that a lagging member needs a round trip
// for every few entries.
func (p *Plan) shortRequests() bool {
	return slices.ContainsFunc(p.Limits, func(v limits.Value) bool {
		return v.Limit == appendBytes || v.Limit == appendEntries
	})
}

// Names of the limits on the number of peers whose health is tracked and on the size of an AppendEntries request.
const (
	trackedPeers  = "transport/raftrpc.maxTrackedPeers"
	appendBytes   = "transport/raftrpc.appendSoftBytes"
	appendEntries = "transport/raftrpc.maxEntries"
)

// Work specifies a workload and the number of clients that run it concurrently.
type Work struct {
	Name    string `json:"name"`
	Clients int    `json:"clients"`
	// Boost multiplies the clients' request rate. Zero means 1.
	Boost int `json:"boost,omitempty"`
}

// Entity numbers, which select an independent random stream for each of the plan's choices. Only append to this list,
// or existing seeds will produce different runs.
const (
	drawLatency = iota
	drawTail
	drawSync
	drawRate
	drawOps
	drawRing
	drawElection
	drawTick
	drawSnapshotEntries
	drawTrailing
	drawSegment
	drawWorkloads
	drawTimeout
	drawBulk
	drawSilent
	drawSnapshotBytes
	drawCPUCost
	drawClientWindow
	drawLongest
	drawRound
	drawSpares
	drawRestores
	drawBackups
	drawAccess
	drawDaemonKnobs
	drawQuota
	drawTheme
	drawThemeWorkloads
	drawClients  = 100 // base; one per workload
	drawFaultMix = 200 // base; two per kind of fault
)

// workloadNames returns the valid values of the --workload flag.
func workloadNames() []string { return jepsen.Workloads() }

// costlyOneIn is the inverse of the probability with which a run enables each of membership changes, restores, backups
// and users. These features make a run 20% to 33% more expensive.
const costlyOneIn = 6

// maxSpares is the maximum number of spare machines in a generated plan.
const maxSpares = 2

// silentTail is the time between the last fault and Options.Duration in runs whose clients stop with the last fault.
const silentTail = 2_000_000_000

// longestTimeout is the minimum client timeout when LongestValues is set.
const longestTimeout = 1_500_000_000

// longestSnapshotEntries is the minimum number of entries between snapshots when LongestValues is set. Taking a
// multi-megabyte snapshot after every entry would make the run ten times slower.
const longestSnapshotEntries = 20

// longestRing is the maximum size of the event history when LongestValues is set. Every snapshot includes the history,
// and the clients that save snapshots share one process's memory.
const longestRing = 100

// paidTrailingBytes is the minimum amount of log retained after a snapshot when WorkTakesTime is set. It covers a few
// seconds of writes.
const paidTrailingBytes = 64 << 10

// longestQuiet caps the length of the quiet period.
const longestQuiet = 60_000_000_000

var replicaDefaults = node.DefaultReplicaConfig()

// daemonKnobs holds the daemon's default timings and sizes.
var daemonKnobs = note.Knobs{
	HistoryEvents:   kernel.DefaultHistoryEvents,
	ElectionTimeout: replicaDefaults.ElectionTimeout,
	Tick:            replicaDefaults.Tick,
	SnapshotEntries: replicaDefaults.SnapshotEntries,
	SnapshotBytes:   replicaDefaults.SnapshotBytes,
	TrailingBytes:   replicaDefaults.TrailingBytes,
	SnapshotCheck:   replicaDefaults.SnapshotCheck,
	SegmentBytes:    wal.DefaultSegmentBytes,
}

// Derive generates the plan for a run. The plan is a deterministic function of the seed and the other options that
// determine the run (see Options).
func Derive(o Options) Plan {
	unconstrained := !o.constrained()
	theme := o.applyTheme()
	d := draws(o.Seed)
	pick := func(which uint64, lo, hi int64) int64 { return d.between(forOptions, which, 0, lo, hi) }
	whole := int64(o.Duration)
	p := Plan{
		Nodes:           o.Nodes,
		Theme:           theme.name,
		Mutant:          o.Mutant,
		LatencyMinNanos: 80_000,
		LatencyMaxNanos: pick(drawLatency, 300_000, 3_000_000),
		TailPerMille:    pick(drawTail, 0, 20),
		TailMaxNanos:    40_000_000,
		SyncMinNanos:    50_000,
		SyncMaxNanos:    pick(drawSync, 200_000, 4_000_000),
		WallOffsetNanos: 500_000_000,
		RatePPM:         pick(drawRate, 0, engine.MaxDriftPPM),
		Knobs: note.Knobs{
			ElectionTimeout: time.Duration(pick(drawElection, 300, 601)) * time.Millisecond,
			Tick:            time.Duration(pick(drawTick, 100, 501)) * time.Millisecond,
			SnapshotEntries: uint64(pick(drawSnapshotEntries, 20, 200)),
			SnapshotBytes:   256 << 10,
			TrailingBytes:   uint64(pick(drawTrailing, 1, 17)) << 8,
			SnapshotCheck:   500 * time.Millisecond,
			SegmentBytes:    int(pick(drawSegment, 1, 17)) << 9,
		},
		OpsPerSecond: pick(drawOps, 40, 61),
		QuietAtNanos: max(whole*7/10, whole-longestQuiet),
		EndNanos:     whole,
	}
	// In half of the runs, the event history is small enough to overflow during one poll.
	p.Knobs.HistoryEvents = int(pick(drawRing, 8, 64))
	if d.at(forOptions, drawRing, 1)%2 == 0 {
		p.Knobs.HistoryEvents = int(d.between(forOptions, drawRing, 2, 64, 1001))
	}
	// In two of five runs, the clients stop with the last fault. A lagging member must then catch up without the help
	// of new writes or the snapshots they trigger.
	silent := theme.silent || d.at(forOptions, drawSilent, 0)%5 < 2
	if silent {
		p.QuietAtNanos = max(p.QuietAtNanos, whole-silentTail)
		p.EndNanos = p.QuietAtNanos
	}
	// Truncate the log as often as possible in two of five runs, or nine of ten if the clients stop with the last
	// fault. A member then needs a snapshot after even a brief absence.
	if one := d.at(forOptions, drawSnapshotEntries, 1) % 10; one < 4 || silent && one < 9 {
		p.Knobs.SnapshotEntries = uint64(d.between(forOptions, drawSnapshotEntries, 2, 1, 20))
		switch {
		case silent: // snapshot once per election; a snapshot after every entry would hide a failure to catch up
			p.Knobs.SnapshotEntries = 2
		case d.at(forOptions, drawSnapshotEntries, 3)%2 == 0:
			p.Knobs.SnapshotEntries = 1
		}
		p.Knobs.SnapshotCheck = 100 * time.Millisecond
		p.Knobs.TrailingBytes = 1
		p.Knobs.SegmentBytes = int(d.between(forOptions, drawSegment, 1, 256, 1024))
	}
	// In a quarter of the runs, log size triggers snapshots, typically just after a batch of large values. This
	// requires a high entry limit and a check frequent enough to run during a batch.
	if d.at(forOptions, drawSnapshotBytes, 0)%4 == 0 {
		p.Knobs.SnapshotBytes = uint64(d.between(forOptions, drawSnapshotBytes, 1, 2<<10, 24<<10))
		if !silent {
			p.Knobs.SnapshotEntries = 1000
			p.Knobs.SnapshotCheck = 100 * time.Millisecond
		}
	}
	// One run in twenty uses the daemon's defaults, and therefore takes no snapshots.
	if !silent && d.at(forOptions, drawDaemonKnobs, 0)%12 == 0 {
		p.Knobs = daemonKnobs
	}
	// With long timeouts, clients are still waiting when a paused leader resumes. Short timeouts fill its log with
	// abandoned requests. They are used in a third of the runs, or two thirds if the clients stop with the last fault.
	p.TimeoutNanos = pick(drawTimeout, 800_000_000, 3_000_000_000)
	if one := d.at(forOptions, drawTimeout, 1) % 3; one == 0 || silent && one == 1 {
		p.TimeoutNanos = d.between(forOptions, drawTimeout, 2, 100_000_000, 300_000_000)
	}
	if d.at(forOptions, drawBulk, 0)%4 != 0 {
		p.BulkBytes = d.between(forOptions, drawBulk, 1, 300, 3000)
	}
	// In a third of the runs members get bursts of requests.
	if d.at(forOptions, drawRound, 0)%3 == 0 {
		p.RoundNanos = d.between(forOptions, drawRound, 1, 50_000_000, 500_000_000)
	}
	// In half of the runs, clients have a small receive window, so that slow readers block the member. The window still
	// fits an event with two large values; otherwise streams would fall behind.
	if d.at(forOptions, drawClientWindow, 0)%2 == 0 {
		minimum := 400 + 2*p.BulkBytes
		p.ClientWindow = d.between(forOptions, drawClientWindow, 1, minimum, minimum+4<<10)
	}
	p.Spares = drawSpareMachines(d, &o)
	p.Workloads = theme.drawWork(d, o.Workloads)
	p.Priorities = drawPriorities(d, o.Schedule)
	p.Preempts = d.at(forInterrupts, 0, 0)%2 == 1
	if p.WorkTakesTime = d.at(forOptions, drawCPUCost, 0)%3 == 0; p.WorkTakesTime {
		// A member that takes seconds to install a snapshot never catches up unless enough log is retained.
		p.Knobs.TrailingBytes = max(p.Knobs.TrailingBytes, paidTrailingBytes)
	}
	// Maximum-size values are expensive, so use them in about one run in ninety, and only if they transfer quickly.
	if p.LongestValues = !p.WorkTakesTime && p.ClientWindow == 0 &&
		d.at(forOptions, drawLongest, 0)%30 == 0; p.LongestValues {
		p.TimeoutNanos = max(p.TimeoutNanos, longestTimeout)
		p.Knobs.SnapshotEntries = max(p.Knobs.SnapshotEntries, longestSnapshotEntries)
		p.Knobs.HistoryEvents = min(p.Knobs.HistoryEvents, longestRing)
	}
	if len(o.Before) > 0 {
		p.Upgrades = drawUpgrades(d, &p)
	} else {
		if idle := o.Workloads != nil && len(o.Workloads) == 0; !idle {
			// Without clients, small limits only slow down the run.
			p.Limits = drawLimits(d, p.LongestValues)
		}
		if p.WorkTakesTime {
			// Without its cache, a leader rereads entries for every request and cannot keep up with the clients.
			p.dropLimit("wal.DefaultCacheBytes")
		}
		if p.RoundNanos > 0 {
			p.useBursts(p.RoundNanos)
		}
		requested := slices.ContainsFunc(o.Faults, func(name string) bool { return faultKind(name).needsRestores })
		p.Restores = requested || d.at(forOptions, drawRestores, 0)%costlyOneIn == 0
		requested = slices.ContainsFunc(o.Faults, func(name string) bool { return faultKind(name).needsBackups })
		p.Backups = requested || d.at(forOptions, drawBackups, 0)%costlyOneIn == 0
		p.drawChunks(d)
		p.drawUsers(d, &o)
		p.drawQuota(d, &o)
		p.drawV3(d, &o)
	}
	if o.Formation != "" {
		p.drawFormation(d, &o)
		p.Workloads = theme.drawWork(d, o.Workloads) // redraw to drop the users workload
	}
	if theme.tune != nil {
		theme.tune(&p)
	}
	if unconstrained && !p.Forms() {
		p.drawSlowdown(d)
	}
	if o.OpsPerSecond > 0 {
		p.OpsPerSecond = o.OpsPerSecond
	}
	return p
}

// useBursts makes the clients start their operations together, at the given interval in nanoseconds.
func (p *Plan) useBursts(interval int64) {
	p.RoundNanos = interval
	// A leader disconnects a member whose unsent responses exceed this limit, so a small value would break every burst.
	p.dropLimit("node/internal/forward.maxUnsentBytes")
}

// drawSpareMachines chooses the number of spare machines. Membership faults require at least one.
func drawSpareMachines(d draws, o *Options) int {
	maximum := min(maxSpares, MaxNodes-o.Nodes)
	if o.Nodes > MinNodes {
		maximum = min(maximum, 1) // the final read-back waits for each machine without a member
	}
	requested := slices.ContainsFunc(o.Faults, func(name string) bool { return faultKind(name).changesMembers })
	if maximum < 1 || len(o.Before) > 0 || len(o.memberArgs) > 0 ||
		!requested && (o.Faults != nil || d.at(forOptions, drawSpares, 0)%costlyOneIn != 0) {
		return 0
	}
	return int(d.between(forOptions, drawSpares, 1, 1, int64(maximum)+1))
}

// machines returns the number of machines that can run members.
func (p *Plan) machines() int { return p.Nodes + p.Spares }

// drawWork chooses the number of clients for each workload. If no workloads are given, it picks two to four.
func drawWork(d draws, requested []string) []Work {
	names := slices.Clone(requested)
	if requested == nil {
		all := jepsen.KeyWorkloads() // drawUsers adds the remaining workload
		for n := d.between(forOptions, drawWorkloads, 0, 2, 5); n > 0; n-- {
			i := d.at(forOptions, drawWorkloads, uint64(n)) % uint64(len(all))
			names = append(names, all[i])
			all = slices.Delete(slices.Clone(all), int(i), int(i)+1)
		}
	}
	// Watches find more bugs than anything else and cost little.
	if requested == nil && d.at(forOptions, drawWorkloads, 99)%2 == 0 && !slices.Contains(names, "watch") {
		names = append(names, "watch")
	}
	out := make([]Work, 0, len(names))
	for i, name := range names {
		out = append(out, Work{Name: name, Clients: int(d.between(forOptions, drawClients+uint64(i), 0, 2, 5))})
	}
	return out
}

// pauseNanos returns the maximum pause between a client's operations that yields a total rate of OpsPerSecond.
func (p *Plan) pauseNanos() int64 {
	clients := 0
	for _, w := range p.Workloads {
		clients += w.Clients
	}
	const responseTime = 8 * time.Millisecond // approximate response time
	return int64(max(2*(time.Duration(clients)*time.Second/time.Duration(max(p.OpsPerSecond, 1))-responseTime-time.Duration(p.RoundNanos/2)), time.Millisecond))
}

// Lines describes the plan, one line per group of options.
func (p *Plan) Lines() []string {
	d := func(nanos int64) time.Duration { return time.Duration(nanos) }
	work := make([]string, 0, len(p.Workloads))
	for _, w := range p.Workloads {
		work = append(work, fmt.Sprintf("%s×%d", w.Name, w.Clients))
	}
	k := p.Knobs
	lines := []string{
		fmt.Sprintf("latency=%v..%v tail=%d/1000 +%v",
			d(p.LatencyMinNanos), d(p.LatencyMaxNanos), p.TailPerMille, d(p.TailMaxNanos)),
		fmt.Sprintf("fsync=%v..%v wall-offset=±%v rate=±%dppm",
			d(p.SyncMinNanos), d(p.SyncMaxNanos), d(p.WallOffsetNanos), p.RatePPM),
		fmt.Sprintf("election=%v tick=%v ring=%d snapshot=%d entries trailing=%d bytes segment=%d bytes",
			k.ElectionTimeout, k.Tick, k.HistoryEvents, k.SnapshotEntries, k.TrailingBytes, k.SegmentBytes),
		fmt.Sprintf("workloads=%s at %d operations per second, timeout=%v bulk=%d bytes",
			strings.Join(work, ","), p.OpsPerSecond, d(p.TimeoutNanos), p.BulkBytes),
		fmt.Sprintf("quiet=%v end=%v schedule=%v", d(p.QuietAtNanos), d(p.EndNanos), p.scheduled()),
	}
	if p.Theme != "" {
		lines = append(lines, "theme="+p.Theme)
	}
	if p.Slowdown.step() > 0 {
		lines = append(lines, fmt.Sprintf("from %v on, %v", milliseconds(p.Slowdown.AtNanos), p.Slowdown))
	}
	if p.Mutant != "" {
		lines = append(lines, "mutant="+p.Mutant)
	}
	if p.Forms() {
		lines = append(lines, p.Formation.String())
	}
	if p.RoundNanos > 0 {
		lines = append(lines, fmt.Sprintf("clients start operations in bursts, every %v", d(p.RoundNanos)))
	}
	if p.Spares > 0 {
		lines = append(lines, fmt.Sprintf("spare machines=%d", p.Spares))
	}
	if len(p.Limits) > 0 {
		lines = append(lines, "limits="+limits.Encode(p.Limits))
	}
	if k.QuotaBytes > 0 {
		lines = append(lines, fmt.Sprintf("quota=%d bytes", k.QuotaBytes))
	}
	if retention := k.Retention(); retention != nil {
		lines = append(lines, "retention="+retention.String())
	}
	if p.LongestValues {
		lines = append(lines, "some values are at the size limit or one byte over it")
	}
	if p.Restores {
		lines = append(lines, "clients restore snapshots")
	}
	if p.Backups {
		lines = append(lines, "clients back up and restore tables")
	}
	if p.ClientWindow > 0 {
		lines = append(lines, fmt.Sprintf("client-window=%d bytes", p.ClientWindow))
	}
	if len(p.Upgrades) > 0 {
		lines = append(lines, "upgrades="+p.Upgraded())
	}
	return lines
}

// scheduled describes how the members' goroutines are scheduled.
func (p *Plan) scheduled() string {
	text := p.Priorities.String()
	if p.NoDelays {
		text += ", no delayed wake-ups"
	} else if p.Preempts {
		text += ", with preemption"
	}
	if p.WorkTakesTime {
		text += ", computation takes virtual time"
	}
	return text
}

func memberName(i int) string { return fmt.Sprintf("m%d", i+1) }
