package etcdv2

import (
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/access"
	kernelaccess "holdfast/kernel/access"
)

// allows reports whether these users and roles permit the operation and the data that it returned.
func (a accessState) allows(o *jepsen.Operation) bool {
	earliest, _ := wallTimes(a.run, o.Call)
	return a.permits(o, earliest, false)
}

// denies reports whether the store may deny an operation. Both allows and denies return true if a token expires during
// the operation, or if the decision depends on whether the key is a directory.
func (a accessState) denies(o *jepsen.Operation) bool {
	_, latest := wallTimes(a.run, o.Return)
	return !a.permits(o, latest, true)
}

// permits reports whether a request is authorized at the Unix time now, in nanoseconds. If strict is set, it assumes
// the node type that requires the most permissions; otherwise it uses the type in the response.
func (a accessState) permits(o *jepsen.Operation, now int64, strict bool) bool {
	if !a.Is.Enabled {
		return true
	}
	roles, authenticated := a.model.RolesOf(o.User, now)
	switch {
	case slices.Contains(roles, jepsen.Root):
		return true
	case o.V3 != nil: // a change of users or roles
		return false
	case o.Op.Manages():
		return slices.Contains(access.PublicRequests, o.Key) || authenticated && slices.Contains(access.UserRequests, o.Key)
	}
	readsKey, readsBelow := a.model.Grants(roles, o.Key, false)
	recursive := o.Recursive || o.Op == jepsen.List || o.Op == jepsen.LocalList || o.Op == jepsen.RemoveAll
	if o.Op.Reads() {
		if readsKey && (readsBelow || !recursive) {
			return !slices.ContainsFunc(o.Nodes, func(n jepsen.ListedNode) bool {
				self, below := a.model.Grants(roles, n.Key, false)
				return !self && !(below && n.Dir)
			})
		}
		public, _ := a.model.Grants([]string{kernelaccess.GuestRole}, o.Key, false)
		showsKey := strict && !slices.Contains(visitDirs, o.Key) || o.Result != ""
		return readsBelow && hasVariant(o, trailingSlash) && (public || !showsKey)
	}
	self, below := a.model.Grants(roles, o.Key, true)
	switch {
	case !readsKey && (o.Prev != "" || o.Op == jepsen.Refresh || o.Outcome == jepsen.OK && o.PrevModified != 0):
		// These requests reveal the previous value.
		return false
	case o.Op == jepsen.InOrder:
		return below && (self || hasVariant(o, trailingSlash))
	case recursive, (o.Op == jepsen.MakeDir || o.Op == jepsen.SetDir) && o.TTL != 0, // an expiring directory removes its children
		(o.Op == jepsen.Update || o.Op == jepsen.Refresh) && !hasVariant(o, refreshBySet) &&
			(strict && slices.Contains(visitDirs, o.Key) || o.Dir):
		return self && below
	}
	return self
}

// explains reports whether o is valid in the state before and transforms it into a.
func (a accessState) explains(o *jepsen.Operation, before accessState) bool {
	if o.V3 != nil {
		return o.V3.Request.Transforms(before.model, a.model)
	}
	c := access.Change{
		Method:  strings.ToUpper(strings.TrimSuffix(string(o.Op), "-access")),
		Path:    o.Key,
		Body:    o.Arg,
		User:    o.User,
		TokenID: o.Result,
	}
	c.Earliest, _ = wallTimes(a.run, o.Call)
	_, c.Latest = wallTimes(a.run, a.at)
	return a.model.Explains(&c, &before.Is)
}

func newAccessState(r *jepsen.Run, a *jepsen.Access) accessState {
	return accessState{
		from:   a.LogIndex,
		at:     a.At,
		run:    r,
		model:  &access.State{Access: &a.Is},
		Access: a,
	}
}
