package etcdv2

import (
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/access"
	kernelaccess "holdfast/kernel/access"
)

// DeclaredPrefix begins the names in the members' users file, except for root. No workload uses such a name. The simulator
// checks these names separately.
const DeclaredPrefix = "declared-"

// followsUsersFile reports whether a users file can explain the change from before to s. Such a change affects at least one declared
// name, and nothing else. It may create root, but not change it, because root's password is the same in all versions of the file.
func (s accessState) followsUsersFile(before accessState) bool {
	isDeclaredRole := func(r kernelaccess.Role) bool { return strings.HasPrefix(r.Name, DeclaredPrefix) }
	isDeclaredUser := func(u kernelaccess.User) bool {
		return strings.HasPrefix(u.Name, DeclaredPrefix) || u.Name == jepsen.Root && before.Is.User(jepsen.Root) == nil
	}
	undeclared := func(a kernelaccess.Access) *kernelaccess.Access {
		a.Users = slices.DeleteFunc(slices.Clone(a.Users), isDeclaredUser)
		a.Roles = slices.DeleteFunc(slices.Clone(a.Roles), isDeclaredRole)
		return &a
	}
	return s.Is.Revision == before.Is.Revision+1 && slices.ContainsFunc(s.Is.Roles, isDeclaredRole) &&
		!access.Equal(&before.Is, &s.Is) && access.Equal(undeclared(before.Is), undeclared(s.Is))
}
