package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/etcdv2"
	"holdfast/sim/client"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/limits"
)

// Plan holds all parameters of a run except its faults (see Schedule). All times are virtual. A decision log contains
// the whole plan, which a replay uses unchanged.
type Plan struct {
	Nodes int `json:"nodes"`
	// Mutant is the ID of the mutant to enable, if any. Draw does not set it.
	Mutant string `json:"mutant,omitempty"`
	// Spares is the number of machines that initially have no member. Runs with spares change the cluster's membership.
	// Mixed-version runs have none.
	Spares int `json:"spares,omitempty"`
	// Formation specifies how the nodes discover their cluster. The zero value is a static cluster.
	Formation Formation `json:"formation,omitzero"`
	// InitialPassword gives all members --initial-root-password-file, if the rest of the plan allows it; see HasInitialPassword.
	InitialPassword bool `json:"initial_password,omitempty"`
	// UsersFile gives the members --users-file, and changes their files during the run; see HasUsersFile.
	UsersFile bool `json:"users_file,omitempty"`
	// Segment latency is uniform between Min and Max, scaled by a per-link factor. TailPerMille of the segments are
	// delayed by up to an additional TailMax.
	LatencyMinNanos int64 `json:"latency_min"`
	LatencyMaxNanos int64 `json:"latency_max"`
	TailPerMille    int64 `json:"tail_per_mille"`
	TailMaxNanos    int64 `json:"tail_max"`
	// DatagramPerMille is the share of the gossip packets that are lost. Equal shares are duplicated and reordered.
	DatagramPerMille int `json:"datagram_per_mille,omitempty"`
	// The duration of an fsync is uniform between Min and Max.
	SyncMinNanos int64 `json:"sync_min"`
	SyncMaxNanos int64 `json:"sync_max"`
	// Wall clocks are offset by up to WallOffsetNanos in either direction. The members' monotonic clocks drift by up to
	// RatePPM parts per million.
	WallOffsetNanos int64 `json:"wall_offset"`
	RatePPM         int64 `json:"rate_ppm"`

	// Slowdown, if set, makes all members slow until the end of the run.
	Slowdown Slowdown `json:"slowdown,omitzero"`

	Knobs note.Knobs `json:"knobs"`
	// UnequalKnobs gives the members different settings, as during a rolling change of the flags. See KnobsOf.
	UnequalKnobs bool `json:"unequal_knobs,omitempty"`
	// MinCapacityBytes, if not 0, gives each start of a member a random capacity between this value and twice
	// Knobs.QuotaBytes.
	MinCapacityBytes int64 `json:"min_capacity,omitempty"`

	Workloads []Work `json:"workloads"`
	// OpsPerSecond is the target rate across all clients.
	OpsPerSecond int64 `json:"ops_per_second"`
	// AimedRequests makes clients also send requests to a node as soon as a fault has affected it, or its role has changed.
	AimedRequests bool `json:"aimed_requests,omitempty"`
	// TimeoutNanos is the clients' request timeout. It is often longer than an election.
	TimeoutNanos int64 `json:"timeout"`
	// BulkBytes is the size of the occasional large value. Zero means that all values are small.
	BulkBytes int64 `json:"bulk"`
	// LongestValues makes clients write a few values at the store's size limit or one byte over it.
	LongestValues bool `json:"longest_values,omitempty"`

	// Restores makes clients restore the snapshots they have saved.
	Restores bool `json:"restores,omitempty"`
	// RestoreBoost multiplies the rate of restores. Zero means 1.
	RestoreBoost int `json:"restore_boost,omitempty"`

	// Backups makes clients back up and restore tables.
	Backups bool `json:"backups,omitempty"`

	// ClientWindow is the clients' receive window in bytes. Zero means engine.DefaultWindow.
	ClientWindow int64 `json:"client_window,omitempty"`

	// RoundNanos, if nonzero, makes clients start their operations in bursts at this interval.
	RoundNanos int64 `json:"round,omitempty"`

	// Priorities configures goroutine scheduling in the members.
	Priorities Priorities `json:"priorities,omitzero"`
	// Preempts enables the preemption points in the members.
	Preempts bool `json:"preempts,omitempty"`
	// PreemptsOften enables all preemption points, and makes goroutines sleep at them more often. It requires Preempts.
	PreemptsOften bool `json:"preempts_often,omitempty"`
	// NoDelays disables goroutine delays in the members.
	NoDelays bool `json:"no_delays,omitempty"`

	// WorkTakesTime makes long computations in the members consume virtual time, at a cost that varies by process.
	WorkTakesTime bool `json:"work_takes_time,omitempty"`

	// MisreadOneIn, if nonzero, is the inverse probability that a running member's read of its log or of a snapshot has a
	// flipped bit, until the quiet period.
	MisreadOneIn int64 `json:"misread_one_in,omitempty"`

	// Limits lists the store's limits that are reduced.
	Limits []limits.Value `json:"limits,omitempty"`

	// Skips lists operations that clients omit. Only package sim/shrink sets it.
	Skips []Skip `json:"skips,omitempty"`

	// Upgrades holds the time at which each member is killed and restarted on the current version, keeping its disk. A
	// time of 0 means that it starts on the current version, and Never that it is not upgraded. Upgrades is empty in a
	// single-version run.
	Upgrades []int64 `json:"upgrades,omitempty"`

	// RecoveryTimeoutNanos, if nonzero, limits how long an episode waits for the cluster to recover after the last disruption.
	// Without a limit, no later fault can hide that the cluster is stuck. With one, faults continue in a cluster that forms
	// late or has lost a server.
	RecoveryTimeoutNanos int64 `json:"recovery_timeout,omitempty"`

	QuietAtNanos int64 `json:"quiet_at"` // start of the quiet period (phase two), in which no faults are injected
	EndNanos     int64 `json:"end_at"`   // clients start no new operations after this time
	// RecoveryRun makes each fault last until the other members have recovered from it, and measures how long that takes.
	RecoveryRun bool `json:"recovery_run,omitempty"`
	// HarmlessRun makes every failed request, canceled watch, lost lease and election a violation.
	HarmlessRun bool `json:"harmless_run,omitempty"`
	// LivenessMode heals only a majority of the members at the start of the quiet period, and the others once that
	// majority has recovered.
	LivenessMode bool `json:"liveness_mode,omitempty"`
	// Lingers delays the read-back even if the cluster has settled. Keys and leases then expire in an
	// idle cluster, and slow timers fire.
	Lingers bool `json:"lingers,omitempty"`
	// RotatesLeader makes each voter the leader in turn after the read-back.
	RotatesLeader bool `json:"rotates_leader,omitempty"`
}

