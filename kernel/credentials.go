package kernel

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel/access"
)

// maxListedNames is how many names one line of [Credentials.RestoreEffects] lists.
const maxListedNames = 5

// Credentials holds the only settings that a restore of the whole store replaces. Its contents are shared, and must not
// be modified.
type Credentials struct {
	Access  *access.Access
	Secrets []Secret
}

// Credentials returns the users, roles, tokens and secrets.
func (s *State) Credentials() Credentials { return Credentials{Access: s.access, Secrets: s.secrets} }

// RestoreEffects describes what happens to c when a snapshot with the saved credentials is restored. It returns one line
// for each kind of change, the most important first. Names are quoted.
func (c Credentials) RestoreEffects(saved Credentials) (effects []string) {
	before := c.Access
	after := before.Restore(saved.Access)
	if after == before && saved.Access != nil && saved.Access.Revision != 0 {
		effects = append(effects,
			"authentication stays enabled, with the current users, roles and tokens, because it is disabled in the snapshot")
	}
	if after.Enabled && !before.Enabled {
		effects = append(effects, "authentication becomes enabled, so clients need the credentials in the snapshot")
	}
	if guest := after.Role(access.GuestRole); after.Enabled && guest != nil {
		old := before.Role(access.GuestRole)
		isNew := !before.Enabled || old == nil || !samePermissions(*old, *guest)
		if isNew && len(guest.Read)+len(guest.Write)+len(guest.Ranges) > 0 {
			effects = append(effects, "clients without credentials get the permissions of the snapshot's guest role")
		}
	}

	list := func(what string, names []string) {
		if len(names) > 0 {
			effects = append(effects, what+": "+listNames(names))
		}
	}
	listAll := func(kind string, d difference) {
		list(kind+" added", d.added)
		list(kind+" removed", d.removed)
		list(kind+" changed", d.changed)
	}
	userName := func(u access.User) string { return u.Name }
	samePassword := func(a, b access.User) bool { return a.Password == b.Password }
	sameRoles := func(a, b access.User) bool { return slices.Equal(a.Roles, b.Roles) }
	list("passwords replaced", compareLists(before.Users, after.Users, userName, samePassword).changed)
	listAll("users", compareLists(before.Users, after.Users, userName, sameRoles))
	listAll("roles", compareLists(before.Roles, after.Roles, func(r access.Role) string { return r.Name }, samePermissions))
	listAll("tokens", compareLists(before.Tokens, after.Tokens, func(t access.Token) string { return t.ID }, isEqual))
	listAll("secrets", compareLists(c.Secrets, saved.Secrets, func(s Secret) string { return s.Name }, isEqual))
	return effects
}

func samePermissions(a, b access.Role) bool {
	return slices.Equal(a.Read, b.Read) && slices.Equal(a.Write, b.Write) && slices.Equal(a.Ranges, b.Ranges)
}

func isEqual[T comparable](a, b T) bool { return a == b }

// difference holds the names of the items that differ between two lists.
type difference struct{ added, removed, changed []string }

// compareLists compares two lists that are sorted by name.
func compareLists[T any](before, after []T, name func(T) string, equal func(a, b T) bool) (d difference) {
	compare := func(a, b T) int { return strings.Compare(name(a), name(b)) }
	for _, item := range after {
		i, found := slices.BinarySearchFunc(before, item, compare)
		if !found {
			d.added = append(d.added, name(item))
		} else if !equal(before[i], item) {
			d.changed = append(d.changed, name(item))
		}
	}
	for _, item := range before {
		if _, found := slices.BinarySearchFunc(after, item, compare); !found {
			d.removed = append(d.removed, name(item))
		}
	}
	return d
}

// listNames quotes the first maxListedNames names, and counts the rest.
func listNames(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxListedNames)] {
		quoted = append(quoted, fmt.Sprintf("%.64q", name))
	}
	text := strings.Join(quoted, ", ")
	if len(names) > maxListedNames {
		text += fmt.Sprintf(" and %d more", len(names)-maxListedNames)
	}
	return text
}
