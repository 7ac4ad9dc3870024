package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// theme restricts a run to a few related kinds of faults, which then strike often. A bug that needs two or three of them to
// coincide is found much sooner than in a run that mixes all kinds (Groce et al., "Swarm Testing", 2012).
type theme struct {
	name string
	// A run has each of the kinds in always, and a random two to four of those in some. The kinds also determine whether
	// it has spare machines, restores, backups and users. Names are separated by spaces.
	always, some string
}

const (
	memberChanges = "add-member remove-member replace-member replace-disk unsafe-removal two-changes stray-member"
	leaderChanges = "isolate blink stale-leader pause hiccup kill stop"
	networkFaults = "one-way split bridge clog flaky reset slow-link"
	diskFaults    = "power-cut blackout aimed-kill aimed-cut vote-kill write-error disk-error slow-start"
)

// themes is indexed by the seed, so that any range of consecutive seeds covers all themes. The zero theme mixes all faults.
var themes = [16]theme{
	1:  {"membership", "add-member remove-member replace-member", leaderChanges},
	2:  {"restores", "restore-kill", leaderChanges},
	3:  {"access", "revoke-kill", leaderChanges + " slow-start"},
	5:  {"forwarding", "stale-leader reset", networkFaults + " slow-start kill stop"},
	6:  {"disks", "aimed-cut", diskFaults},
	7:  {"random", "", strings.Join([]string{leaderChanges, networkFaults, diskFaults, "short-leaderships clock-stall clock-step absence foreign clone"}, " ")},
	9:  {"membership", "replace-member stale-leader", memberChanges},
	10: {"backups", "backup-trouble restore-kill", leaderChanges},
	13: {"elections", "short-leaderships", leaderChanges + " vote-kill"},
	14: {"access", "revoke-kill restore-kill", leaderChanges + " replace-member"},
}

// applyTheme sets the faults and the pace for the seed's theme, and returns its name. It returns "" if the seed has no theme
// or the options already constrain the run.
func (o *Options) applyTheme() string {
	t := &themes[o.Seed%uint64(len(themes))]
	if t.name == "" || o.Faults != nil || o.Workloads != nil || o.Formation != "" || len(o.Before) > 0 || len(o.memberArgs) > 0 {
		return ""
	}
	d, some := draws(o.Seed), strings.Fields(t.some)
	o.Faults = strings.Fields(t.always)
	for n := d.between(forOptions, drawTheme, 0, 2, 5); n > 0; n-- {
		if name := some[d.at(forOptions, drawTheme, uint64(n))%uint64(len(some))]; !slices.Contains(o.Faults, name) {
			o.Faults = append(o.Faults, name)
		}
	}
	o.Pace = cmp.Or(o.Pace, time.Duration(d.between(forOptions, drawTheme, 9, 400e6, 1200e6)))
	return t.name
}
