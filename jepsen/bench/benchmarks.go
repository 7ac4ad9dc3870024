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
	// Holdfast build. If it is empty, the benchmark measures Holdfast alone.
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

// atMostEtcd requires that a cost is no higher than etcd's.
var atMostEtcd = Threshold{MaxRatio: 1}

// benchmarks is the table of all benchmarks and their thresholds.
//
// The thresholds catch regressions. Each limit on a ratio to etcd allows a result about 20% worse than the one at
// its calibration. Limits on times of a few milliseconds have a wider margin. The exceptions are design goals:
// the efficiency of v3 writes, and the limits of the large/ and capacity benchmarks.
var benchmarks = slices.Concat(
	loadBenchmarks([]loadCase{
		{members: 1, workload: Put, clients: 1, minRate: 0.85},
		{members: 1, workload: Put, clients: 8, minRate: 1.0},
		{members: 1, workload: Put, clients: 64, minRate: 1.7, minPerCPU: 1.8},
		{members: 1, workload: Put, clients: 256, minRate: 2.0},
		{members: 3, workload: Put, clients: 64, minRate: 1.8},
		{members: 3, workload: Put, clients: 256, minRate: 2.15},
		{members: 3, workload: Put, clients: 1, follower: true, minRate: 0.85},
		{members: 3, workload: Put, clients: 64, rate: 4000, maxP99: 1.15},
		{members: 1, workload: Get, clients: 64, minRate: 1.0},
		{members: 1, workload: QuorumGet, clients: 64, minRate: 2.25},
		{members: 3, workload: QuorumGet, clients: 1, minRate: 2.0},
		{members: 3, workload: QuorumGet, clients: 64, minRate: 3.2},
		{members: 1, workload: TTL, clients: 32, minRate: 1.5},
		{members: 1, workload: CAS, clients: 16, minRate: 1.5},
		{members: 1, workload: Watch, minRate: 1.6},
		{members: 1, workload: WatchStream, minRate: 1.1},

		{v3: true, members: 1, workload: Put, clients: 64, minRate: 1.25, minPerCPU: 2.5},
		{v3: true, members: 3, workload: Put, clients: 64, minRate: 1.25, minPerCPU: 3},
		{v3: true, members: 1, workload: Update, clients: 64, minRate: 1.25, minPerCPU: 2.5},
		{v3: true, members: 3, workload: Update, clients: 64, minRate: 1.35, minPerCPU: 3},
		{v3: true, members: 1, workload: QuorumGet, clients: 64, minPerCPU: 1.75},
		{v3: true, members: 3, workload: QuorumGet, clients: 64, minPerCPU: 1.15},
		{v3: true, members: 1, workload: Watch, minPerCPU: 1.5},
		{v3: true, members: 1, workload: WatchStream, minPerCPU: 1.0},
	}),
	[]benchmark{
		{name: "v3/large-range", against: v3Only, run: overV3(largeRange(largeRangeLimits{count: 0.04, page: 0.12, peak: 0.45}))},

		{name: "load/bare-http", against: nil, run: bareHTTP(Threshold{MinRatio: 0.5})},

		{name: "recovery/failover", against: anyEtcd, run: failover(Threshold{MaxRatio: 0.1})},
		{name: "recovery/start", against: anyEtcd, run: emptyStart(Threshold{MaxRatio: 0.2})},
		{name: "recovery/rejoin", against: v2Only, run: rejoin(Threshold{MaxExcess: 0.5}, Threshold{Max: 0.5})},
		{name: "recovery/catch-up", against: v2Only, run: catchUp(Threshold{MaxExcess: 0.5}, Threshold{Max: 0.5})},

		{name: "cluster/replication-lag", against: v2Only, run: replicationLag(Threshold{MaxRatio: 2})},
		{name: "cluster/idle", against: anyEtcd, run: idleCost},
		{name: "cluster/stable-leader", against: nil, run: stableLeader},

		largeBenchmark("kubernetes", kubernetes(atMostEtcd)),
		largeBenchmark("store", largeStore(largeStoreLimits{memory: atMostEtcd, disk: atMostEtcd, other: atMostEtcd})),
		largeBenchmark("old-revision", oldRevision(atMostEtcd)),
		largeBenchmark("prefix-watches", prefixWatches(atMostEtcd)),
		largeBenchmark("deletion", largeDeletion(atMostEtcd)),
		largeBenchmark("values", largeValues(atMostEtcd)),
		largeBenchmark("leases", keepAlives(atMostEtcd)),

		// The load of large/store, with absolute limits. They are meant for gigabytes, where fixed costs are negligible.
		{
			name:    "capacity",
			against: nil,
			run: overV3(largeStore(largeStoreLimits{
				memory: Threshold{Max: 2},
				disk:   Threshold{Max: 3},
				stall:  Threshold{Max: 250},
			})),
		},

		// A put copies one page per level of the tree. Starts and snapshots have a fixed cost, which
		// dominates in small stores.
		{name: "scaling/keys", against: nil, run: scaleKeys(growth{max: 2}, growth{from: 100_000, max: 1.5, perUnit: true})},
		// With fewer than 64 clients, the cost of batches and wake-ups is not yet amortized.
		{name: "scaling/clients", against: nil, run: scaleClients(growth{from: 64, max: 1.5})},
		// For small values, the cost of the request outweighs the cost of the bytes.
		{name: "scaling/values", against: nil, run: scaleValues(growth{from: 64 << 10, max: 1.5, perUnit: true})},
		{
			name:    "scaling/idle-watches",
			against: nil,
			run:     scaleIdleWatches(growth{max: 1.3}, growth{from: 10_000, max: 1.3, perUnit: true}),
		},
		// With few watchers, the cost of the write outweighs the cost of the events.
		{name: "scaling/watchers", against: nil, run: scaleWatchers(growth{from: 100, max: 1.5})},
	},
)

