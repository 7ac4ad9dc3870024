package auth

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
)

// The changes in this file follow etcd's v3 API, which treats more operations as idempotent than the v2 API does.

// Causes of a failed [Change], for errors.Is.
var (
	ErrNoUser          = errors.New("the user does not exist")
	ErrUserExists      = errors.New("the user already exists")
	ErrNoRole          = errors.New("the role does not exist")
	ErrRoleExists      = errors.New("the role already exists")
	ErrRoleNotGranted  = errors.New("the user does not have the role")
	ErrRangeNotGranted = errors.New("the role does not have the permission")
	ErrNoRoot          = errors.New("the root user does not exist")
	ErrNoRootRole      = errors.New("the root user does not have the root role")
	ErrProtected       = errors.New("the root user or role cannot be changed in this way")
	ErrDeclared        = errors.New("the user or role is declared in the users file")
)

// Enable is a [Change] that enables authentication if it is disabled. Like [EnableWithoutGuests], it then leaves no
// default guest role, so that a v3 user does not unknowingly leave the v2 keys open to guests.
func Enable(a *access.Access) (*access.Access, error) {
	root := a.User(access.RootName)
	if root == nil {
		return nil, ErrNoRoot
	}
	if a.Enabled {
		return a, nil
	}
	if !slices.Contains(root.Roles, access.RootName) {
		return nil, ErrNoRootRole
	}
	next := *a
	next.Enabled = true
	return WithoutDefaultGuest(&next), nil
}

// Disable is a [Change] that disables authentication if it is enabled.
func Disable(a *access.Access) (*access.Access, error) {
	if !a.Enabled {
		return a, nil
	}
	return SetEnabled(false)(a)
}

// AddUser creates a user without roles. If passwordHash is empty, the user can authenticate only with a certificate.
func AddUser(name, passwordHash string) Change {
	return func(a *access.Access) (*access.Access, error) {
		if a.User(name) != nil {
			return nil, ErrUserExists
		}
		return a.WithUser(access.User{Name: name, Password: passwordHash}), nil
	}
}

// changeUser returns a Change that applies change to a copy of the named user.
func changeUser(name string, change func(*access.Access, *access.User) error) Change {
	return func(a *access.Access) (*access.Access, error) {
		old, err := FindUser(a, name)
		if err != nil {
			return nil, err
		}
		u := access.User{Name: name, Password: old.Password, Roles: slices.Clone(old.Roles)}
		err = change(a, &u)
		return a.WithUser(u), err
	}
}

// SetPassword replaces a user's password, which invalidates the user's logins. See [AddUser] for an empty hash.
func SetPassword(name, passwordHash string) Change {
	return changeUser(name, func(_ *access.Access, u *access.User) error {
		u.Password = passwordHash
		return nil
	})
}

// GrantRole grants a role to a user. Granting the same role again has no effect.
func GrantRole(user, role string) Change {
	return changeUser(user, func(a *access.Access, u *access.User) error {
		u.Roles = append(u.Roles, role)
		slices.Sort(u.Roles)
		u.Roles = slices.Compact(u.Roles)
		_, err := FindRole(a, role)
		return err
	})
}

// RevokeRole revokes a role from a user. The root user keeps the root role while authentication is enabled.
func RevokeRole(user, role string) Change {
	return changeUser(user, func(a *access.Access, u *access.User) error {
		switch {
		case a.Enabled && user == access.RootName && role == access.RootName:
			return ErrProtected
		case !slices.Contains(u.Roles, role):
			return ErrRoleNotGranted
		}
		u.Roles = slices.DeleteFunc(u.Roles, func(name string) bool { return name == role })
		return nil
	})
}

// AddRole creates a role without permissions. Unlike [CreateRole], it accepts the name of the root role.
func AddRole(name string) Change {
	return func(a *access.Access) (*access.Access, error) {
		if a.Role(name) != nil {
			return nil, ErrRoleExists
		}
		return a.WithRole(access.Role{Name: name}), nil
	}
}

// RemoveRole is like [DeleteRole], but can also remove the root role while authentication is disabled.
func RemoveRole(name string) Change {
	return func(a *access.Access) (*access.Access, error) {
		if a.Enabled && name == access.RootName {
			return nil, ErrProtected
		}
		if a.Role(name) == nil {
			return nil, ErrNoRole
		}
		return a.WithoutRole(name), nil
	}
}

// GrantRange adds a permission to a role, or replaces the permission for the same span.
func GrantRange(role string, p access.RangePermission) Change {
	return func(a *access.Access) (*access.Access, error) {
		old := a.Role(role)
		if old == nil {
			return nil, ErrNoRole
		}
		updated := *old
		updated.Ranges = append(withoutSpan(updated.Ranges, p.Span), p)
		slices.SortFunc(updated.Ranges, func(a, b access.RangePermission) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.End, b.End))
		})
		return a.WithRole(updated), nil
	}
}

// RevokeRange removes a role's permission for exactly this span.
func RevokeRange(role string, span mvcc.Span) Change {
	return func(a *access.Access) (*access.Access, error) {
		old := a.Role(role)
		if old == nil {
			return nil, ErrNoRole
		}
		updated := *old
		updated.Ranges = withoutSpan(updated.Ranges, span)
		if len(updated.Ranges) == len(old.Ranges) {
			return nil, ErrRangeNotGranted
		}
		return a.WithRole(updated), nil
	}
}

func withoutSpan(list []access.RangePermission, span mvcc.Span) []access.RangePermission {
	return slices.DeleteFunc(slices.Clone(list), func(p access.RangePermission) bool { return p.Span == span })
}
