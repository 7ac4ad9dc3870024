package plan

import (
	"fmt"
	"strings"
	"time"
)

// Never is the value in Plan.Upgrades for a member that stays on the earlier version.
const Never = -1

// drawUpgrades chooses the upgrade times. At least one member is upgraded. In half of the runs, at least one is not, so
// that both versions must also interoperate during the quiet period.
func (p *Plan) drawUpgrades(s seed) {
	r := s.stream("upgrades")
	incomplete := chance(r, 50)
	p.Upgrades = make([]int64, p.Nodes)
	for rank, member := range r.Perm(p.Nodes) {
		switch {
		case incomplete && (rank == 1 || rank > 1 && chance(r, 35)):
			p.Upgrades[member] = Never
		case rank == 0 || chance(r, 85):
			p.Upgrades[member] = uniform(r, int64(WarmUp), p.QuietAtNanos-int64(recovery))
		}
	}
}

// checkUpgrades returns an error if the upgrade times are invalid.
func (p *Plan) checkUpgrades() error {
	if n := len(p.Upgrades); n != 0 && n != p.Nodes {
		return fmt.Errorf("plan: got %d upgrades; expected none or one per member (%d)", n, p.Nodes)
	}
	for i, at := range p.Upgrades {
		if at < Never || at > int64(MaxDuration) {
			return fmt.Errorf("plan: upgrades: %d is out of range for %s; expected %d to %d",
				at, MemberName(i), Never, int64(MaxDuration))
		}
	}
	return nil
}

// Upgraded describes when each member is upgraded. It returns "" for a single-version run.
func (p *Plan) Upgraded() string {
	parts := make([]string, 0, len(p.Upgrades))
	for i, at := range p.Upgrades {
		when := "at " + time.Duration(at).String()
		switch at {
		case 0:
			when = "before"
		case Never:
			when = "never"
		}
		parts = append(parts, MemberName(i)+" "+when)
	}
	return strings.Join(parts, ", ")
}