// Sizes holds the sizes and durations of the benchmarks other than load/.
type Sizes struct {
	Rounds       int             // number of failovers, and of starts without data, per store
	Rejoins      int             // repetitions of each downtime, and of the catch-up
	Downtimes    []time.Duration // how long a follower stays down
	MissedKeys   int             // keys written while a follower is down
	SingleWrites int             // writes used to measure replication lag
	StableFor    time.Duration   // how long the leader must survive a full load
	RangeKeys    int             // keys under the prefix that is counted and listed
	Lists        int             // repetitions of the concurrent full lists
	Settle       time.Duration   // idle time before or during a resource usage measurement

	Objects        int // objects in the Kubernetes cluster, and keys that are read at an old revision
	LargeObjects   int // objects in the large store
	DeletedObjects int // objects that are deleted in one revision
	PrefixWatches  int // watches on distinct prefixes
	LargePuts      int // puts of 1 MB per sample
	Leases         int // leases, each of which is renewed once per sample
	Repeats        int // samples per store in the large/ benchmarks that run both stores together

	// Parameter values for the scaling benchmarks, in increasing order. ClusterWatches are spread over four members,
	// because a member accepts only 16,384 connections.
	Keys, Clients, ValueBytes, MemberWatches, ClusterWatches, Watchers []int
}

// FullSizes returns the sizes at which the thresholds were calibrated.
func FullSizes() Sizes {
	return Sizes{
		Rounds:       20,
		Rejoins:      3,
		Downtimes:    []time.Duration{30 * time.Second, 75 * time.Second, 130 * time.Second},
		MissedKeys:   100_000,
		SingleWrites: 100,
		StableFor:    5 * time.Minute,
		Settle:       20 * time.Second,
		RangeKeys:    200_000,
		Lists:        3,

		Objects:        100_000,
		LargeObjects:   300_000,
		DeletedObjects: 12_000,
		PrefixWatches:  10_000,
		LargePuts:      150,
		Leases:         10_000,
		Repeats:        3,

		Keys:           []int{10_000, 30_000, 100_000, 300_000, 1_000_000, 3_000_000},
		Clients:        []int{1, 8, 64, 256, 1000, 2000},
		ValueBytes:     []int{16, 256, 4 << 10, 64 << 10, 1 << 20},
		MemberWatches:  []int{1, 100, 1000, 10_000, 16_000},
		ClusterWatches: []int{4, 1000, 10_000, 50_000},
		Watchers:       []int{1, 10, 100, 1000},
	}
}

