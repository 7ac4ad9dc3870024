package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/node/replica"
	"holdfast/sim/client"
	"holdfast/sim/engine"
	"holdfast/sim/internal/note"
	"holdfast/sim/limits"
	"holdfast/wal"
)

// Plan has all numbers that the options of a run decide before it starts, except for the faults
// (see Schedule). All times are virtual. A decision log contains the whole plan, and a replay uses
// that one.
type Plan struct {
	Nodes int `json:"nodes"`
	// Theme is the name of the run's theme, see themes; empty: the run mixes all kinds of faults.
	Theme string `json:"theme,omitempty"`
	// Mutant is Options.Mutant.
	Mutant string `json:"mutant,omitempty"`
	// Spares is the number of machines without a member at the start. Runs that have some change the
	// members of their cluster: one run in six, see costlyOneIn, unless it has an earlier version.
	Spares int `json:"spares,omitempty"`
	// Formation says how the nodes find their cluster. The zero value is a static cluster.
	Formation Formation `json:"formation,omitzero"`
	// Latency of a segment: evenly between Min and Max, times a factor of its link. TailPerMille of
	// them take up to TailMax longer.
	LatencyMinNanos int64 `json:"latency_min"`
	LatencyMaxNanos int64 `json:"latency_max"`
	TailPerMille    int64 `json:"tail_per_mille"`
	TailMaxNanos    int64 `json:"tail_max"`
	// Duration of an fsync, evenly between these.
	SyncMinNanos int64 `json:"sync_min"`
	SyncMaxNanos int64 `json:"sync_max"`
	// Wall clocks are off by up to WallOffsetNanos in either direction. The monotonic clocks of
	// members have rate errors of up to RatePPM parts per million from the start.
	WallOffsetNanos int64 `json:"wall_offset"`
	RatePPM         int64 `json:"rate_ppm"`

	Knobs     note.Knobs `json:"knobs"`
	Workloads []Work     `json:"workloads"`
	// OpsPerSecond is the target rate of all clients together.
	OpsPerSecond int64 `json:"ops_per_second"`
	// TimeoutNanos is how long a client waits for an answer. It is often longer than the time
	// without a leader.
	TimeoutNanos int64 `json:"timeout"`
	// BulkBytes is the length of some of the values; 0: all are short.
	BulkBytes int64 `json:"bulk"`
	// LongestValues makes a few values as long as the store allows, or one byte longer.
	LongestValues bool `json:"longest_values,omitempty"`

	// Restores makes clients restore snapshots that they have saved. It is drawn for one run in six, see costlyOneIn.
	// Runs with an earlier version have none, because it may not know restores.
	Restores bool `json:"restores,omitempty"`
	// RestoreBoost multiplies the rate of restores; 0: 1.
	RestoreBoost int `json:"restore_boost,omitempty"`

	// Backups makes clients back up tables and restore them. It is drawn and left out like Restores.
	Backups bool `json:"backups,omitempty"`

	// ClientWindow is how many bytes a client's end of a connection holds until the client reads them;
	// 0: receiveWindow.
	ClientWindow int64 `json:"client_window,omitempty"`

	// RoundNanos makes clients begin their operations together, every so often; 0: each begins by itself.
	RoundNanos int64 `json:"round,omitempty"`

	// Priorities is the schedule for the goroutines of each member. Logs from before there were
	// priorities have none.
	Priorities Priorities `json:"priorities,omitzero"`
	// Punctual says that goroutines of members are never delayed. Drawn plans always allow delays.
	Punctual bool `json:"punctual,omitempty"`

	// WorkTakesTime says that members pay for long work with virtual time. Each process has its own
	// prices. It is drawn for a third of the runs.
	WorkTakesTime bool `json:"work_takes_time,omitempty"`

	// Limits are the limits of the store that are smaller in this run. They are drawn for two runs
	// of three. Runs with an earlier version have none, because members must agree on some of them.
	Limits []limits.Value `json:"limits,omitempty"`

	// Skips are operations that clients leave out. Drawn plans have none; package sim/shrink adds
	// them.
	Skips []Skip `json:"skips,omitempty"`

	// Upgrades has for each member the time of its upgrade. Before that it runs the guest of an
	// earlier version. At that time its process is killed, and it starts again with the present
	// guest and its disk. 0: the present version from the start; -1: never upgraded. Empty: there
	// is no earlier version.
	Upgrades []int64 `json:"upgrades,omitempty"`

	QuietAtNanos int64 `json:"calm_at"` // start of the quiet period, phase two: no faults from here on
	EndNanos     int64 `json:"end_at"`  // clients begin no new operation after this
}

