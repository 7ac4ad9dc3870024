package bench

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

type benchmark struct {
	name string
	// against lists the protocols of the stores that the benchmark can be compared with, in addition to another
	// Holdfast build.
	against []Protocol
	// optional lets the benchmark measure Holdfast alone if there is no store to compare with.
	optional bool
	run      func(context.Context, *runner) error
}

var (
	v2Only  = []Protocol{EtcdV2}
	v3Only  = []Protocol{EtcdV3}
	anyEtcd = []Protocol{EtcdV2, EtcdV3}
)

// The limits of costs that are well below etcd's, slightly below, and above or varying around it.
var (
	belowEtcd = Threshold{MaxRatio: 1}
	nearEtcd  = Threshold{MaxRatio: 1.2}
	aboveEtcd = Threshold{MaxRatio: 1.6}
)

// restartLimit allows for verifying all data and loading it into memory, whereas etcd maps its database file.
var restartLimit = Threshold{MaxRatio: 3}

var storeLimits = largeStoreLimits{peak: belowEtcd, usage: nearEtcd, restart: restartLimit, replacement: aboveEtcd, backup: aboveEtcd}

// The delays of the latency/ benchmarks.
var (
	zones          = delays{roundTrip: 2 * time.Millisecond, sync: 3 * time.Millisecond}
	slowDisks      = delays{sync: 20 * time.Millisecond}
	regions        = delays{roundTrip: 40 * time.Millisecond}
	distantAndSlow = delays{roundTrip: 100 * time.Millisecond, sync: 50 * time.Millisecond}
	slowDiskInZone = delays{roundTrip: zones.roundTrip, sync: 100 * time.Millisecond}
)

// latencyCases are the loads of each latency/ benchmark.
var latencyCases = []latencyCase{
	{workload: Put, clients: 1},
	{workload: Put, clients: 64},
	{workload: Put, clients: 64, rate: 200},
	{workload: Put, clients: 64, rate: 200, follower: true},
	{workload: QuorumGet, clients: 1, follower: true},
	{workload: QuorumGet, clients: 64, rate: 200},
	{workload: QuorumGet, clients: 64, rate: 200, follower: true},
}

// latencyLimit rejects a median latency that is both 10% and 2 ms above etcd's.
var latencyLimit = Threshold{MaxRatio: 1.1, Tolerance: 2}

// benchmarks is the table of all benchmarks and their thresholds.
//
// The thresholds catch regressions, and are not goals. Each allows a result at least 15% worse than the one in
// docs/reference/performance.md, except latencyLimit, whose delays are injected and vary little.
var benchmarks = slices.Concat(
	loadBenchmarks([]loadCase{
		{members: 3, workload: Put, clients: 64, minRate: 1},
		{members: 3, workload: Put, clients: 1, follower: true, minRate: 0.85},
		{members: 1, workload: Get, clients: 64, minRate: 1},
		{members: 3, workload: QuorumGet, clients: 1, minRate: 2.0},
		{members: 3, workload: QuorumGet, clients: 64, minRate: 1},
		{members: 1, workload: Watch, minRate: 1},
		{members: 1, workload: WatchStream, minRate: 1},

		{v3: true, members: 3, workload: Put, clients: 64, minRate: 1.25, minPerCPU: 1.8},
		{v3: true, members: 3, workload: Update, clients: 64, minRate: 1.35, minPerCPU: 1.85},
		{v3: true, members: 3, workload: QuorumGet, clients: 64, minPerCPU: 1.15},
		{v3: true, members: 1, workload: Watch, minPerCPU: 1.3},
		{v3: true, members: 1, workload: WatchStream, minPerCPU: 1.0},
	}),
	[]benchmark{
		latencyBenchmark("zones", environment{members: 3, delays: zones}),
		latencyBenchmark("slow-disks", environment{members: 3, delays: slowDisks}),
		latencyBenchmark("regions", environment{members: 3, delays: regions}),
		latencyBenchmark("five-regions", environment{members: 5, delays: regions}),
		latencyBenchmark("slow-follower", environment{members: 3, delays: zones, outlier: distantAndSlow}),
		latencyBenchmark("follower-disk", environment{members: 3, delays: zones, outlier: slowDiskInZone, servesFromOutlier: true}),

		{name: "v3/large-range", against: v3Only, run: overV3(largeRange(largeRangeLimits{count: 0.04, page: 0.12, peak: 0.45}))},
		{name: "v3/many-permissions", against: v3Only, run: manyPermissions(belowEtcd)},

		{name: "command/lists", against: v3Only, run: overV3(commandLists([]commandCase{
			{name: "get", args: []string{"get"}, linesPerKey: 2, limit: belowEtcd},
			{name: "get --keys-only", args: []string{"get", "--keys-only"}, linesPerKey: 2, limit: belowEtcd},
			{name: "get as JSON", args: []string{"get"}, limit: belowEtcd},
			{name: "watch of past events", args: []string{"watch", "--rev=1"}, linesPerKey: 3, isWatch: true, limit: belowEtcd},
		}))},

		{name: "recovery/failover", against: anyEtcd, run: failover(Threshold{MaxRatio: 0.1})},
		{name: "recovery/start", against: anyEtcd, run: emptyStart(Threshold{MaxExcess: 0.3})},
		{name: "recovery/catch-up", against: v2Only, run: catchUp(Threshold{MaxExcess: 0.5})},

		{name: "cluster/idle", against: anyEtcd, run: idleCost},

		largeBenchmark("kubernetes", kubernetes(kubernetesLimits{
			usage:       nearEtcd,
			slowest:     belowEtcd,
			restart:     restartLimit,
			replacement: aboveEtcd,
		})),
		largeBenchmark("store", largeStore(1, storeLimits)),
		largeBenchmark("cluster", largeStore(3, storeLimits)),
		largeBenchmark("old-revision", oldRevision(belowEtcd)),
		largeBenchmark("prefix-watches", prefixWatches(belowEtcd)),
		largeBenchmark("deletion", largeDeletion(belowEtcd)),
		largeBenchmark("values", largeValues(aboveEtcd)),
		largeBenchmark("leases", keepAlives(aboveEtcd)),
		// These limits are requirements, so they do not follow the results.
		largeBenchmark("backup", continuousBackup(backupLimits{
			efficiency: Threshold{MinRatio: 0.95},
			speed:      Threshold{MinRatio: 3},
			peak:       Threshold{MaxRatio: 1.3},
		})),
	},
)

