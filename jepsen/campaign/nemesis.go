//go:build linux

package campaign

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

// nemesis is one kind of fault.
type nemesis struct {
	name string
	// inject injects a fault and heals it. An error indicates a violation, or that the run cannot continue.
	inject func(context.Context, *injection) error
	needs  []requirement
	// usesFaults is set if the nemesis runs the executable Config.FaultsPath.
	usesFaults bool
	// graceful is set if the nemesis must not break client connections.
	graceful bool
	runs     runs
}

// runs specifies the runs that can use a nemesis.
type runs int

const (
	workloadRuns   runs = iota // it uses the v2 API or Holdfast's own features, or affects a majority
	productionRuns             // it uses the v3 API or the members' own file systems
	allRuns                    // both of the above
	upgradeRuns                // it is the only nemesis of its run
)

// requirement returns an error if a nemesis cannot be used in a run.
type requirement func(*runner) error

var needsNetwork = []requirement{needsPeers, needsNamespaces}

var nemeses = []nemesis{
	{name: "partition", inject: partition, needs: needsNetwork, runs: allRuns},
	{name: "silence", inject: silence, needs: needsNetwork, runs: allRuns},
	{name: "no-connect", inject: noConnect, needs: needsNetwork, runs: allRuns},
	{name: "mtu", inject: loseLargePackets, needs: needsNetwork, runs: allRuns},
	{name: "corrupt", inject: corrupt, needs: needsNetwork},
	{name: "dns", inject: dnsOutage, needs: []requirement{needsHoldfast, needsPeers, needsNamespaces, needsResolver}},
	{name: "kill", inject: kill, runs: allRuns},
	{name: "pause", inject: pause},
	{name: "stop", inject: stop, graceful: true},
	{name: "rolling-restart", inject: rollingRestart, graceful: true, runs: allRuns},
	{name: "power-cut", inject: powerCut, needs: []requirement{needsHoldfast}, usesFaults: true},
	{name: "disk", inject: diskFault, needs: []requirement{needsHoldfast}, usesFaults: true},
	{name: "clock", inject: clockJump, needs: []requirement{needsHoldfast, needsClockHook}, graceful: true},
	{name: "membership", inject: membership, needs: []requirement{needsHoldfast, needsPeers}},
	{name: "restore", inject: restore, needs: []requirement{needsHoldfast}},
	{name: "backup", inject: backup, needs: []requirement{needsHoldfast}},
	{name: "host-crash", inject: hostCrash, runs: productionRuns},
	{name: "slow-disk", inject: slowDisk, runs: productionRuns},
	{name: "shared-stall", inject: sharedStall, runs: productionRuns},
	{name: "replace", inject: replace, runs: productionRuns},
	{name: "certificates", inject: renewCertificates, runs: productionRuns},
	{name: "snapshot", inject: downloadSnapshot, runs: productionRuns},
	{name: "upgrade", inject: upgrade, needs: []requirement{needsHoldfast, needsTwoBuilds}, graceful: true, runs: upgradeRuns},
}

// Nemeses returns the names of all nemeses.
func Nemeses() (list []string) {
	for _, n := range nemeses {
		list = append(list, n.name)
	}
	return list
}

// nemesesFor returns the names of the nemeses for production runs, or for the other runs.
func nemesesFor(production bool) (list []string) {
	for _, n := range nemeses {
		if n.runs == allRuns || n.runs == productionRuns && production || n.runs == workloadRuns && !production {
			list = append(list, n.name)
		}
	}
	return list
}

func needsNamespaces(r *runner) error { return r.noNamespaces }

func needsPeers(r *runner) error {
	if r.cfg.Nodes < 2 {
		return errors.New("it requires at least 2 members")
	}
	return nil
}

func needsHoldfast(r *runner) error {
	if !r.cfg.holdfast() {
		return errors.New("it requires Holdfast")
	}
	return nil
}

// Fault describes one injected fault. Times are in nanoseconds since the start of the run.
type Fault struct {
	Nemesis    string
	Detail     string
	Nodes      []string // nodes whose processes were affected
	Role       string   // of the victim in a production run: "leader" or "follower"
	Start, End int64
}

// injection is a fault in progress.
type injection struct {
	*runner
	Fault
	rng     *rand.Rand
	claimed []*node
	victim  *node // chosen in advance in a production run
}

// chooseVictim chooses a member, and makes it the leader or a follower. The schedule of a production run thus depends
// only on the seed, and not on the store's elections.
func (in *injection) chooseVictim(ctx context.Context, leads bool) error {
	candidates := in.restartable(in.members())
	in.victim = candidates[in.rng.IntN(len(candidates))]
	if leads {
		in.Role = "leader"
		return in.moveLeader(ctx, in.victim)
	}
	in.Role = "follower"
	return in.moveLeader(ctx, in.nodes[0])
}

// describe records and prints what the nemesis is about to do.
func (in *injection) describe(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	in.Detail = strings.TrimPrefix(in.Detail+"; "+text, "; ")
	in.logf("%s: %s", in.Nemesis, text)
}

