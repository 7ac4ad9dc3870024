package etcdv2

import (
	"cmp"
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/access"
)

// checkAccess checks that every change to users and roles was requested by an authorized client or a users file, that every
// acknowledged change was applied, and that a restore installs the users and roles of its archive.
func (k *permissionCheck) checkAccess() {
	effect := make([]int, len(k.changes))
	unclear := []accessState(nil)
	mayCreateRoot := k.run.InitialPassword || k.run.Formation != nil && k.run.Formation.CreatesRoot
	for i := 1; i < len(k.states); i++ {
		before, s := k.states[i-1], k.states[i]
		if s.Is.Revision != before.Is.Revision+1 { // the entry contains several changes
			unclear = append(unclear, s)
			continue
		}
		archives := k.restoredAt(s.from)
		if slices.ContainsFunc(archives, func(a accessState) bool { return !before.survives(a) && s.isRestoreOf(a, before) }) {
			if slices.ContainsFunc(archives, before.survives) {
				unclear = append(unclear, s)
			}
			continue
		}
		switch {
		case k.assign(i, effect, map[int]bool{}), !k.run.Complete, s.followsUsersFile(before):
		case mayCreateRoot && !before.Is.Enabled && s.Is.Enabled:
			mayCreateRoot = false
		default:
			k.c.Add(anomaly.PhantomWrite, "", s.at,
				"users and roles changed at log index %d, first applied by %s at %s, from %s to %s; no authorized client requested this change",
				s.from, s.Member, jepsen.Seconds(s.at), before.Summary(), s.Summary())
		}
	}
	for i := range k.changes {
		o := &k.changes[i]
		if o.Outcome == jepsen.OK && effect[i] == 0 &&
			!slices.ContainsFunc(unclear, func(s accessState) bool { return o.Call <= s.at && s.at <= o.Return }) {
			k.c.Add(anomaly.LostWrite, "", o.Return, "%s was acknowledged, but no member applied it during the request",
				k.run.Describe(o))
		}
	}
	for i := range k.log.restores {
		if e := &k.log.restores[i]; e.Table == "" {
			k.checkRestored(k.log.at(e.Index))
			k.checkRestorer(k.log.at(e.Index))
		}
	}
}

// restoredAt returns the users and roles of each archive that the entry may have restored. Archives with the same store
// index can differ in their users and roles.
func (k *permissionCheck) restoredAt(entry uint64) (archives permissionLog) {
	for _, e := range k.log.restores {
		if e.Table != "" || k.log.at(e.Index).LogIndex != entry {
			continue
		}
		for i := range k.run.History {
			if o := &k.run.History[i]; o.Op == jepsen.Restore && o.Archive == e.Archive && o.Outcome != jepsen.Fail {
				archives = append(archives, k.states.between(o.ArchiveEntry, o.ArchiveEntry)[0])
			}
		}
	}
	return archives
}

// empty reports whether no user or role has ever existed.
func (s accessState) empty() bool { return s.Is.Revision == 0 }

// survives reports whether restoring archive keeps the users and roles in s, which another command in the same entry may
// change. A restore never disables authentication.
func (s accessState) survives(archive accessState) bool {
	return archive.empty() || s.Is.Enabled && !archive.Is.Enabled
}

// mayKeep reports whether an entry that turned before into after may have restored one of the archives without
// replacing the users and roles.
func mayKeep(archives permissionLog, before, after accessState) bool {
	return slices.ContainsFunc(archives, before.survives) || slices.ContainsFunc(archives, after.survives)
}

// isRestoreOf reports whether s is the result of restoring archive over before.
func (s accessState) isRestoreOf(archive, before accessState) bool {
	// A restore keeps WasEnabled, unless another command in the same entry has set or cleared it.
	wasEnabled := before.Is.WasEnabled
	if s.Is.Revision > before.Is.Revision+1 {
		wasEnabled = s.Is.WasEnabled && (before.Is.WasEnabled || before.Is.Enabled)
	}
	want := archive.Is // a copy, because archive points to a member's report
	if !want.Enabled && wasEnabled {
		want.WasEnabled = true
	}
	return !archive.empty() && access.Equal(&want, &s.Is)
}

// assign finds an operation that turned k.states[i-1] into k.states[i], and sets its element of effect to i. It prefers
// the acknowledged candidate that returned first, because the others may have been applied later. If a candidate has an
// effect already, it looks for another cause of that effect (an augmenting path in a bipartite matching).
func (k *permissionCheck) assign(i int, effect []int, tried map[int]bool) bool {
	before := k.states[i-1]
	s := k.states[i]
	ops := k.changes
	candidates := []int(nil)
	for j := range ops {
		if o := &ops[j]; !tried[j] && o.Call <= s.at &&
			(o.Outcome == jepsen.Unknown || o.Outcome == jepsen.OK && o.Return >= s.at) &&
			before.allows(o) && s.explains(o, before) {
			candidates = append(candidates, j)
		}
	}
	slices.SortFunc(candidates, func(a, b int) int { // "ok" sorts before "unknown"
		return cmp.Or(cmp.Compare(ops[a].Outcome, ops[b].Outcome), cmp.Compare(effect[a], effect[b]),
			cmp.Compare(ops[a].Return, ops[b].Return))
	})
	for _, j := range candidates {
		tried[j] = true
		if effect[j] == 0 || k.assign(effect[j], effect, tried) {
			effect[j] = i
			return true
		}
	}
	return false
}

// checkRestored checks that the users and roles after a restore match the archive.
func (k *permissionCheck) checkRestored(g *loggedEvent) {
	now := k.states.between(g.LogIndex, g.LogIndex)[0]
	archives := k.restoredAt(g.LogIndex)
	before := k.states.between(g.LogIndex-1, g.LogIndex-1)[0]
	// checkAccess verifies any change.
	kept := mayKeep(archives, before, now) && now.Is.Revision <= before.Is.Revision+1
	if len(archives) > 0 && !kept && !slices.ContainsFunc(archives, func(a accessState) bool { return now.isRestoreOf(a, before) }) {
		k.c.Add(anomaly.IncorrectRestore, "", g.At,
			"event %d (%s) results in %s, which differs from the users and roles in its archive",
			g.Index, g, now.Summary())
	}
}