// Scale returns s with the sizes of the large/ and capacity benchmarks multiplied by factor. The deletion keeps its
// size, because it must exceed 256 MiB, the history that Holdfast always retains.
func (s Sizes) Scale(factor float64) Sizes {
	for _, size := range []*int{&s.Objects, &s.LargeObjects, &s.PrefixWatches, &s.LargePuts, &s.Leases} {
		*size = max(1, int(float64(*size)*factor))
	}
	return s
}

// A loadCase compares two stores under one load.
type loadCase struct {
	v3            bool // the clients use the v3 API
	members       int
	follower      bool // the clients connect to a follower instead of the leader
	workload      Workload
	clients, rate int
	// Thresholds for throughput, throughput per CPU second and p99 latency, as ratios to etcd.
	minRate, minPerCPU, maxP99 float64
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
		} else if c.rate == 0 && slices.Contains([]Workload{Put, Get, QuorumGet}, c.workload) {
			b.against = []Protocol{EtcdV2, Consul}
		}
		list = append(list, b)
	}
	return list
}

func largeBenchmark(name string, run func(context.Context, *runner) error) benchmark {
	return benchmark{name: "large/" + name, against: v3Only, optional: true, run: overV3(run)}
}

// overV3 makes the clients of a benchmark use the v3 API on both sides, without TLS or authentication.
func overV3(run func(context.Context, *runner) error) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		r.v3 = true
		r.TLS = false
		r.Auth = false
		return run(ctx, r)
	}
}

func (c loadCase) apply(l Load) Load {
	l.Workload = c.workload
	l.Clients = c.clients
	l.Rate = c.rate
	return l
}

func (c loadCase) run(ctx context.Context, r *runner) error {
	rows := loadRows(c.workload)
	switch {
	case r.MinRatio > 0:
		rows.perCPU.MinRatio = r.MinRatio
		if c.rate == 0 {
			rows.rate.MinRatio = r.MinRatio
		}
	case !r.againstEtcd():
	case r.TLS: // encryption costs both stores the same, which moves the ratios toward 1
		rows.rate.MinRatio = min(c.minRate, 1)
		rows.perCPU.MinRatio = 1
	default:
		rows.rate.MinRatio = c.minRate
		rows.perCPU.MinRatio = c.minPerCPU
		rows.p99.MaxRatio = c.maxP99
	}
	r.addRows(rows.rate, rows.perCPU, rows.p99)
	stores, err := r.startAll(ctx, c.members)
	if err != nil {
		return err
	}
	var generators []*generator
	for _, s := range stores {
		t, err := r.clientTarget(ctx, s, c.follower)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Title, err)
		}
		generators = append(generators, newGenerator(t))
	}
	results, err := measure(ctx, c.apply(r.load()), generators...)
	rows.record(results)
	return err
}

// bareHTTP compares read throughput with that of a server that returns a constant response, the upper limit for the
// HTTP library.
func bareHTTP(perCPU Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		l := r.load()
		rows := loadRows(Get)
		l.Workload = Get
		rows.perCPU.Threshold = perCPU
		r.addRows(rows.rate, rows.perCPU)
		rows.rate.Against = "bare HTTP"
		rows.perCPU.Against = "bare HTTP"
		s, err := r.start(ctx, ours, 1)
		if err != nil {
			return err
		}
		g := newGenerator(s.target(s.Members...))
		if err := g.fill(ctx, l); err != nil {
			return err
		}
		bare, err := r.startBareServer(ctx, s.Members[0].ClientURL+dialects[EtcdV2].root+string(g.clients(1, l)[0].key(0)))
		if err != nil {
			return err
		}
		results, err := measure(ctx, l, g, newGenerator(bare))
		rows.record(results)
		return err
	}
}
