package plan

import (
	"cmp"
	"slices"
	"time"

	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/etcdv3"
	"holdfast/jepsen/suite"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/wal"
)

// Draw returns the plan for a seed. It is a deterministic function of the options, which must be valid.
func Draw(o Options) Plan {
	if o.IsRecoveryRun() {
		return drawRecoveryRun(o)
	}
	if o.IsHarmlessRun() {
		return drawHarmlessRun(o)
	}
	s := seed(o.Seed)
	var p Plan
	kind := o.kind()
	p.drawPhases(s, min(kind.durationFactor*o.Duration, MaxDuration), min(o.Duration/6, longestQuiet))
	p.drawCluster(s, &o)
	p.drawEnvironment(s)
	p.drawScheduling(s, o.Schedule)
	p.drawWorkloads(s, kind, o.Workloads)
	p.InitialPassword = !o.MixedVersions && s.enables("initial password", 55)
	p.UsersFile = !o.MixedVersions && s.enables("users file", 40)
	p.drawClients(s, kind)
	p.drawTimers(s)
	p.drawLog(s)
	p.drawLimits(s)
	p.drawStore(s)
	p.drawSmallBacklogs(s)
	p.drawCrowdedEntries(s)
	p.drawBackup(&o)
	if o.Faults == nil && !o.idle() {
		p.drawSlowdown(s, kind.slowdownPercent)
		p.drawMisreads(s)
	}
	if o.MixedVersions {
		p.drawUpgrades(s)
	}
	p.LivenessMode = o.allowsLivenessMode() && p.Nodes > 1
	p.resolveConflicts()
	p.drawHourlySnapshots(s)
	p.OpsPerSecond = cmp.Or(o.OpsPerSecond, p.OpsPerSecond)
	return p
}

// longestQuiet caps the time for which the clients continue after the last fault.
const longestQuiet = time.Minute

func (p *Plan) drawPhases(s seed, duration, quiet time.Duration) {
	p.QuietAtNanos = int64(duration - quiet)
	p.EndNanos = int64(duration)
	// A lagging member must then catch up without the help of new writes or the snapshots that they trigger.
	if s.enables("silent end", 40) {
		p.EndNanos = p.QuietAtNanos
	}
	p.Lingers = s.enables("linger", 20)
	p.RotatesLeader = s.enables("leader rotation", 60)
	if s.enables("recovery timeout", 33) {
		p.RecoveryTimeoutNanos = int64(uniform(s.stream("recovery timeout"), recovery, 4*recovery))
	}
}

// Domain is the suffix of the host names that are resolved by DNS.
const Domain = ".test"

// drawCluster chooses the size of the cluster, how it is formed, and whether its membership changes.
func (p *Plan) drawCluster(s seed, o *Options) {
	p.Nodes = cmp.Or(o.Nodes, oneOf(s.stream("nodes"), o.kind().clusterSizes...))
	if o.MixedVersions {
		return
	}
	mayForm := o.Nodes == 0 && !o.requires(fault.Spares) && !o.requires(fault.Static) && !o.requires(fault.FixedMembers)
	forms := o.Formation != "" || o.requires(fault.Formation) || mayForm && s.enables("formation", o.kind().formationPercent)
	if forms && !o.idle() {
		p.drawFormation(s, o.Formation)
		p.Formation.WrongFlags = o.Faults == nil && s.enables("wrong flags", 40)
		return
	}
	if o.requires(fault.HostNames) || o.Faults == nil && s.enables("host names", 45) {
		p.Knobs.PeerDomain = Domain
	}
	if o.requires(fault.Spares) || o.Faults == nil && s.enables("membership changes", 52) {
		if o.Nodes == 0 {
			p.Nodes = min(p.Nodes, MaxNodes-2)
		}
		p.Spares = min(uniform(s.stream("spares"), 1, 2), MaxNodes-p.Nodes)
	}
}

// drawEnvironment chooses how the network, the disks and the clocks behave in the absence of faults.
func (p *Plan) drawEnvironment(s seed) {
	r := s.stream("environment")
	p.LatencyMinNanos = int64(80 * time.Microsecond)
	p.LatencyMaxNanos = int64(logUniform(r, 300*time.Microsecond, 6*time.Millisecond))
	p.TailPerMille = logUniform[int64](r, 0, 100)
	p.TailMaxNanos = int64(40 * time.Millisecond)
	p.DatagramPerMille = logUniform(r, 0, 100)
	p.SyncMinNanos = int64(50 * time.Microsecond)
	p.SyncMaxNanos = int64(uniform(r, 200*time.Microsecond, 4*time.Millisecond))
	p.WallOffsetNanos = int64(500 * time.Millisecond)
	p.RatePPM = uniform[int64](r, 0, engine.MaxDriftPPM)
	// Requests then arrive while earlier entries are being committed.
	if s.enables("spinning disks", 20) {
		p.SyncMinNanos = int64(5 * time.Millisecond)
		p.SyncMaxNanos = int64(20 * time.Millisecond)
	}
}

