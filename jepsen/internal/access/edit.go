package access

import (
	"maps"
	"slices"

	"holdfast/kernel/access"
)

// Edit predicts the users, roles and tokens after one change through the v3 API. It does not validate the change.
type Edit struct {
	from  *access.Access
	facts facts
}

// NewEdit returns an Edit that starts from the given state.
func NewEdit(from *access.Access) Edit { return Edit{from: from, facts: factsOf(from)} }

// Matches reports whether a is the predicted state. It ignores the revision.
func (e Edit) Matches(a *access.Access) bool { return maps.Equal(e.facts, factsOf(a)) }

// SetEnabled turns authentication on or off. Turning it on deletes a guest role that has the default permissions.
func (e Edit) SetEnabled(on bool) {
	guest := e.from.Role(access.GuestRole)
	all := []string{"/*"}
	isDefault := guest != nil && slices.Equal(guest.Read, all) && slices.Equal(guest.Write, all) && len(guest.Ranges) == 0
	if on && !e.from.Enabled && isDefault {
		e.DeleteRole(access.GuestRole)
	}
	e.facts.set(on, "enabled", "", "")
	e.facts.set(e.from.WasEnabled || e.from.Enabled && !on, "was enabled", "", "")
}

// PutUser creates a user, or replaces its password hash.
func (e Edit) PutUser(name, hash string) {
	e.facts.remove(name, "user")
	e.facts.set(true, "user", name, hash)
}

// DeleteUser deletes a user that has not created any tokens.
func (e Edit) DeleteUser(name string) { e.facts.deleteUser(e.from, name) }

// SetMembership grants or revokes a role of a user that has not created any tokens.
func (e Edit) SetMembership(user, role string, granted bool) {
	e.facts.set(granted, "member", user, role)
}

// AddRole creates a role without permissions.
func (e Edit) AddRole(name string) { e.facts.set(true, "role", name, "") }

// DeleteRole deletes a role, its grants and its tokens.
func (e Edit) DeleteRole(name string) { e.facts.deleteRole(e.from, name) }

// SetRange replaces a role's permission for a span. A permission that allows nothing is removed.
func (e Edit) SetRange(role string, p access.RangePermission) {
	e.facts.setRange(role, p.Key+" "+p.End, p.Read, p.Write)
}
