package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/sim/limits"
)

// Formation modes.
const (
	formBootstrap = "bootstrap" // one server has --bootstrap, and the others join it
	formExpect    = "expect"    // --bootstrap-expect with exactly that many servers
	formSurplus   = "surplus"   // --bootstrap-expect with more servers than expected
	formShortfall = "shortfall" // --bootstrap-expect with too few servers for a long time
	formGrow      = "grow"      // three more servers with --bootstrap-expect 3 start next to a running cluster
	formJoin      = "join"      // --bootstrap-expect without a join list; an operator joins the servers
	formHTTP      = "http"      // an operator calls create_cluster and join_cluster
)

// FormationModes returns the valid values of Options.Formation.
func FormationModes() []string {
	return []string{formBootstrap, formExpect, formSurplus, formShortfall, formGrow, formJoin, formHTTP}
}

// Formation is the plan for a run whose nodes discover their cluster by gossip. Servers occupy the first machines,
// followed by client agents. Any remaining machines are reserved for a second cluster.
type Formation struct {
	Mode    string `json:"mode"`
	Servers int    `json:"servers"`
	Agents  int    `json:"agents"`
	Expect  int    `json:"expect,omitempty"`
	// JoinByName replaces the join lists with a single DNS name for all servers. AdvertiseNames uses DNS names in peer
	// URLs.
	JoinByName     bool `json:"join_by_name,omitempty"`
	AdvertiseNames bool `json:"advertise_names,omitempty"`
	// PreferAgents makes clients send most requests through client agents.
	PreferAgents bool `json:"prefer_agents,omitempty"`
	// GossipNanos is the gossip interval. FailAfterNanos is the time after which an unresponsive node is reported as
	// failed.
	GossipNanos    int64 `json:"gossip"`
	FailAfterNanos int64 `json:"fail_after"`
	// DeadAfterNanos is the time after which the leader removes an unreachable server. Zero means never.
	DeadAfterNanos int64 `json:"dead_after,omitempty"`
}

// formWithin is the time allowed after the last fault for procedures to finish and clusters to form. It covers two
// retry intervals for unreachable addresses.
const formWithin = 22_000_000_000

// drawFormation adds a formation to the plan and disables expensive features that are unrelated to it.
func (p *Plan) drawFormation(d draws, o *Options) {
	pick := func(which uint64, lo, hi int64) int64 { return d.between(forFormation, 0, which, lo, hi) }
	f := Formation{
		Mode:           o.Formation,
		Servers:        3,
		Expect:         3,
		Agents:         1,
		JoinByName:     pick(0, 0, 2) == 0,
		AdvertiseNames: pick(1, 0, 4) == 0,
		GossipNanos:    pick(2, 300e6, 700e6),
		FailAfterNanos: pick(3, 3e9, 6e9),
	}
	switch f.Mode {
	case formBootstrap, formHTTP:
		f.Expect = 0
	case formExpect:
		f.Servers += 2 * int(pick(4, 0, 4)/3)
		f.Expect = f.Servers
	case formSurplus:
		f.Servers = int(pick(4, 4, 6))
	case formGrow:
		f.Servers = 6
	}
	if (f.Mode == formBootstrap || f.Mode == formExpect) && pick(6, 0, 3) == 0 {
		f.DeadAfterNanos = pick(7, 1e9, 3e9)
	}
	if f.Servers == 3 {
		f.Agents = int(pick(5, 1, 3))
	}
	p.Formation = f
	p.Nodes = min(f.Servers+f.Agents+2, MaxNodes)
	p.Spares = 0
	p.Restores = false
	p.Backups = false
	p.WorkTakesTime = false
	p.LongestValues = false
	p.ClientWindow = 0
	p.Limits = nil
	p.OpsPerSecond /= 2
	p.Knobs.SnapshotEntries = max(p.Knobs.SnapshotEntries, 20)
	p.QuietAtNanos = max(int64(o.Duration)*7/10, int64(o.Duration)-longestQuiet)
	p.EndNanos = int64(o.Duration)
	if f.Mode == formHTTP {
		p.Limits = []limits.Value{{Limit: passwordMemory, Value: minPasswordMemory}}
	}
}

// Forms reports whether the nodes discover their cluster by gossip.
func (p *Plan) Forms() bool { return p.Formation.Mode != "" }

