package jepsen

import (
	"net/http"
	"slices"

	"holdfast/jepsen/internal/access"
)

// checkManagement checks the response to a management request.
//
//   - The users and roles in a snapshot must permit the request that returned it.
//   - Any other response must be authorized by permissions that the member may use; see oldestUsable and pending.
//   - Root is never denied, nor is a request that is permitted throughout the run. Status 503 is always acceptable.
//
// checkAccess and checkRestorer verify the effects of changes.
func (k *permissionCheck) checkManagement(o *Operation) {
	k.c.operations++
	switch {
	case o.Denied():
		enabled := slices.ContainsFunc(k.states, func(s accessState) bool { return s.Is.Enabled })
		if o.User == Root || enabled && !slices.ContainsFunc(k.states, func(s accessState) bool { return s.denies(o) }) {
			k.c.add("", o.Return, "%s as %s was denied with status %d, although it was permitted throughout the run",
				k.run.describe(o), describeUser(o.User), o.Status)
		}
	case o.SavedAccess != nil && !newAccessState(k.run, &Access{Is: *o.SavedAccess}).allows(o):
		k.c.add("", o.Return,
			"%s as %s returned a snapshot whose own users and roles (revision %d) do not permit the request",
			k.run.describe(o), describeUser(o.User), o.SavedAccess.Revision)
	case o.served() && o.User != Root:
		from := k.applied.oldestUsable(k.run, o)
		to := lastUntil(k.applied.highest, o.Return).LogIndex
		if !k.allow(o, from, to) && !k.pending(o) {
			k.c.add("", o.Return,
				"%s as %s was served (status %d), although the member must have seen log index %d and no permissions between that index and %d allow the request: %s",
				k.run.describe(o), describeUser(o.User), max(o.Status, http.StatusOK), from, to,
				k.states.between(from, from)[0].Summary())
		}
	}
}

// oldestUsable returns the lowest log index whose permissions may authorize a management request. A member without a
// leader uses its local permissions. These must reflect every entry that the member has ever applied, even before a
// restart, and every entry committed before it joined.
func (p *progress) oldestUsable(r *Run, o *Operation) (index uint64) {
	name := r.member(o.Member)
	for _, j := range r.Joined {
		if j.Member == name && j.At <= o.Call {
			index = lastUntil(p.highest, j.At).LogIndex
		}
	}
	for _, k := range p.members[name] {
		if k.At <= o.Call {
			index = max(index, k.LogIndex)
		}
	}
	return index
}

// pending reports whether the member's log may have contained an uncommitted change that permits the request. A member
// without a leader cannot determine which of its entries are committed.
func (k *permissionCheck) pending(o *Operation) bool {
	opens := func(c Operation) bool {
		if c.Call > o.Return || c.Outcome == Fail || c.Outcome == OK && c.Return < o.Call ||
			!k.allow(&c, k.applied.oldestUsable(k.run, &c), lastUntil(k.applied.highest, c.Return).LogIndex) {
			return false
		}
		archive := k.states.between(c.ArchiveEntry, c.ArchiveEntry)[0]
		name, _ := access.SplitUser(o.User)
		return c.Op == DeleteAccess && c.Key == "/enable" ||
			c.Op == PutAccess && c.Key == "/users/"+name && name == manager ||
			c.Op == Restore && !archive.empty() && archive.allows(o)
	}
	return slices.ContainsFunc(k.run.Management, func(c Operation) bool { return changesAccess(c.Op) && opens(c) }) ||
		slices.ContainsFunc(k.run.History, func(c Operation) bool { return c.Op == Restore && opens(c) })
}

// checkRestorer checks that a restore is permitted at the time it is applied, regardless of the permissions when its
// upload began.
func (k *permissionCheck) checkRestorer(g *loggedEvent) {
	before, after := k.states.between(g.LogIndex-1, g.LogIndex-1)[0], k.states.between(g.LogIndex, g.LogIndex)[0]
	own := uint64(1) // the number of revisions that the restore itself adds
	if slices.ContainsFunc(k.restoredAt(g.LogIndex), accessState.empty) {
		own = 0
	}
	if after.Is.Revision > before.Is.Revision+own {
		return // another command in the entry changed the permissions, possibly before the restore
	}
	var denied *Operation
	for i := range k.run.History {
		switch o := &k.run.History[i]; {
		case o.Op != Restore || !o.caused(g.Event) || o.Outcome == Fail || o.Call > g.At ||
			o.Outcome == OK && o.Return < g.At:
		case before.allows(o):
			return
		default:
			denied = o
		}
	}
	if denied != nil && k.run.Complete {
		k.c.add("", g.At,
			"%s as %s took effect as event %d at log index %d, but the permissions in effect do not allow it: %s",
			k.run.describe(denied), describeUser(denied.User), g.Index, g.LogIndex, before.Summary())
	}
}
