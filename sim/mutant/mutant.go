package mutant

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"holdfast/sim/build"
	"holdfast/sim/patch"
)

// moduleRaft is the path of the dependency that some mutants change.
const moduleRaft = "github.com/hashicorp/raft"

// Mutant is a bug to inject into a build.
type Mutant struct {
	// ID is "M" and two or three digits.
	ID string
	// Fault describes the bug in one sentence.
	Fault string
	// Known cites the origin of the bug.
	Known string
	// Hard, if set, explains why the bug is hard to catch. The report shows it if the mutant survives.
	Hard string
	// Edits are the source patches that inject the bug.
	Edits []patch.Edit
}

// All returns the mutants ordered by ID.
func All() []Mutant {
	all := slices.Concat(reads, votes, replication, snapshots, expiry, disk, watches, foreign, work, stops, clients, limits, members, restores, tables, rights, formation, unseen, accessAndRestore, fresh, v3)
	slices.SortFunc(all, Compare)
	return all
}

// Compare orders mutants by the numbers in their IDs.
func Compare(a, b Mutant) int { return cmp.Or(len(a.ID)-len(b.ID), strings.Compare(a.ID, b.ID)) }

// ByID returns the mutant with the given ID.
func ByID(id string) (Mutant, bool) {
	all := All()
	i := slices.IndexFunc(all, func(m Mutant) bool { return m.ID == id })
	if i < 0 {
		return Mutant{}, false
	}
	return all[i], true
}

// Edits returns the edits of the given mutants, keyed by ID, for [build.Options.Mutants] or [patch.Sources.Variants].
func Edits(list []Mutant) map[string][]patch.Edit {
	edits := map[string][]patch.Edit{}
	for _, m := range list {
		edits[m.ID] = m.Edits
	}
	return edits
}

// Build writes a guest that contains the given mutants to the file out. [sim.Options.Mutant] selects one for a run. The
// working directory must be inside the module.
func Build(ctx context.Context, list []Mutant, out string) error {
	return build.Guest(ctx, build.Options{Package: build.GuestPackage, Out: out, Mutants: Edits(list)})
}