// drawMisreads lets some runs read damaged data. Members mostly read the log from their cache, so these runs have a small one.
func (p *Plan) drawMisreads(s seed) {
	if p.HasSmallLimits() && s.enables("misreads", 30) {
		p.MisreadOneIn = oneOf[int64](s.stream("misread rate"), 8, 16, 64)
		p.reduceLimit(s, logCacheBytes)
	}
}

func (p *Plan) drawScheduling(s seed, schedule string) {
	p.Priorities = drawPriorities(s, schedule)
	// A delayed goroutine waits for the clock, so only a member without delays keeps working while its clock is stopped.
	p.NoDelays = !s.enables("delays", 60)
	p.Preempts = !p.NoDelays && s.enables("preemption", 65)
	p.PreemptsOften = p.Preempts && s.enables("frequent preemption", 40)
	p.WorkTakesTime = s.enables("CPU costs", 20)
}

// drawWorkloads chooses the workloads, unless names specifies them, and the number and speed of their clients.
func (p *Plan) drawWorkloads(s seed, kind runKind, names []string) {
	if names == nil {
		names = drawWorkloadNames(s, kind)
	}
	p.Workloads = make([]Work, 0, len(names))
	for _, name := range names {
		r := s.stream("clients of " + name)
		work := Work{Name: name, Clients: oneOf(r, 2, 3, 3, 4, 6), Boost: oneOf(r, 1, 1, 2, 4)}
		if name == etcdv2.AccessWorkload {
			work.Clients = uniform(r, 3, 4) // one for each of its roles
		}
		p.Workloads = append(p.Workloads, work)
	}
}

func drawWorkloadNames(s seed, kind runKind) []string {
	var names []string
	include := func(percent int, candidates ...string) {
		for _, name := range candidates {
			if s.enables("workload "+name, percent) {
				names = append(names, name)
			}
		}
	}
	if s.enables("v2", 80) {
		include(40, etcdv2.KeyWorkloads()...)
	}
	if s.enables("v3", kind.v3Percent) {
		include(55, suite.V3Workloads()...)
	}
	if len(names) == 0 {
		names = append(names, oneOf(s.stream("only workload"), "register", "cas", "v3-kv"))
	}
	for r := s.stream("fewer workloads"); len(names) > kind.maxWorkloads; {
		i := r.IntN(len(names))
		names = slices.Delete(names, i, i+1)
	}
	// These workloads accompany the others.
	include(kind.pollPercent, "poll")
	include(kind.usersPercent, etcdv2.AccessWorkload)
	// A fault run rarely draws any particular workload, but it is the most likely to interrupt a repair.
	if !slices.Contains(names, etcdv3.RepairWorkload) && s.enables("additional repairs", 15) {
		names = append(names, etcdv3.RepairWorkload)
	}
	return names
}

// drawClients chooses the behavior that is common to all clients.
func (p *Plan) drawClients(s seed, kind runKind) {
	// Every node adds to the cost of an operation.
	p.OpsPerSecond = logUniform(s.stream("rate"), kind.highestRate/4, kind.highestRate) / int64(p.Nodes)
	p.AimedRequests = s.enables("aimed requests", 75)
	// With long timeouts, clients are still waiting when a paused leader resumes. Short timeouts fill its log with
	// abandoned requests.
	p.TimeoutNanos = int64(uniform(s.stream("timeout"), 800*time.Millisecond, 3500*time.Millisecond))
	if s.enables("short timeouts", 35) {
		p.TimeoutNanos = int64(uniform(s.stream("timeout"), 100*time.Millisecond, 300*time.Millisecond))
	}
	if s.enables("large values", 60) {
		p.BulkBytes = logUniform[int64](s.stream("value size"), 300, 3000)
	}
	p.LongestValues = s.enables("values at the size limit", 1)
	if s.enables("bursts", 25) {
		p.RoundNanos = int64(logUniform(s.stream("burst interval"), 40*time.Millisecond, 320*time.Millisecond))
	}
	if s.enables("small receive window", 35) {
		p.drawClientWindow(s)
	}
	p.Restores = s.enables("restores", 33)
	if p.Restores {
		p.RestoreBoost = uniform(s.stream("restore rate"), 1, 3)
	}
	p.Backups = s.enables("backups", 25)
}