// Skip is a range of operations that one client leaves out.
type Skip = client.Skip

// silent reports whether the clients stop at the start of the quiet period.
func (p *Plan) silent() bool { return p.EndNanos == p.QuietAtNanos }

// quickReturns reports whether a member that comes back must catch up within some election timeouts. It may take any
// time if work takes time, and if its leader keeps track of fewer peers than there are: then the leader does not notice
// that the member answers again.
func (p *Plan) quickReturns() bool {
	return !p.WorkTakesTime && !slices.ContainsFunc(p.Limits, func(v limits.Value) bool {
		return v.Limit == trackedPeers && v.Value < int64(p.machines()-1)
	})
}

// shortRequests reports whether a member that is behind needs a round trip for every few entries, where production needs one.
func (p *Plan) shortRequests() bool {
	return slices.ContainsFunc(p.Limits, func(v limits.Value) bool { return v.Limit == appendBytes || v.Limit == appendEntries })
}

// The limits that say of how many peers a member remembers how they answer, and how much one AppendEntries has.
const (
	trackedPeers  = "transport/raftrpc.maxTrackedPeers"
	appendBytes   = "transport/raftrpc.appendSoftBytes"
	appendEntries = "transport/raftrpc.maxEntries"
)

// Work is one workload of a run and the number of clients that run it at the same time.
type Work struct {
	Name    string `json:"name"`
	Clients int    `json:"clients"`
	// Boost multiplies the rate of its clients; 0: 1.
	Boost int `json:"boost,omitempty"`
}

// Counters for the draws of the derived options. Only append to them, or old seeds change their
// meaning.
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
	drawPaidWork
	drawClientWindow
	drawLongest
	drawRound
	drawSpares
	drawRestores
	drawBackups
	drawRights
	drawDaemonKnobs
	drawQuota
	drawTheme
	drawThemeWorkloads
	drawClients  = 100 // and above: one per workload
	drawFaultMix = 200 // and above: two per kind
)

// workloadNames lists the values of the flag --workload.
func workloadNames() []string { return jepsen.Workloads() }

// costlyOneIn is how rarely a run has changes of members, restores, backups, or users: each in one of so many. Such a run
// costs a fifth to a third more than others.
const costlyOneIn = 6

// maxSpares is the highest number of spare machines that is drawn.
const maxSpares = 2

// silentTail is how long before the end of a run its faults end if the clients are silent
// afterwards.
const silentTail = 2_000_000_000

// longestTimeout is the shortest time-out of clients that send the longest values.
const longestTimeout = 1_500_000_000

// longestSnapshotEntries is the least number of entries between two snapshots with the longest values. A snapshot of
// megabytes after each entry would cost ten times as much as the rest of the run.
const longestSnapshotEntries = 20

// longestRing is the highest number of events in the ring with the longest values. Each snapshot has all of them, and
// the clients, who save snapshots, share the memory of one process.
const longestRing = 100

// paidTrailingBytes is how much log is left behind a snapshot at least, if work takes time: what clients
// write in some seconds.
const paidTrailingBytes = 64 << 10

// longestQuiet is the longest quiet period, which long runs have.
const longestQuiet = 60_000_000_000

// daemonKnobs are the timings and sizes of a daemon without flags.
var daemonKnobs = note.Knobs{
	HistoryEvents: kernel.DefaultHistoryEvents, ElectionTimeout: replica.DefaultElectionTimeout, Tick: replica.DefaultTick,
	SnapshotEntries: replica.DefaultSnapshotEntries, SnapshotBytes: replica.DefaultSnapshotBytes, TrailingBytes: replica.DefaultTrailingBytes,
	SnapshotCheck: replica.DefaultSnapshotCheck, SegmentBytes: wal.DefaultSegmentBytes,
}