// formationBounds returns the valid ranges of the formation's fields. In a static cluster, all must be zero.
func (p *Plan) formationBounds() []bound {
	f := &p.Formation
	list := []bound{
		{name: "formation.servers", is: int64(f.Servers), lo: MinNodes, hi: int64(p.Nodes)},
		{name: "formation.agents", is: int64(f.Agents), hi: int64(p.Nodes - f.Servers)},
		{name: "formation.expect", is: int64(f.Expect), hi: int64(f.Servers)},
		{name: "formation.gossip", is: f.GossipNanos, lo: minPlanTick, hi: maxPlanTick},
		{name: "formation.fail_after", is: f.FailAfterNanos, lo: f.GossipNanos, hi: maxPlanTick},
		{name: "formation.dead_after", is: f.DeadAfterNanos, hi: maxPlanTick},
	}
	if !p.Forms() {
		for i := range list {
			list[i].lo = 0
			list[i].hi = 0
		}
	}
	return list
}

func (p *Plan) checkFormation() error {
	if p.Forms() &&
		(!slices.Contains(FormationModes(), p.Formation.Mode) || p.Spares > 0 || len(p.Upgrades) > 0 ||
			len(p.Workloads) == 0) {
		return fmt.Errorf("%w: plan: formation: %v; use the values written by run --formation", ErrDecisions, &p.Formation)
	}
	return nil
}

// String describes the formation in one line.
func (f *Formation) String() string {
	return fmt.Sprintf("formation=%s servers=%d expect=%d agents=%d join-by-name=%t advertise-names=%t gossip=%v fail-after=%v dead-after=%v",
		f.Mode, f.Servers, f.Expect, f.Agents, f.JoinByName, f.AdvertiseNames, time.Duration(f.GossipNanos),
		time.Duration(f.FailAfterNanos), time.Duration(f.DeadAfterNanos))
}

// formationFaults lists the general kinds of faults that also apply to runs with a formation.
var formationFaults = []string{
	"isolate", "one-way", "split", "clog", "slow-link", "flaky", "lossy", "reset", "kill", "power-cut", "blackout",
	"pause", "slow-process",
	"slow-disk", "aimed-kill", "aimed-cut", "stop", "recover", "hung-followers", "disk-error", "start-error",
	"commit-reset",
}

// fits reports whether the kind can be used in a run. The argument specifies whether the run has a formation.
func (k *kind) fits(formation bool) bool {
	return formation == (k.formation != notFormation) || formation && slices.Contains(formationFaults, k.name)
}

// scheduleFormation generates the faults for a run with a formation, including up to two procedures between the
// theme's opening and closing procedures. Faults can begin as soon as the first process starts.
func scheduleFormation(o *Options, p *Plan, t *theme) (out []Fault) {
	d := draws(o.Seed)
	var faults, procedures []*kind
	add := func(k *kind, at int64) {
		n := uint64(len(out) + 1)
		f := drawFault(d, k, n, at, p)
		t.vary(d, &f)
		nodes := int64(p.Formation.Servers + p.Formation.Agents)
		first := d.between(forFaults, n, 5, 0, nodes)
		f.Member = memberName(int(first))
		f.Other = memberName(int((first + d.between(forFaults, n, 6, 1, nodes)) % nodes))
		out = append(out, f)
	}
	for i := range kinds {
		k := &kinds[i]
		switch requested := slices.Contains(o.Faults, k.name); {
		case !k.fits(true) || o.Faults != nil && !requested:
		case k.formation == procedure:
			procedures = append(procedures, k)
		case !requested && d.between(forFormation, 1, uint64(i), 0, 100) >= usualShare:
		case k.formation == atStart:
			add(k, 0)
		default:
			faults = append(faults, k)
		}
	}
	last := p.QuietAtNanos - lastFault
	for _, name := range strings.Fields(t.opening) {
		add(faultKind(name), clientStart)
	}
	if t.closing != "" {
		add(faultKind(t.closing), max(last/2, firstFault))
	}
	for n := range uint64(min(len(procedures), 2)) {
		add(procedures[d.at(forFormation, 2, n)%uint64(len(procedures))],
			d.between(forFormation, 3, n, firstFault, max(last/2, firstFault)))
	}
	pace := cmp.Or(int64(o.Pace), d.between(forFormation, 4, 0, 700e6, 4e9))
	for at, n := d.between(forFormation, 4, 1, 0, 1e9), uint64(0); at < last && len(faults) > 0; n++ {
		add(faults[d.at(forFormation, 5, n)%uint64(len(faults))], at)
		if p.Theme != "" && len(procedures) == 0 { // procedures wait for a settled cluster
			pace = drawPace(d, n, p)
		}
		at += d.between(forFormation, 6, n, pace/4, pace*7/4) + 1
	}
	slices.SortStableFunc(out, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return out
}
