package sim

import (
	"slices"
	"strings"

	"holdfast/jepsen"
)

// theme restricts a run to a few related kinds of faults and operations, which then occur often. A bug that needs two or three
// of them to coincide is found much sooner than in a run that mixes all kinds (Groce et al., "Swarm Testing", 2012).
type theme struct {
	name string
	// A run has each kind of fault in always, and up to three of those in some. The kinds also determine whether it has spare
	// machines, restores, backups and users. Names are separated by spaces. If both are empty, the seed chooses from all kinds.
	always, some string
	// A run has up to two of these workloads; empty: the seed chooses from all of them.
	workloads string
	// formation lists the modes in which the cluster may form; empty: the cluster is static.
	formation string
}

const (
	memberChanges = "add-member remove-member replace-member replace-disk unsafe-removal two-changes stray-member"
	leaderChanges = "isolate blink stale-leader pause hiccup kill stop transfer-leader"
	networkFaults = "one-way split bridge clog flaky reset slow-link"
	diskFaults    = "power-cut blackout aimed-kill aimed-cut vote-kill write-error disk-error"

	// Every write of these workloads is visible in later reads, so a lost, repeated or stale operation is detected.
	strictWorkloads = "register cas queue"
)

var allFormations = strings.Join(FormationModes(), " ")

// themes is indexed by the seed, so that any range of consecutive seeds covers all themes. The zero theme restricts nothing.
var themes = [16]theme{
	1:  {name: "membership", always: "add-member remove-member replace-member", some: leaderChanges, workloads: strictWorkloads},
	2:  {name: "restores", always: "restore-kill recover", some: leaderChanges, workloads: "ttl watch mixed dirs"},
	3:  {name: "access", always: "revoke-kill", some: leaderChanges + " slow-start", workloads: "register watch"},
	4:  {name: "formation", formation: allFormations},
	5:  {name: "forwarding", always: "slow-start reset", some: networkFaults + " stale-leader stop", workloads: strictWorkloads + " watch"},
	6:  {name: "disks", always: "aimed-cut vote-kill", some: diskFaults, workloads: strictWorkloads},
	8:  {name: "agents", always: "kill", some: "stop isolate flaky reset", workloads: "queue watch", formation: formBootstrap},
	9:  {name: "membership", always: "replace-member remove-member", some: memberChanges, workloads: strictWorkloads},
	10: {name: "backups", always: "backup-trouble restore-kill recover", some: leaderChanges},
	12: {name: "formation", formation: allFormations},
	13: {name: "elections", always: "short-leaderships", some: leaderChanges + " vote-kill", workloads: strictWorkloads + " ttl lock"},
	14: {name: "access", always: "revoke-kill restore-kill", some: leaderChanges + " replace-member", workloads: "register watch"},
}

// themeBoost is the factor by which a theme increases the rate of its restores and permission changes.
const themeBoost = 3

// applyTheme sets the faults and the formation for the seed's theme, and returns the theme. It returns the zero theme if the
// options already constrain the run.
func (o *Options) applyTheme() theme {
	t := themes[o.Seed%uint64(len(themes))]
	if t.name == "" || o.Faults != nil || o.Workloads != nil || o.Formation != "" || o.Pace != 0 || len(o.Before) > 0 || len(o.memberArgs) > 0 {
		return theme{}
	}
	var faults []string
	if t.always != "" {
		faults = draws(o.Seed).subset(drawTheme, strings.Fields(t.always), t.some, 3)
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

// drawWork chooses the workloads of a run with this theme, unless they are given.
func (t *theme) drawWork(d draws, given []string) []Work {
	if t.workloads != "" {
		given = d.subset(drawThemeWorkloads, nil, t.workloads, 2)
	}
	return drawWork(d, given)
}

// boost increases the rates of the operations that the theme's faults wait for.
func (t *theme) boost(p *Plan) {
	for _, name := range strings.Fields(t.always) {
		k := faultKind(name)
		if k.needsRestores {
			p.RestoreBoost = themeBoost
		}
		if i := slices.IndexFunc(p.Workloads, func(w Work) bool { return w.Name == jepsen.RightsWorkload }); k.needsUsers && i >= 0 {
			p.Workloads[i].Boost = themeBoost
		}
	}
}

// subset draws n times from the space-separated names, and appends those that are not yet in the list.
func (d draws) subset(which uint64, list []string, names string, n uint64) []string {
	all := strings.Fields(names)
	for i := range n {
		if name := all[d.at(forOptions, which, i)%uint64(len(all))]; !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}