// Derive draws the plan of a run. It depends only on Seed, Nodes, Duration, Workloads, OpsPerSecond
// and Schedule, and on whether there is a guest Before.
func Derive(o Options) Plan {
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
	// Half of the rings are shorter than the number of events during one poll.
	if p.Knobs.HistoryEvents = int(pick(drawRing, 8, 64)); d.at(forOptions, drawRing, 1)%2 == 0 {
		p.Knobs.HistoryEvents = int(d.between(forOptions, drawRing, 2, 64, 1001))
	}
	// In two runs of five the clients stop with the last fault. A member that is behind then gets
	// no further write, and no snapshot caused by one, that would help it to catch up.
	silent := theme.silent || d.at(forOptions, drawSilent, 0)%5 < 2
	if silent {
		p.QuietAtNanos = max(p.QuietAtNanos, whole-silentTail)
		p.EndNanos = p.QuietAtNanos
	}
	// Two in five logs, and nine in ten in silent runs, are truncated as often as possible. So a
	// member that was away for a moment needs a snapshot, even if there was only an election
	// meanwhile.
	if one := d.at(forOptions, drawSnapshotEntries, 1) % 10; one < 4 || silent && one < 9 {
		p.Knobs.SnapshotEntries = uint64(d.between(forOptions, drawSnapshotEntries, 2, 1, 20))
		switch {
		case silent: // as many as an election makes; snapshots of each single entry would help a member that is behind
			p.Knobs.SnapshotEntries = 2
		case d.at(forOptions, drawSnapshotEntries, 3)%2 == 0:
			p.Knobs.SnapshotEntries = 1
		}
		p.Knobs.SnapshotCheck, p.Knobs.TrailingBytes = 100*time.Millisecond, 1
		p.Knobs.SegmentBytes = int(d.between(forOptions, drawSegment, 1, 256, 1024))
	}
	// In every fourth run the size of the log makes snapshots due, hence soon after a batch of long
	// values. For that the limit on the number of entries must be high, and the check frequent
	// enough to run during a batch.
	if d.at(forOptions, drawSnapshotBytes, 0)%4 == 0 {
		p.Knobs.SnapshotBytes = uint64(d.between(forOptions, drawSnapshotBytes, 1, 2<<10, 24<<10))
		if !silent {
			p.Knobs.SnapshotEntries, p.Knobs.SnapshotCheck = 1000, 100*time.Millisecond
		}
	}
	// In one run of twenty, which takes no snapshot then.
	if !silent && d.at(forOptions, drawDaemonKnobs, 0)%12 == 0 {
		p.Knobs = daemonKnobs
	}
	if o.OpsPerSecond > 0 {
		p.OpsPerSecond = o.OpsPerSecond
	}
	// Clients with long time-outs are still waiting when a stopped leader continues. Clients with
	// short ones, in a third of the runs and two thirds of the silent ones, fill its log with
	// requests that no client waits for any more.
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
	// In half of the runs clients hold little, so that a member has to wait for those that read
	// slowly. An event of a long value that replaces another still fits, or streams would fall behind.
	if d.at(forOptions, drawClientWindow, 0)%2 == 0 {
		least := 400 + 2*p.BulkBytes
		p.ClientWindow = d.between(forOptions, drawClientWindow, 1, least, least+4<<10)
	}
	p.Spares = drawSpareMachines(d, &o)
	p.Workloads = theme.drawWork(d, o.Workloads)
	p.Priorities = drawPriorities(d, o.Schedule)
	if p.WorkTakesTime = d.at(forOptions, drawPaidWork, 0)%3 == 0; p.WorkTakesTime {
		// A member that needs seconds for a snapshot never catches up if nothing is left of the log then.
		p.Knobs.TrailingBytes = max(p.Knobs.TrailingBytes, paidTrailingBytes)
	}
	// In about one run of ninety, because they cost much, and not where a megabyte would take seconds.
	if p.LongestValues = !p.WorkTakesTime && p.ClientWindow == 0 && d.at(forOptions, drawLongest, 0)%30 == 0; p.LongestValues {
		p.TimeoutNanos = max(p.TimeoutNanos, longestTimeout)
		p.Knobs.SnapshotEntries = max(p.Knobs.SnapshotEntries, longestSnapshotEntries)
		p.Knobs.HistoryEvents = min(p.Knobs.HistoryEvents, longestRing)
	}
	if len(o.Before) > 0 {
		p.Upgrades = drawUpgrades(d, &p)
	} else {
		if idle := o.Workloads != nil && len(o.Workloads) == 0; !idle { // without clients small limits only cost time
			p.Limits = drawLimits(d, p.LongestValues)
		}
		if p.WorkTakesTime {
			// A leader that reads all entries from its disk again for each request sends fewer than clients write.
			p.Limits = slices.DeleteFunc(p.Limits, func(v limits.Value) bool { return v.Limit == "wal.DefaultCacheBytes" })
		}
		if p.RoundNanos > 0 {
			// A leader disconnects a member whose answers do not fit. With room for less than one, each burst would end so.
			p.Limits = slices.DeleteFunc(p.Limits, func(v limits.Value) bool { return v.Limit == "node/replica.maxUnsentBytes" })
		}
		asked := slices.ContainsFunc(o.Faults, func(name string) bool { return faultKind(name).needsRestores })
		p.Restores = asked || d.at(forOptions, drawRestores, 0)%costlyOneIn == 0
		asked = slices.ContainsFunc(o.Faults, func(name string) bool { return faultKind(name).needsBackups })
		p.Backups = asked || d.at(forOptions, drawBackups, 0)%costlyOneIn == 0
		p.drawChunks(d)
		p.drawUsers(d, &o)
		p.drawQuota(d, &o)
	}
	if o.Formation != "" {
		p.drawFormation(d, &o)
		p.Workloads = theme.drawWork(d, o.Workloads) // without users
	}
	if theme.tune != nil {
		theme.tune(&p)
	}
	return p
}

