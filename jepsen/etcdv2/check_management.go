package etcdv2

import (
	"net/http"
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/etcdv3"
	"holdfast/jepsen/internal/access"
)

// checkManagement checks the response to a management request.
//
//   - The users and roles in a snapshot must permit the request that returned it.
//   - Any other response must be authorized by permissions that the member may use; see oldestUsable and pending.
//   - Root is never denied, nor is a request that is permitted throughout the run. Status 503 is always acceptable.
//
// checkAccess and checkRestorer verify the effects of changes.
func (k *permissionCheck) checkManagement(o *jepsen.Operation) {
	k.c.Operations++
	switch {
	case o.Denied():
		enabled := slices.ContainsFunc(k.states, func(s accessState) bool { return s.Is.Enabled })
		if o.User == jepsen.Root || enabled && !slices.ContainsFunc(k.states, func(s accessState) bool { return s.denies(o) }) {
			k.c.Add(anomaly.SpuriousDenial, "", o.Return,
				"%s as %s was denied with status %d, although it was permitted throughout the run",
				k.run.Describe(o), describeUser(o.User), o.Status)
		}
	case o.SavedAccess != nil && !newAccessState(k.run, &jepsen.Access{Is: *o.SavedAccess}).allows(o):
		k.c.Add(anomaly.UnauthorizedAccess, "", o.Return,
			"%s as %s returned a snapshot whose own users and roles (revision %d) do not permit the request",
			k.run.Describe(o), describeUser(o.User), o.SavedAccess.Revision)
	case wasServed(o) && o.User != jepsen.Root:
		from := k.applied.oldestUsable(k.run, o)
		to := lastUntil(k.applied.highest, o.Return).LogIndex
		if !k.allow(o, from, to) && !k.pending(o) {
			k.c.Add(anomaly.UnauthorizedAccess, "", o.Return,
				"%s as %s was served (status %d), although the member must have seen log index %d and no permissions between that index and %d allow the request: %s",
				k.run.Describe(o), describeUser(o.User), max(o.Status, http.StatusOK), from, to,
				k.states.between(from, from)[0].Summary())
		}
	}
}

// oldestUsable returns the lowest log index whose permissions may authorize a management request. A member without a
// leader uses its local permissions. These must reflect every entry that the member has ever applied, even before a
// restart, and every entry committed before it joined.
func (p *progress) oldestUsable(r *jepsen.Run, o *jepsen.Operation) (index uint64) {
	name := r.MemberName(o.Member)
	joinedBy := o.Call
	switch n := r.NodeOf(o); {
	case n == nil:
	case n.Agent && o.Key == statusRequest:
		return 0 // without a server, a client agent relies on what it has last heard
	case n.Agent:
		return p.slowest(o.Call)
	case n.JoinedAt != 0 && n.JoinedAt <= o.Call:
	case n.NewDisk:
		return 0 // a server has no users until it joins a cluster
	default:
		joinedBy = min(o.Call, n.From-1) // a server that has left keeps its users until it joins again
	}
	for _, j := range r.Joined {
		if j.Member == name && j.At <= joinedBy {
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
func (k *permissionCheck) pending(o *jepsen.Operation) bool {
	opens := func(c jepsen.Operation) bool {
		if c.Call > o.Return || c.Outcome == jepsen.Fail || c.Outcome == jepsen.OK && c.Return < o.Call ||
			!k.allow(&c, k.applied.oldestUsable(k.run, &c), lastUntil(k.applied.highest, c.Return).LogIndex) {
			return false
		}
		archive := k.states.between(c.ArchiveEntry, c.ArchiveEntry)[0]
		name, _ := access.SplitUser(o.User)
		return c.Op == jepsen.DeleteAccess && c.Key == "/enable" ||
			c.V3 != nil && (c.V3.Request.Kind == etcdv3.AuthDisable || name != "" && c.V3.Request.User == name) ||
			c.Op == jepsen.PutAccess && c.Key == "/users/"+name && name == jepsen.Manager ||
			c.Op == jepsen.Restore && !archive.empty() && archive.allows(o)
	}
	return slices.ContainsFunc(k.changes, opens) ||
		slices.ContainsFunc(k.run.History, func(c jepsen.Operation) bool { return c.Op == jepsen.Restore && opens(c) })
}

// checkRestorer checks that a restore is permitted at the time it is applied, regardless of the permissions when its
// upload began.
func (k *permissionCheck) checkRestorer(g *loggedEvent) {
	before, after := k.states.between(g.LogIndex-1, g.LogIndex-1)[0], k.states.between(g.LogIndex, g.LogIndex)[0]
	own := uint64(1) // the number of revisions that the restore itself adds
	if mayKeep(k.restoredAt(g.LogIndex), before, after) {
		own = 0
	}
	if after.Is.Revision > before.Is.Revision+own {
		return // another command in the entry changed the permissions, possibly before the restore
	}
	var denied *jepsen.Operation
	for i := range k.run.History {
		switch o := &k.run.History[i]; {
		case o.Op != jepsen.Restore || !caused(o, g.Event) || o.Outcome == jepsen.Fail || o.Call > g.At ||
			o.Outcome == jepsen.OK && o.Return < g.At:
		case before.allows(o):
			return
		default:
			denied = o
		}
	}
	if denied != nil && k.run.Complete {
		k.c.Add(anomaly.UnauthorizedAccess, "", g.At,
			"%s as %s took effect as event %d at log index %d, but the permissions in effect do not allow it: %s",
			k.run.Describe(denied), describeUser(denied.User), g.Index, g.LogIndex, before.Summary()).Cite(g)
	}
}

// wasServed reports whether the response shows that a management request was authorized. Validation errors count, because
// handlers run only after authorization.
func wasServed(o *jepsen.Operation) bool {
	return o.Outcome == jepsen.OK || o.SavedAccess != nil ||
		slices.Contains([]int{
			http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed,
			http.StatusConflict, http.StatusGone,
		}, o.Status)
}
