package auth

import (
	"cmp"
	"fmt"
	"slices"

	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
)

// Change returns an updated copy of the users, roles and tokens. It must not modify its argument, and is called again
// if another change commits first. The rules and error messages match etcd's v2 auth API.
type Change func(*access.Access) (*access.Access, error)

// Reason classifies an [Error].
type Reason uint8

const (
	Invalid   Reason = iota // the change is incomplete, or changes nothing
	NotFound                // a user, role or token does not exist
	Conflict                // the item to add already exists, the item to revoke was not granted, or the item is declared in a file
	Protected               // the root user or role cannot be changed in this way
)

// Error is returned by a Change that is invalid for the current users and roles.
type Error struct {
	Reason  Reason
	Message string

	cause error
}

// Unwrap returns the cause that the v3 API reports, such as ErrNoUser, or nil.
func (e *Error) Unwrap() error { return e.cause }

// Error implements error.
func (e *Error) Error() string { return "auth: " + e.Message }

func errorf(reason Reason, format string, args ...any) error {
	return causedBy(nil, reason, format, args...)
}

func causedBy(cause error, reason Reason, format string, args ...any) error {
	return &Error{Reason: reason, Message: fmt.Sprintf(format, args...), cause: cause}
}

// RootRole describes the permissions of the root role. It can be granted even if it is not stored. The v2 API always
// lists it, and the v3 API only after [AddRole] or while authentication is enabled.
var RootRole = access.Role{
	Name: access.RootName, Read: []string{"/*"}, Write: []string{"/*"},
	Ranges: []access.RangePermission{{Span: mvcc.Span{End: mvcc.Unbounded}, Read: true, Write: true}},
}

var errRootRole = causedBy(ErrProtected, Protected, "Cannot modify role root: is root role.")

// DeclaredAdvice ends the message of a [DeclaredError].
const DeclaredAdvice = "change that file or its password files instead"

// DeclaredError returns the error of a change to a user or role that the users file at path declares. kind is "user" or "role".
func DeclaredError(kind, name, path string) error {
	return causedBy(ErrDeclared, Conflict, "%s %q is declared in the users file %s; %s", kind, name, path, DeclaredAdvice)
}

// FindRole returns a stored role or RootRole. The error is an *Error.
func FindRole(a *access.Access, name string) (*access.Role, error) {
	if name == access.RootName {
		return &RootRole, nil
	}
	if r := a.Role(name); r != nil {
		return r, nil
	}
	return nil, causedBy(ErrNoRole, NotFound, "Role %s does not exist.", name)
}

// FindUser returns the named user, or an *Error if it does not exist.
func FindUser(a *access.Access, name string) (*access.User, error) {
	if u := a.User(name); u != nil {
		return u, nil
	}
	return nil, causedBy(ErrNoUser, NotFound, "User %s does not exist.", name)
}

// allV2Keys are the patterns of the default guest role, for both reading and writing.
var allV2Keys = []string{"/*"}

// WithoutDefaultGuest removes the guest role if it is exactly the one that etcd's v2 API creates. It may remain from an
// earlier period with authentication, or from an import. Any other guest role is an operator's choice.
func WithoutDefaultGuest(a *access.Access) *access.Access {
	guest := a.Role(access.GuestRole)
	isDefault := guest != nil && slices.Equal(guest.Read, allV2Keys) && slices.Equal(guest.Write, allV2Keys) &&
		len(guest.Ranges) == 0
	if isDefault {
		return a.WithoutRole(access.GuestRole)
	}
	return a
}

// EnableWithoutGuests is a [Change] like SetEnabled(true), but leaves no default guest role. If authentication is already
// enabled, guests may have access on purpose, so it only reports that access in its error.
func EnableWithoutGuests(a *access.Access) (*access.Access, error) {
	if guests := GuestAccessOf(a); guests != nil && (guests.Read != "none" || guests.Write != "none") {
		return nil, errorf(Conflict, `already enabled, but guests (requests without credentials) still have access to v2 keys; `+
			`to revoke it, run "holdfast role remove guest"`)
	}
	enabled, err := SetEnabled(true)(a)
	if err != nil {
		return nil, err
	}
	return WithoutDefaultGuest(enabled), nil
}