// duration returns a random duration for a fault.
func (in *injection) duration() time.Duration {
	mean := min(in.cfg.Interval, 3*time.Second)
	if in.cfg.Production {
		mean = min(in.cfg.Interval/2, recoveryTimeout/3) // the writer waits for a member that is down
	}
	return time.Duration((0.25 + 1.5*in.rng.Float64()) * float64(mean))
}

// longDuration returns a random duration for a fault that takes time to be noticed.
func (in *injection) longDuration() time.Duration {
	return min(in.cfg.Interval/2, 10*time.Second) + in.duration()
}

// shuffled returns nodes in random order. It moves the chosen victim to the front, or half of the time the leader.
func (in *injection) shuffled(ctx context.Context, nodes []*node) []*node {
	nodes = slices.Clone(nodes)
	in.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	first := in.victim
	if first == nil && in.rng.IntN(2) == 0 {
		first = in.leader(ctx)
	}
	if i := slices.Index(nodes, first); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	return nodes
}

// anyMember returns a random member, which may be down.
func (in *injection) anyMember() *node { return in.members()[in.rng.IntN(in.cfg.Nodes)] }

// victimCount returns a random number of nodes to affect: usually one, sometimes a minority or all.
func (in *injection) victimCount() int {
	if in.cfg.Production {
		return 1
	}
	return []int{1, 1, 1, 1, max(1, (in.cfg.Nodes-1)/2), len(in.nodes)}[in.rng.IntN(6)]
}

// restartable returns the nodes that may be restarted. In a soak test, this excludes the first member.
func (in *injection) restartable(nodes []*node) []*node {
	if in.cfg.Soak {
		return nodes[1:]
	}
	return nodes
}

// tryClaim reserves a node until the fault ends, unless another fault has reserved it. Only the owner of a node may
// stop, start or signal it.
func (in *injection) tryClaim(n *node) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.owned[n] {
		return false
	}
	in.owned[n] = true
	in.claimed = append(in.claimed, n)
	return true
}

// claim reserves at least one and at most limit of the candidates.
func (in *injection) claim(ctx context.Context, candidates []*node, limit int) (claimed []*node, err error) {
	candidates = in.shuffled(ctx, candidates)
	err = retry(ctx, func(context.Context) error {
		for _, n := range candidates {
			if len(claimed) < limit && in.tryClaim(n) {
				claimed = append(claimed, n)
			}
		}
		if len(claimed) == 0 {
			return errors.New("other faults occupy all nodes")
		}
		return nil
	})
	return claimed, err
}

// injectFaults repeatedly runs the nemeses in random order, until end has passed and each has run at least once. A
// nemesis never overlaps with itself.
func (r *runner) injectFaults(ctx context.Context, enabled []nemesis, end time.Time) {
	rng := rand.New(rand.NewPCG(r.cfg.Seed, math.MaxUint64))
	slots := make(chan struct{}, min(r.cfg.Overlap, len(enabled)))
	locks := make([]sync.Mutex, len(enabled))
	var wg sync.WaitGroup
	defer wg.Wait()
	for round := 0; len(enabled) > 0; round++ {
		for _, i := range rng.Perm(len(enabled)) {
			slots <- struct{}{}
			delay := time.Duration((0.5 + rng.Float64()) * float64(min(r.cfg.Interval, r.cfg.Time/6)))
			if ctx.Err() != nil || round > 0 && time.Now().Add(delay).After(end) {
				return
			}
			in := &injection{runner: r, rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}
			wg.Go(func() {
				defer func() { <-slots }()
				locks[i].Lock()
				defer locks[i].Unlock()
				if r.cfg.Production {
					in.runInProduction(ctx, enabled[i], delay, round%2 == 0)
				} else if process.Sleep(ctx, delay) {
					in.run(ctx, enabled[i])
				}
			})
		}
	}
}

// runInProduction injects the fault after delay, and then waits until all members are healthy. Leadership moves in the
// middle of the delay, apart from both faults.
func (in *injection) runInProduction(ctx context.Context, n nemesis, delay time.Duration, victimLeads bool) {
	process.Sleep(ctx, delay/2)
	err := in.chooseVictim(ctx, victimLeads)
	if err == nil && process.Sleep(ctx, delay/2) {
		in.run(ctx, n)
		err = each(in.nodes, func(n *node) error { return await(ctx, n.WaitReady) })
	}
	if err != nil && ctx.Err() == nil {
		in.abort("recovery", err)
	}
}

// run injects the fault, records it, and releases its nodes.
func (in *injection) run(ctx context.Context, n nemesis) {
	in.Nemesis, in.Start = n.name, in.now()
	if err := n.inject(ctx, in); err != nil && ctx.Err() == nil {
		in.abort("nemesis", fmt.Errorf("%s: %w", n.name, err))
	}
	in.End = in.now()
	in.Nodes = names(in.claimed)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.result.Faults = append(in.result.Faults, in.Fault)
	for _, x := range in.nodes {
		// A fault on any member can break a client agent's connections.
		if x.agent || !n.graceful && slices.Contains(in.claimed, x) {
			in.result.Run.Outages = append(in.result.Run.Outages, jepsen.Outage{Member: x.Name, From: in.Start, To: in.End})
		}
	}
	for _, x := range in.claimed {
		delete(in.owned, x)
	}
}