// Skip is a range of operations that one client omits.
type Skip = client.Skip

// provides reports whether the plan meets a requirement of an action or event.
func (p *Plan) provides(needs fault.Requirement) bool {
	switch needs {
	case fault.Spares:
		return p.Spares > 0
	case fault.Static:
		return !p.Forms()
	case fault.FixedMembers:
		return p.Spares == 0 && !p.Forms()
	case fault.Formation:
		return p.Forms()
	case fault.HostNames:
		return p.Forms() || p.Knobs.PeerDomain != ""
	case fault.Restores:
		return p.Restores || p.Backups
	case fault.Backups:
		return p.Backups
	case fault.Users:
		return p.HasUsers()
	case fault.SnapshotLocation:
		return p.Knobs.Schedule.Enabled()
	}
	return true
}

// HasUsers reports whether the clients create users and authenticate.
func (p *Plan) HasUsers() bool {
	return slices.ContainsFunc(p.Workloads, func(w Work) bool { return w.Name == etcdv2.AccessWorkload })
}

// Work specifies a workload and the number of clients that run it concurrently.
type Work struct {
	Name    string `json:"name"`
	Clients int    `json:"clients"`
	// Boost multiplies the clients' request rate. Zero means 1.
	Boost int `json:"boost,omitempty"`
}

// KnobsOf returns the settings of the machine with the given index. No member has a longer election timeout than p.Knobs.
func (p *Plan) KnobsOf(machine int) note.Knobs {
	k := p.Knobs
	if p.UnequalKnobs && machine%2 == 1 {
		k.ElectionTimeout = k.ElectionTimeout * 2 / 3
		k.SnapshotEntries *= 16
	}
	return k
}

// Machines returns the number of machines that can run members.
func (p *Plan) Machines() int { return p.Nodes + p.Spares }

// PauseNanos returns the maximum pause between a client's operations that yields a total rate of OpsPerSecond. It
// must be divided by the boost of the client's workload.
func (p *Plan) PauseNanos() int64 {
	clients := 0
	for _, w := range p.Workloads {
		clients += w.Clients * max(w.Boost, 1)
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
	if p.Slowdown.Step() > 0 {
		lines = append(lines, fmt.Sprintf("from %v on, %v", milliseconds(p.Slowdown.AtNanos), p.Slowdown))
	}
	if p.LivenessMode {
		lines = append(lines, "liveness mode: only a majority is healed at first")
	}
	if p.HarmlessRun {
		lines = append(lines, "harmless run: the faults must cause nothing but delays")
	}
	if p.RecoveryRun {
		lines = append(lines, "recovery run: each fault lasts until the other members have recovered from it")
	}
	if k.PeerDomain != "" {
		lines = append(lines, "peer URLs have host names")
	}
	if p.MisreadOneIn > 0 {
		lines = append(lines, fmt.Sprintf("one in %d reads of the log or a snapshot has a flipped bit", p.MisreadOneIn))
	}
	if p.Lingers {
		lines = append(lines, "the cluster stays idle before the read-back")
	}
	if p.RotatesLeader {
		lines = append(lines, "each voter leads in turn after the read-back")
	}
	if p.UnequalKnobs {
		lines = append(lines, "every second member has a shorter election timeout and takes fewer snapshots")
	}
	if p.Mutant != "" {
		lines = append(lines, "mutant="+p.Mutant)
	}
	if p.Forms() {
		lines = append(lines, p.Formation.String())
	}
	if p.HasInitialPassword() {
		lines = append(lines, "the members have an initial root password")
	}
	if p.HasUsersFile() {
		lines = append(lines, "the members have a users file, whose versions reach them at different times")
	}
	if p.AimedRequests {
		lines = append(lines, "clients aim requests at the nodes that faults affect")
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
	if p.MinCapacityBytes > 0 {
		lines = append(lines, fmt.Sprintf("each start of a member draws a capacity of at least %d bytes", p.MinCapacityBytes))
	}
	if k.RetentionTime > 0 || k.RetentionRevisions > 0 {
		lines = append(lines, "retention="+k.Retention().String())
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
	if s := k.Schedule; s.Enabled() {
		lines = append(lines, fmt.Sprintf("snapshot-interval=%v snapshot-log-interval=%v snapshot-retain=%d", s.Interval, s.LogInterval, s.Retain))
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

// MemberName returns the name of the machine with the given index, starting with "m1".
func MemberName(i int) string { return fmt.Sprintf("m%d", i+1) }