// drawSpareMachines draws the number of spare machines. Faults that change members need one.
func drawSpareMachines(d draws, o *Options) int {
	most := min(maxSpares, MaxNodes-o.Nodes)
	if o.Nodes > MinNodes {
		most = min(most, 1) // reading back waits for each machine without a member
	}
	asked := slices.ContainsFunc(o.Faults, func(name string) bool { return faultKind(name).changesMembers })
	if most < 1 || len(o.Before) > 0 || len(o.memberArgs) > 0 || !asked && (o.Faults != nil || d.at(forOptions, drawSpares, 0)%costlyOneIn != 0) {
		return 0
	}
	return int(d.between(forOptions, drawSpares, 1, 1, int64(most)+1))
}

// machines returns the number of machines that can run members.
func (p *Plan) machines() int { return p.Nodes + p.Spares }

// drawWork chooses the workloads, two to four unless they are given, and the number of clients for
// each.
func drawWork(d draws, asked []string) []Work {
	names := slices.Clone(asked)
	if asked == nil {
		all := jepsen.KeyWorkloads() // for the others see drawUsers
		for n := d.between(forOptions, drawWorkloads, 0, 2, 5); n > 0; n-- {
			i := d.at(forOptions, drawWorkloads, uint64(n)) % uint64(len(all))
			names = append(names, all[i])
			all = slices.Delete(slices.Clone(all), int(i), int(i)+1)
		}
	}
	// Watches find more bugs than anything else and cost little.
	if asked == nil && d.at(forOptions, drawWorkloads, 99)%2 == 0 && !slices.Contains(names, "watch") {
		names = append(names, "watch")
	}
	out := make([]Work, 0, len(names))
	for i, name := range names {
		out = append(out, Work{Name: name, Clients: int(d.between(forOptions, drawClients+uint64(i), 0, 2, 5))})
	}
	return out
}

// pauseNanos returns the longest pause of a client before an operation, so that all of them
// together reach OpsPerSecond.
func (p *Plan) pauseNanos() int64 {
	clients := 0
	for _, w := range p.Workloads {
		clients += w.Clients
	}
	const answer = 8 * time.Millisecond // about
	return int64(max(2*(time.Duration(clients)*time.Second/time.Duration(max(p.OpsPerSecond, 1))-answer-time.Duration(p.RoundNanos/2)), time.Millisecond))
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
		fmt.Sprintf("latency=%v..%v tail=%d/1000 +%v", d(p.LatencyMinNanos), d(p.LatencyMaxNanos), p.TailPerMille, d(p.TailMaxNanos)),
		fmt.Sprintf("fsync=%v..%v wall-offset=±%v rate=±%dppm", d(p.SyncMinNanos), d(p.SyncMaxNanos), d(p.WallOffsetNanos), p.RatePPM),
		fmt.Sprintf("election=%v tick=%v ring=%d snapshot=%d entries trailing=%d bytes segment=%d bytes",
			k.ElectionTimeout, k.Tick, k.HistoryEvents, k.SnapshotEntries, k.TrailingBytes, k.SegmentBytes),
		fmt.Sprintf("workloads=%s at %d operations per second, timeout=%v bulk=%d bytes",
			strings.Join(work, ","), p.OpsPerSecond, d(p.TimeoutNanos), p.BulkBytes),
		fmt.Sprintf("quiet=%v end=%v schedule=%v", d(p.QuietAtNanos), d(p.EndNanos), p.scheduled()),
	}
	if p.Theme != "" {
		lines = append(lines, "theme="+p.Theme)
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

// scheduled describes the schedule of the members' goroutines.
func (p *Plan) scheduled() string {
	text := p.Priorities.String()
	if p.Punctual {
		text += ", no delayed wake-ups"
	}
	if p.WorkTakesTime {
		text += ", computation takes virtual time"
	}
	return text
}

func memberName(i int) string { return fmt.Sprintf("m%d", i+1) }
