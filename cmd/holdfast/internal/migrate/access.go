package migrate

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"holdfast/kernel/access"
)

// v3RoleSuffix is appended to the name of a v3 role that cannot be merged with the v2 role of the same name.
const v3RoleSuffix = "-v3"

// combineAccess combines the users and roles of etcd's two APIs, without giving a user any additional permission. Users
// with the same name are merged. Roles with the same name are merged only if they are granted to the same users.
func combineAccess(v2, v3 *access.Access) (combined *access.Access, warnings []string) {
	combined = new(access.Access)
	for _, role := range v2.Roles {
		combined = combined.WithRole(role)
	}
	for _, user := range v2.Users {
		user.Roles = definedRoles(v2, user)
		combined = withUserRoles(combined, user)
	}

	newNames := map[string]string{}
	for _, role := range v3.Roles {
		v2Role := v2.Role(role.Name)
		switch {
		case v2Role == nil:
		case slices.Equal(usersWithRole(v2, role.Name), usersWithRole(v3, role.Name)):
			role.Read = v2Role.Read
			role.Write = v2Role.Write
		default:
			name := role.Name
			for combined.Role(role.Name) != nil || v3.Role(role.Name) != nil {
				role.Name += v3RoleSuffix
			}
			newNames[name] = role.Name
			warnings = append(warnings, fmt.Sprintf(
				"the v3 role %.200q is imported as %.200q, because the v2 role with that name has different users",
				name, role.Name))
		}
		combined = combined.WithRole(role)
	}
	for _, user := range v3.Users {
		user.Roles = definedRoles(v3, user)
		for i, name := range user.Roles {
			user.Roles[i] = cmp.Or(newNames[name], name)
		}
		combined = withUserRoles(combined, user)
	}
	return combined, warnings
}

// definedRoles returns a copy of a user's roles, without those that do not exist in a. Such a grant has no effect in
// the source, but its name could refer to another role after the import.
func definedRoles(a *access.Access, u access.User) []string {
	return slices.DeleteFunc(slices.Clone(u.Roles), func(name string) bool {
		return name != access.RootName && a.Role(name) == nil
	})
}

// usersWithRole returns the sorted names of the users who are granted a role.
func usersWithRole(a *access.Access, role string) (names []string) {
	for _, user := range a.Users {
		if slices.Contains(user.Roles, role) {
			names = append(names, user.Name)
		}
	}
	return names
}

// withUserRoles returns a copy of a in which the user u.Name is granted u's roles. The user is created if necessary,
// and only then gets u's password.
func withUserRoles(a *access.Access, u access.User) *access.Access {
	merged := *cmp.Or(a.User(u.Name), &access.User{Name: u.Name, Password: u.Password})
	for _, role := range u.Roles {
		if !slices.Contains(merged.Roles, role) {
			merged.Roles = append(slices.Clone(merged.Roles), role)
			slices.Sort(merged.Roles)
		}
	}
	return a.WithUser(merged)
}

// mergeAccess adds the source's users and roles to the target's. It returns nil if there is nothing to add.
func mergeAccess(target, source *access.Access) (merged *access.Access, warnings []string) {
	merged = target
	var conflictingRoles, withoutPassword, rootUsers []string
	for _, role := range source.Roles {
		if role.Name == access.RootName {
			continue // built in
		}
		existing := target.Role(role.Name)
		switch {
		case existing != nil:
			if fmt.Sprint(*existing) != fmt.Sprint(role) { // nil and empty lists are equivalent
				conflictingRoles = append(conflictingRoles, role.Name)
			}
		case role.Name == access.GuestRole && target.Enabled:
			warnings = append(warnings,
				"the guest role is not imported, because it would open the target to unauthenticated clients")
		default:
			merged = merged.WithRole(role)
		}
	}
	for _, user := range source.Users {
		// A root user without a password would let "auth enable" lock everyone out.
		if user.Name == access.RootName {
			continue
		}
		if slices.Contains(user.Roles, access.RootName) {
			// In Holdfast, root covers both key spaces, the secrets and the cluster.
			rootUsers = append(rootUsers, user.Name)
		}
		user.Roles = slices.DeleteFunc(slices.Clone(user.Roles), func(name string) bool {
			// The target's role with a conflicting name may have permissions that the user did not have.
			return name == access.RootName || merged.Role(name) == nil || slices.Contains(conflictingRoles, name)
		})
		merged = withUserRoles(merged, user)
		if merged.User(user.Name).Password == "" {
			withoutPassword = append(withoutPassword, user.Name)
		}
	}
	if len(conflictingRoles) > 0 {
		warnings = append(warnings,
			"these roles exist on the target with different permissions, so they are neither changed nor granted: "+
				formatNames(conflictingRoles)+`; grant them with "holdfast user grant"`)
	}
	if len(rootUsers) > 0 {
		warnings = append(warnings,
			"the root role of these users is not imported: "+formatNames(rootUsers)+`; grant it with "holdfast user grant"`)
	}
	if len(withoutPassword) > 0 {
		warnings = append(warnings, "these users have no password, which a running etcd does not reveal: "+
			formatNames(withoutPassword)+
			`; run "holdfast user add" before the cutover, or "holdfast user passwd" after it`)
	}
	if len(source.Users) > 0 && !target.Enabled {
		warnings = append(warnings,
			`the source has users, but authentication is disabled on the target; run "holdfast user add root" and "holdfast auth enable"`)
	}
	if reflect.DeepEqual(merged, target) {
		return nil, warnings
	}
	return merged, warnings
}
