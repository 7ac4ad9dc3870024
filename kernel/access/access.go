package access

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel/internal/wire"
	"holdfast/kernel/sorted"
	"holdfast/kernel/tree"
)

// MaxBytes limits the encoded size of all users, roles and tokens. It allows a few thousand users.
const MaxBytes = 256 << 10

// Reserved names, as in etcd.
const (
	// RootName is the name of the user that must exist while authentication is on. It is also the name of the role
	// that has all permissions, whether or not a role of that name is stored.
	RootName = "root"
	// GuestRole is the role of requests without credentials.
	GuestRole = "guest"
)

// Access holds the users, roles and tokens, and whether authentication is on. It is immutable, because views share it:
// the With methods return modified copies, and kernel.ReplaceAccess installs one.
type Access struct {
	// Revision is incremented by every change. It is 0 in a new cluster.
	Revision uint64
	// Enabled turns authentication on. While it is off, every request is allowed.
	Enabled bool
	// WasEnabled records that authentication has been disabled since the root user was created. Enabling it again then
	// does not create a guest role.
	WasEnabled bool
	// Users and Roles are sorted by name, and Tokens by ID.
	Users  []User
	Roles  []Role
	Tokens []Token

	index *index // derived from Users and Roles; nil until the kernel installs this version
}

// User is an account that clients authenticate as.
type User struct {
	Name string
	// Password is a password hash, opaque to the state machine. It is empty if the user needs a client certificate.
	Password string
	// Roles are the names of the granted roles; see [User.AllRoles]. Unknown roles grant nothing. As in etcd, a nil
	// list (never set) is distinct from an empty one, here and in Role.
	Roles []string
}

// AllRoles returns the names of the user's roles. As in etcd, the root user always has the root role.
func (u *User) AllRoles() []string {
	if u.Name != RootName || slices.Contains(u.Roles, RootName) {
		return u.Roles
	}
	return append(slices.Clone(u.Roles), RootName)
}

// Role is a set of permissions on keys.
type Role struct {
	Name string
	// Read and Write apply to v2 keys. Each element is a path, or a path prefix followed by "*".
	Read, Write []string
	// Ranges applies to v3 keys.
	Ranges []RangePermission
}

// User returns the user with this name, or nil.
func (a *Access) User(name string) *User {
	return sorted.Lookup(a.Users, name, compareUser)
}

// Role returns the stored role with this name, or nil.
func (a *Access) Role(name string) *Role {
	return sorted.Lookup(a.Roles, name, compareRole)
}

func compareUser(u User, name string) int { return strings.Compare(u.Name, name) }
func compareRole(r Role, name string) int { return strings.Compare(r.Name, name) }

// WithUser returns a copy with u added or replaced. Unless u has the root role, the tokens that u created are revoked.
func (a *Access) WithUser(u User) *Access {
	next := *a
	next.Users = sorted.Upsert(a.Users, u, u.Name, compareUser)
	if !slices.Contains(u.AllRoles(), RootName) {
		return next.withoutTokens(func(t Token) bool { return t.Creator == u.Name })
	}
	return &next
}

// WithRole returns a copy with r added or replaced.
func (a *Access) WithRole(r Role) *Access {
	next := *a
	next.Roles = sorted.Upsert(a.Roles, r, r.Name, compareRole)
	next.index = nil
	return &next
}

// WithoutUser returns a copy without the named user and the tokens that the user created.
func (a *Access) WithoutUser(name string) *Access {
	next := a.withoutTokens(func(t Token) bool { return t.Creator == name })
	next.Users = slices.DeleteFunc(slices.Clone(a.Users), func(u User) bool { return u.Name == name })
	next.WasEnabled = a.WasEnabled && name != RootName
	return next
}

// WithoutRole returns a copy without the named role, its tokens and its grants, so that a later role of the same name
// inherits none of them. Users who lose the root role also lose the tokens that they created.
func (a *Access) WithoutRole(name string) *Access {
	next := a.withoutTokens(func(t Token) bool {
		creatorLosesRoot := name == RootName && t.Creator != ""
		return t.Role == name || creatorLosesRoot
	})

	// The slices are shared with a, so they are cloned before they are changed.
	next.Roles = slices.DeleteFunc(slices.Clone(a.Roles), func(r Role) bool { return r.Name == name })
	next.index = nil
	next.Users = slices.Clone(a.Users)
	for i := range next.Users {
		u := &next.Users[i]
		u.Roles = slices.DeleteFunc(slices.Clone(u.Roles), func(role string) bool { return role == name })
	}
	return next
}

// Successor returns a copy of next with its revision set to a.Revision + 1, and with its permissions indexed.
func (a *Access) Successor(next Access) *Access {
	next.Revision = a.Revision + 1
	next.index = newIndex(&next)
	return &next
}

// Restore returns the users and roles after a snapshot with saved has been restored. It returns a itself if saved is nil
// or has never had users or roles. It also does so rather than disable authentication: users and roles from a time without
// authentication could have been written by anyone, and may include no usable administrator.
func (a *Access) Restore(saved *Access) *Access {
	if saved == nil || saved.Revision == 0 || (a.Enabled && !saved.Enabled) {
		return a
	}
	next := a.Successor(*saved)
	if !next.Enabled && a.WasEnabled {
		next.WasEnabled = true // otherwise enabling authentication again would give guests full access
	}
	return next
}

// check returns an error if authentication is on without a root user, because it could then never be disabled.
func (a *Access) check() error {
	if a.Enabled && a.User(RootName) == nil {
		return fmt.Errorf("authentication without a user %s: %w", RootName, wire.ErrMalformed)
	}
	return nil
}

// Size returns how many bytes users, roles and tokens count against the quota. Passwords, the root user and the guest
// role are exempt, so that a full cluster can still change a password, and enable or disable authentication.
//
// The proposer of a ReplaceAccess checks the quota instead of Apply, because a LogPreview must predict the result
// without the nodes. MaxBytes bounds any overshoot.
func (a *Access) Size() int64 {
	if a == nil {
		return 0
	}
	var size int64
	for _, user := range a.Users {
		if user.Name != RootName {
			size += tree.ItemSize(user.Name, "") + totalLength(user.Roles)
		}
	}
	for _, role := range a.Roles {
		if role.Name != GuestRole {
			size += tree.ItemSize(role.Name, "") + totalLength(role.Read) + totalLength(role.Write)
		}
		for _, permission := range role.Ranges {
			size += int64(len(permission.Key) + len(permission.End))
		}
	}
	for _, token := range a.Tokens {
		size += tree.ItemSize(token.ID, "")
	}
	return size
}

func totalLength(list []string) int64 {
	var total int64
	for _, text := range list {
		total += int64(len(text))
	}
	return total
}