// drawClientWindow chooses a small receive window, with which slow readers block the member. It still fits an event with two
// large values, or streams would fall behind.
func (p *Plan) drawClientWindow(s seed) {
	p.ClientWindow = 2*p.BulkBytes + uniform[int64](s.stream("receive window"), 400, 4<<10)
}

var replicaDefaults = node.DefaultReplicaConfig()

// drawTimers chooses the members' timeouts and intervals.
func (p *Plan) drawTimers(s seed) {
	r := s.stream("timers")
	k := &p.Knobs
	k.ElectionTimeout = uniform(r, 300*time.Millisecond, 600*time.Millisecond)
	k.Tick = uniform(r, 100*time.Millisecond, 500*time.Millisecond)
	// The default interval exceeds the lifetime of most streams.
	k.ProgressInterval = logUniform(r, 100*time.Millisecond, 2*k.Tick)
	p.UnequalKnobs = s.enables("unequal settings", 25)
	if s.enables("frequent heartbeats", 20) {
		k.HeartbeatInterval = uniform(s.stream("heartbeats"), 30*time.Millisecond, k.ElectionTimeout/5)
	}
	if s.enables("short logins", 30) {
		k.LoginTimeout = uniform(s.stream("logins"), time.Second, 3*time.Second)
	}
	if s.enables("gRPC pings", 25) {
		k.PingInterval = time.Second
	}
}

// drawLog chooses how the members store and truncate their logs. Without snapshots, a restart replays a long log. With
// frequent snapshots, a member needs a snapshot after even a brief absence.
func (p *Plan) drawLog(s seed) {
	k := &p.Knobs
	k.SegmentBytes = wal.DefaultSegmentBytes
	if s.enables("small segments", 80) {
		k.SegmentBytes = logUniform(s.stream("segment size"), 512, 32<<10)
	}
	k.SnapshotEntries = replicaDefaults.SnapshotEntries
	k.SnapshotBytes = replicaDefaults.SnapshotBytes
	k.SnapshotCheck = logUniform(s.stream("snapshot check"), 100*time.Millisecond, 800*time.Millisecond)
	if s.enables("snapshots by count", 65) {
		r := s.stream("snapshot count")
		k.SnapshotEntries = oneOf(r, uniform[uint64](r, 1, 3), logUniform[uint64](r, 4, 256))
	}
	if s.enables("snapshots by size", 25) {
		k.SnapshotBytes = logUniform[uint64](s.stream("snapshot size"), 2<<10, 64<<10)
	}
	k.TrailingBytes = 1
	if s.enables("trailing entries", 50) {
		k.TrailingBytes = logUniform[uint64](s.stream("trailing size"), 256, 16<<10)
	}
}

// drawStore chooses the quota, the limits of v3 requests, and how much history the store keeps.
func (p *Plan) drawStore(s seed) {
	k := &p.Knobs
	k.HistoryEvents = logUniform(s.stream("v2 history"), 8, kernel.DefaultHistoryEvents)
	repairs := slices.ContainsFunc(p.Workloads, func(w Work) bool { return w.Name == etcdv3.RepairWorkload })
	if s.enables("quota", 35) || repairs && s.enables("repairs near the quota", 25) {
		k.QuotaBytes = p.BulkBytes + logUniform[int64](s.stream("quota"), 3<<10, 24<<10)
		if s.enables("capacities", 60) {
			p.MinCapacityBytes = 3 << 10
		}
	}
	// Large watch responses are then split into fragments.
	if s.enables("small v3 requests", 30) {
		k.RequestBytes = logUniform(s.stream("v3 request size"), 2<<10, 8<<10)
	}
	if s.enables("short transactions", 20) {
		k.TxnOps = uniform(s.stream("transaction length"), 4, 16)
	}
	// In the other runs, the checkers can tell whether each compaction error is justified.
	if !s.enables("automatic compaction", 40) {
		return
	}
	r := s.stream("automatic compaction")
	p.reduceLimit(s, v3HistoryDivisor)
	p.reduceLimit(s, v3MinReserve)
	p.reduceLimit(s, oneOf(r, v3BlockEvents, v3BlockBytes))
	switch r.IntN(3) {
	case 0:
		k.RetentionTime = uniform(r, 20*time.Millisecond, time.Second)
	case 1:
		k.RetentionRevisions = uniform[int64](r, 1, 8)
	default:
		p.reduceLimit(s, v3DefaultRetention)
	}
}