// Sizes holds the sizes and durations of the benchmarks other than load/.
type Sizes struct {
	Rounds     int           // number of failovers, and of starts without data, per store
	Rejoins    int           // repetitions of the catch-up
	MissedKeys int           // keys written while a follower is down
	RangeKeys  int           // keys under the prefix that is counted and listed
	Lists      int           // repetitions of the concurrent full lists
	Settle     time.Duration // idle time before or during a resource usage measurement

	CommandKeys int // keys that the command lists
	Permissions int // permission ranges of the user in v3/many-permissions

	LatencySlices int           // time slices per store and load in the latency/ benchmarks
	LatencySlice  time.Duration // length of each

	Objects        int // objects in the Kubernetes cluster, and keys that are read at an old revision or backed up
	LargeObjects   int // objects in the large store
	DeletedObjects int // objects that are deleted in one revision
	PrefixWatches  int // watches on distinct prefixes
	LargePuts      int // puts of 1 MB per sample
	Leases         int // leases, each of which is renewed once per sample
	Repeats        int // samples per store in command/lists, and in the large/ benchmarks that run both stores together
}

// FullSizes returns the default sizes.
func FullSizes() Sizes {
	return Sizes{
		Rounds:     20,
		Rejoins:    3,
		MissedKeys: 100_000,
		Settle:     20 * time.Second,
		RangeKeys:  200_000,
		Lists:      3,

		CommandKeys: 30_000,
		Permissions: 3_000,

		LatencySlices: 5,
		LatencySlice:  300 * time.Millisecond,

		Objects:        100_000,
		LargeObjects:   400_000,
		DeletedObjects: 12_000,
		PrefixWatches:  10_000,
		LargePuts:      150,
		Leases:         10_000,
		Repeats:        3,
	}
}

// Scale returns s with the sizes of the large/ benchmarks multiplied by factor. The deletion keeps its
// size, because it must exceed 256 MiB, the history that Holdfast always retains.
func (s Sizes) Scale(factor float64) Sizes {
	for _, size := range []*int{&s.Objects, &s.LargeObjects, &s.PrefixWatches, &s.LargePuts, &s.Leases} {
		*size = max(1, int(float64(*size)*factor))
	}
	return s
}

// A loadCase compares two stores under one load.
type loadCase struct {
	v3       bool // the clients use the v3 API
	members  int
	follower bool // the clients connect to a follower instead of the leader
	workload Workload
	clients  int
	// Thresholds for throughput and for throughput per CPU second, as ratios to etcd.
	minRate, minPerCPU float64
}

func loadBenchmarks(cases []loadCase) (list []benchmark) {
	for _, c := range cases {
		l := c.apply(DefaultLoad())
		name := strings.Replace(l.name(), "/", "/"+plural(c.members, "member")+"/", 1)
		if c.follower {
			name += "/follower"
		}
		b := benchmark{name: "load/" + name, against: v2Only, run: c.run}
		if c.v3 {
			b = benchmark{name: "v3/" + name, against: v3Only, run: overV3(c.run)}
		}
		list = append(list, b)
	}
	return list
}

func latencyBenchmark(name string, e environment) benchmark {
	return benchmark{name: "latency/" + name, against: v3Only, optional: true, run: e.run}
}

func largeBenchmark(name string, run func(context.Context, *runner) error) benchmark {
	return benchmark{name: "large/" + name, against: v3Only, optional: true, run: overV3(run)}
}

// overV3 makes the clients of a benchmark use the v3 API on both sides.
func overV3(run func(context.Context, *runner) error) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		r.v3 = true
		return run(ctx, r)
	}
}

func (c loadCase) apply(l Load) Load {
	l.Workload = c.workload
	l.Clients = c.clients
	return l
}

func (c loadCase) run(ctx context.Context, r *runner) error {
	rows := loadRows(c.workload)
	switch {
	case r.MinRatio > 0:
		rows.perCPU.MinRatio = r.MinRatio
		rows.rate.MinRatio = r.MinRatio
	case r.againstEtcd():
		rows.rate.MinRatio = c.minRate
		rows.perCPU.MinRatio = c.minPerCPU
	}
	r.addRows(rows.rate, rows.perCPU, rows.p99)
	stores, err := r.startAll(ctx, c.members)
	if err != nil {
		return err
	}
	var generators []*generator
	for _, s := range stores {
		member, followers, err := s.roles(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Title, err)
		}
		if c.follower {
			member = followers[0]
		}
		generators = append(generators, newGenerator(s.target(member)))
	}
	results, err := measure(ctx, c.apply(r.load()), generators...)
	rows.record(results)
	return err
}
