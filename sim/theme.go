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
	// closing is the kind of the last fault (see drawClosing). If it is empty, a third of the runs get a random closing
	// fault.
	closing string
	// workloads is a space-separated list. A run uses the first and one or two of the others. If it is empty, the seed
	// chooses from all workloads.
	workloads string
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
	diskFaults    = "power-cut blackout aimed-kill write-error disk-error full-disk slow-disk"

	// Every write of these workloads is visible in later reads, so a lost, repeated or stale operation is detected.
	strictWorkloads = "register cas queue"
)

// themes is indexed by the seed, so that any range of consecutive seeds covers all themes. The zero theme restricts nothing.
var themes = [19]theme{
	1: {name: "membership", always: "add-member remove-member replace-member", some: leaderChanges, workloads: strictWorkloads},
	2: {name: "restores", always: "restore-kill recover", some: leaderChanges + " clock-step", workloads: "ttl watch mixed dirs", tune: boostRestores},
	3: {name: "access", always: "revoke-kill", some: leaderChanges + " slow-start", workloads: "register watch", tune: boostPermissions},
	4: {
		name: "forwarding", always: "hung-followers slow-start reset", some: networkFaults + " kill stop", workloads: strictWorkloads + " watch",
		tune: shortenRequestTimeout,
	},
	5: {name: "disks", always: "aimed-cut rot", some: diskFaults, workloads: strictWorkloads},
	6: {name: "elections", always: "short-leaderships vote-kill", some: leaderChanges + " clock-step", workloads: "ttl register lock"},
	7: {name: "v3 leases", always: "kill transfer-leader", some: leaderChanges + " pause clock-step clock-rate clock-stall", workloads: "v3-lease v3-lease v3-watch"},
	8: {
		name: "agents", always: "kill hung-followers", some: "stop isolate flaky reset", workloads: "watch queue register", formation: formBootstrap,
		tune: func(p *Plan) { p.Formation.PreferAgents = true },
	},
	9:  {name: "stale leaders", always: "stale-leader", some: "hiccup blink slow-process slow-link", closing: "stale-leader", silent: true, workloads: strictWorkloads},
	10: {name: "backups", always: "backup-trouble restore-kill recover power-cut", some: leaderChanges + " blackout"},
	11: {name: "formation", formation: strings.Join(FormationModes(), " ")},
	12: {name: "restarts", always: "slow-start", some: "kill stop vote-kill aimed-kill write-error", closing: "absence", workloads: "register watch mixed"},
	13: {name: "membership", always: "add-member replace-member remove-member", some: memberChanges, workloads: strictWorkloads},
	14: {name: "v3 watches", always: "isolate pause", some: leaderChanges + " " + networkFaults, workloads: "v3-watch v3-kv v3-watch"},
	15: {name: "identities", always: "foreign clone clock-step", some: leaderChanges + " wipe", workloads: "ttl register mixed"},
	16: {
		name: "access", always: "revoke-kill restore-kill", some: leaderChanges + " replace-member", workloads: "register watch",
		tune: func(p *Plan) { boostRestores(p); boostPermissions(p) },
	},
	17: {name: "growth", always: "slow-cluster leave new-addresses usurp", some: "kill isolate force-leave strand", formation: formGrow + " " + formBootstrap},
	18: {name: "v3 restores", always: "restore-kill power-cut", some: leaderChanges + " recover replace-member", workloads: "v3-kv v3-watch v3-lease register"},
}

// themeBoost is the factor by which a theme increases the rate of an operation.
const themeBoost = 3

func boostRestores(p *Plan) { p.RestoreBoost = themeBoost }

func boostPermissions(p *Plan) {
	p.Workloads[slices.IndexFunc(p.Workloads, func(w Work) bool { return w.Name == jepsen.RightsWorkload })].Boost = themeBoost
}

// shortenRequestTimeout makes requests time out in the members while their clients still wait.
func shortenRequestTimeout(p *Plan) {
	p.setLimit(requestTimeout, limits.All()[limits.ByName(requestTimeout)].Low)
	p.TimeoutNanos = max(p.TimeoutNanos, int64(3*time.Second))
}

const requestTimeout = "node/replica.baseRequestTimeout"

// applyTheme sets the faults and the formation for the seed's theme, and returns the theme. It returns the zero theme if the
// options already constrain the run.
func (o *Options) applyTheme() theme {
	t := themes[o.Seed%uint64(len(themes))]
	if t.name == "" || o.Faults != nil || o.Workloads != nil || o.Formation != "" || o.Pace != 0 || len(o.Before) > 0 || len(o.memberArgs) > 0 {
		return theme{}
	}
	var faults []string
	if t.always != "" {
		faults = draws(o.Seed).subset(drawTheme, slices.Repeat(strings.Fields(t.always), 2), strings.Fields(t.some), 3)
	}
	if o.Nodes == MaxNodes && slices.ContainsFunc(faults, func(name string) bool { return faultKind(name).changesMembers }) {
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
	return drawWork(d, given)
}

// subset picks n random names from all and appends them to list, skipping duplicates.
func (d draws) subset(which uint64, list, all []string, n uint64) []string {
	for i := range n {
		if name := all[d.at(forOptions, which, i)%uint64(len(all))]; !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}
