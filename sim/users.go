package sim

import (
	"slices"

	"holdfast/jepsen"
)

// passwordMemory is the limit that says how much memory the hash of a password takes, in KiB, and leastMemory the least
// that the hash accepts. With the store's own 19 MiB passwords would cost more than the rest of a run.
const (
	passwordMemory = "node/auth.memoryKiB"
	leastMemory    = 8
)

// drawUsers draws whether clients have users and roles, whose rights change, unless the workloads are given. Runs with an
// earlier version have none, because it may not know them.
func (p *Plan) drawUsers(d draws, o *Options) {
	oneIn := uint64(costlyOneIn)
	if p.Spares > 0 || p.Restores { // members that join and restores are the hard cases of access control
		oneIn = 2
	}
	asked := slices.ContainsFunc(o.Faults, func(name string) bool { return faultKind(name).needsUsers })
	if o.Workloads == nil && (asked || d.at(forOptions, drawRights, 0)%oneIn == 0) {
		p.Workloads = append(p.Workloads, Work{Name: jepsen.RightsWorkload, Clients: int(d.between(forOptions, drawRights, 1, 3, 5))})
	}
	if p.hasUsers() {
		p.setLimit(passwordMemory, leastMemory)
	}
}

func (p *Plan) hasUsers() bool {
	return slices.ContainsFunc(p.Workloads, func(w Work) bool { return w.Name == jepsen.RightsWorkload })
}