// SetEnabled enables or disables authentication. When it is first enabled, a guest role with full access is created
// unless one exists.
func SetEnabled(enabled bool) Change {
	return func(a *access.Access) (*access.Access, error) {
		next := *a
		next.Enabled = enabled
		switch {
		case enabled && a.Enabled:
			return nil, errorf(Conflict, "already enabled")
		case !enabled && !a.Enabled:
			return nil, errorf(Conflict, "already disabled")
		case enabled && a.User(access.RootName) == nil:
			return nil, errorf(Conflict, "No root user available, please create one")
		}

		if !enabled {
			next.WasEnabled = true
			return &next, nil
		}
		if !a.WasEnabled && a.Role(access.GuestRole) == nil {
			guest := access.Role{Name: access.GuestRole, Read: allV2Keys, Write: allV2Keys}
			// WithoutRole clears any references to the name before the role is created.
			return next.WithoutRole(access.GuestRole).WithRole(guest), nil
		}
		return &next, nil
	}
}

// UserUpdate creates a user, or changes its password or roles.
type UserUpdate struct {
	Name string
	// PasswordHash is a hash from [Checker.Hash]. If it is empty, the password is unchanged.
	PasswordHash string
	// Roles sets the roles of a new user. Grant and Revoke modify an existing user, and cannot be combined with Roles.
	Roles, Grant, Revoke []string
}

// Apply returns a copy of a with the user created or updated. It can be used as a [Change].
func (in *UserUpdate) Apply(a *access.Access) (_ *access.Access, err error) {
	var user access.User
	changesRoles := len(in.Grant) > 0 || len(in.Revoke) > 0
	describesNewUser := a.User(in.Name) == nil || len(in.Roles) > 0
	if describesNewUser && !changesRoles {
		user, err = in.create(a)
	} else {
		user, err = in.update(a)
	}
	for _, role := range slices.Concat(in.Roles, in.Grant) {
		if err == nil { // reject unknown roles, or the grant would silently take effect once the role is created
			_, err = FindRole(a, role)
		}
	}
	return a.WithUser(user), err
}

// create returns the new user. It fails if the password is missing or the user exists.
func (in *UserUpdate) create(a *access.Access) (access.User, error) {
	user := access.User{Name: in.Name, Password: in.PasswordHash, Roles: in.Roles}
	switch {
	case user.Password == "":
		return user, errorf(Invalid, "Cannot create user %s with an empty password", user.Name)
	case a.User(user.Name) != nil:
		return user, errorf(Conflict, "User %s already exists.", user.Name)
	}
	user.Roles = user.AllRoles()
	return user, nil
}

// update returns the existing user with the new password and roles. Like etcd, it rejects an update that changes
// nothing.
func (in *UserUpdate) update(a *access.Access) (access.User, error) {
	old, err := FindUser(a, in.Name)
	if err != nil {
		return access.User{}, err
	}
	user := access.User{
		Name:     in.Name,
		Password: cmp.Or(in.PasswordHash, old.Password),
		Roles:    append([]string{}, old.AllRoles()...),
	}
	for _, role := range in.Grant {
		if slices.Contains(user.Roles, role) {
			return user, errorf(Conflict, "Granting duplicate role %s for user %s", role, user.Name)
		}
		user.Roles = append(user.Roles, role)
	}
	for _, role := range in.Revoke {
		i := slices.Index(user.Roles, role)
		if i < 0 {
			return user, errorf(Conflict, "Revoking ungranted role %s for user %s", role, user.Name)
		}
		user.Roles = slices.Delete(user.Roles, i, i+1)
	}
	slices.Sort(user.Roles)
	if user.Password == old.Password && sameList(user.Roles, old.AllRoles()) {
		return user, errorf(Invalid, "User not updated. Use grant/revoke/password to update the user.")
	}
	return user, nil
}

