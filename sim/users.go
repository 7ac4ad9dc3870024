package sim

import (
	"slices"

	"holdfast/jepsen"
)

// passwordMemory names the limit on the memory used to hash a password, in KiB, and minPasswordMemory is its lowest
// valid value. With the default of 19 MiB, hashing would dominate the run time.
const (
	passwordMemory    = "node/auth.memoryKiB"
	minPasswordMemory = 8
)

// drawUsers decides whether to add the workload with users, roles and changing permissions. It is not added to explicit
// workloads, or in mixed-version runs, because the earlier version may not support it.
func (p *Plan) drawUsers(d draws, o *Options) {
	oneIn := uint64(costlyOneIn)
	if p.Spares > 0 || p.Restores { // joins and restores are the hardest cases for access control
		oneIn = 2
	}
	requested := slices.ContainsFunc(o.Faults, func(name string) bool { return faultKind(name).needsUsers })
	if o.Workloads == nil && (requested || d.at(forOptions, drawAccess, 0)%oneIn == 0) {
		p.Workloads = append(p.Workloads, Work{
			Name:    jepsen.AccessWorkload,
			Clients: int(d.between(forOptions, drawAccess, 1, 3, 5)),
		})
	}
	if p.hasUsers() {
		p.setLimit(passwordMemory, minPasswordMemory)
	}
}

func (p *Plan) hasUsers() bool {
	return slices.ContainsFunc(p.Workloads, func(w Work) bool { return w.Name == jepsen.AccessWorkload })
}