// sameList compares lists as etcd does: a nil list differs from an empty one.
func sameList(a, b []string) bool { return slices.Equal(a, b) && (a == nil) == (b == nil) }

// DeleteUser deletes a user. The root user can be deleted only while authentication is off.
func DeleteUser(name string) Change {
	return func(a *access.Access) (*access.Access, error) {
		switch {
		case a.Enabled && name == access.RootName:
			return nil, causedBy(ErrProtected, Protected, "Cannot delete root user while auth is enabled.")
		case a.User(name) == nil:
			return nil, causedBy(ErrNoUser, NotFound, "User %s does not exist", name)
		}
		return a.WithoutUser(name), nil
	}
}

// CreateRole returns a Change that creates r. It fails if the role exists.
func CreateRole(r access.Role) Change {
	return func(a *access.Access) (*access.Access, error) {
		switch {
		case r.Name == access.RootName:
			return nil, errRootRole
		case a.Role(r.Name) != nil:
			return nil, causedBy(ErrRoleExists, Conflict, "Role %s already exists.", r.Name)
		}
		return a.WithRole(r), nil
	}
}

// Patterns are key patterns for reading and for writing, such as "/app/*".
type Patterns struct {
	Read  []string `json:"read"`
	Write []string `json:"write"`
}

// UpdateRole adds the patterns in grant to a role and then removes those in revoke. Either may be nil.
func UpdateRole(name string, grant, revoke *Patterns) Change {
	return func(a *access.Access) (*access.Access, error) {
		if name == access.RootName {
			return nil, errRootRole
		}
		old, err := FindRole(a, name)
		if err != nil {
			return nil, err
		}
		updated := *old
		if grant != nil {
			if updated.Read, err = withPatterns("read", updated.Read, grant.Read); err != nil {
				return nil, err
			}
			if updated.Write, err = withPatterns("write", updated.Write, grant.Write); err != nil {
				return nil, err
			}
		}
		if revoke != nil {
			updated.Read = withoutPatterns(updated.Read, revoke.Read)
			updated.Write = withoutPatterns(updated.Write, revoke.Write)
		}
		if sameList(updated.Read, old.Read) && sameList(updated.Write, old.Write) {
			return nil, errorf(Invalid, "Role not updated. Use grant/revoke to update the role.")
		}
		return a.WithRole(updated), nil
	}
}

// withPatterns returns a sorted copy of list that includes the added patterns, and fails on a duplicate. kind is "read"
// or "write", for the error message.
func withPatterns(kind string, list, added []string) ([]string, error) {
	list = append([]string{}, list...)
	for _, pattern := range added {
		if slices.Contains(list, pattern) {
			return nil, errorf(Conflict, "Granting duplicate %s permission %s", kind, pattern)
		}
		list = append(list, pattern)
	}
	slices.Sort(list)
	return list, nil
}

func withoutPatterns(list, removed []string) []string {
	list = slices.DeleteFunc(append([]string{}, list...), func(pattern string) bool {
		return slices.Contains(removed, pattern)
	})
	slices.Sort(list)
	return list
}

// DeleteRole deletes a role, and revokes it from all users and tokens.
func DeleteRole(name string) Change {
	return func(a *access.Access) (*access.Access, error) {
		switch {
		case name == access.RootName:
			return nil, errRootRole
		case a.Role(name) == nil:
			return nil, causedBy(ErrNoRole, NotFound, "Role %s doesn't exist.", name)
		}
		return a.WithoutRole(name), nil
	}
}

// RevokeToken revokes the token with the given ID.
func RevokeToken(id string) Change {
	return func(a *access.Access) (*access.Access, error) {
		if a.Token(id) == nil {
			return nil, errorf(NotFound, "Token %s does not exist.", id)
		}
		return a.WithoutToken(id), nil
	}
}
