package kernel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Reserved names, as in etcd.
const (
	// RootName is the name of the user that must exist while authentication is on. It is also the name of the role
	// that has all permissions, whether or not a role of that name is stored.
	RootName = "root"
	// GuestRole is the role of requests without credentials.
	GuestRole = "guest"
)

// Access holds the users, roles and tokens, and whether authentication is on. It is immutable, because views share it:
// the With methods return modified copies, and [ReplaceAccess] installs one.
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

var noAccess = new(Access)

// User returns the user with this name, or nil.
func (a *Access) User(name string) *User { return lookup(a.Users, name, compareUser) }

// Role returns the stored role with this name, or nil.
func (a *Access) Role(name string) *Role { return lookup(a.Roles, name, compareRole) }

func compareUser(u User, name string) int { return strings.Compare(u.Name, name) }
func compareRole(r Role, name string) int { return strings.Compare(r.Name, name) }

// WithUser returns a copy with u added or replaced. Unless u has the root role, the tokens that u created are revoked.
func (a *Access) WithUser(u User) *Access {
	next := *a
	next.Users = upsert(a.Users, u, u.Name, compareUser)
	if !slices.Contains(u.AllRoles(), RootName) {
		return next.withoutTokens(func(t Token) bool { return t.Creator == u.Name })
	}
	return &next
}

// WithRole returns a copy with r added or replaced.
func (a *Access) WithRole(r Role) *Access {
	next := *a
	next.Roles = upsert(a.Roles, r, r.Name, compareRole)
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
	next := a.withoutTokens(func(t Token) bool { return t.Role == name || name == RootName && t.Creator != "" })
	next.Roles = slices.DeleteFunc(slices.Clone(a.Roles), func(r Role) bool { return r.Name == name })
	next.Users = slices.Clone(a.Users)
	for i := range next.Users {
		u := &next.Users[i]
		u.Roles = slices.DeleteFunc(slices.Clone(u.Roles), func(role string) bool { return role == name })
	}
	return next
}

// ReplaceAccess replaces all users, roles and tokens. It fails with CodeAccessChanged unless Access.Revision is still
// the current revision, which it then increments.
type ReplaceAccess struct{ Access Access }

// Replace returns the command that installs a, a modified copy of the current Access.
func (a *Access) Replace() *ReplaceAccess { return &ReplaceAccess{Access: *a} }

func (*ReplaceAccess) opcode() opcode { return opReplaceAccess }

func (r *ReplaceAccess) fields(c *codec) {
	revision := r.Access.Revision
	encoded := string(r.Access.append(nil))
	number(c, &revision)
	c.text("value", &encoded, MaxAccessBytes)
	a, err := decodeAccess(encoded) // also validates what is being encoded
	c.check(err)
	if c.decoding && err == nil {
		r.Access, r.Access.Revision = *a, revision
	}
}

func (r *ReplaceAccess) apply(s *State) Result {
	if r.Access.Revision != s.access.Revision {
		return Result{Err: s.access.changedError()}
	}
	s.access = s.access.succeededBy(r.Access)
	s.updateOtherSize()
	return Result{}
}

// succeededBy returns a copy of next with its revision set to a.Revision + 1.
func (a *Access) succeededBy(next Access) *Access {
	next.Revision = a.Revision + 1
	return &next
}

// Privileged is a command that requires the root role.
type Privileged interface {
	Command
	// Authorize sets Authorization.AccessRevision.
	Authorize(revision uint64)
	revision() uint64
}

// Authorization is embedded in every [Privileged] command.
type Authorization struct {
	// AccessRevision is the Access.Revision that authorized the command, or InternalRevision. While authentication is
	// on, the command is rejected with CodeAccessChanged if that revision is no longer current.
	AccessRevision uint64
}

// InternalRevision authorizes a privileged command that the cluster issues by itself, such as the removal of a dead
// member. It is accepted regardless of the current Access.Revision.
const InternalRevision = uint64(1<<64 - 1)

// Authorize implements [Privileged].
func (a *Authorization) Authorize(revision uint64) { a.AccessRevision = revision }

func (a *Authorization) revision() uint64 { return a.AccessRevision }

// authorize rejects a privileged command if authentication is on and the command was authorized at another revision.
func (a *Access) authorize(c Command) *Error {
	if p, ok := c.(Privileged); ok && p.revision() != InternalRevision {
		return a.checkRevision(p.revision())
	}
	return nil
}

func (a *Access) checkRevision(revision uint64) *Error {
	if !a.Enabled || revision == a.Revision {
		return nil
	}
	return a.changedError()
}

func (a *Access) changedError() *Error {
	return &Error{Code: CodeAccessChanged, Cause: strconv.FormatUint(a.Revision, 10)}
}

// Scope is what a set of roles may access at a path. The pattern "/app" grants Self on /app, "/app/*" grants Below, and
// "/app*" grants both.
type Scope struct {
	// Self covers the key or directory at the path, and nothing in that directory.
	Self bool
	// Below covers every descendant of the path.
	Below bool
}

// MayRead returns what roles may read at a path.
func (a *Access) MayRead(roles []string, path string) Scope {
	return a.scope(roles, path, func(r *Role) []string { return r.Read })
}

// MayWrite returns what roles may write at a path.
func (a *Access) MayWrite(roles []string, path string) Scope {
	return a.scope(roles, path, func(r *Role) []string { return r.Write })
}

func (a *Access) scope(roles []string, path string, patterns func(*Role) []string) (s Scope) {
	for _, name := range roles {
		if name == RootName {
			return Scope{Self: true, Below: true}
		}
		r := a.Role(name)
		if r == nil {
			continue
		}
		for _, pattern := range patterns(r) {
			prefix, wildcard := strings.CutSuffix(pattern, "*")
			if wildcard && strings.HasPrefix(path, prefix) {
				return Scope{Self: true, Below: true}
			}
			s.Self = s.Self || pattern == path
			s.Below = s.Below || wildcard && path != "/" && prefix == path+"/"
		}
	}
	return s
}

// check returns an error if authentication is on without a root user, because it could then never be disabled.
func (a *Access) check() error {
	if a.Enabled && a.User(RootName) == nil {
		return fmt.Errorf("authentication without a user %s: %w", RootName, ErrMalformed)
	}
	return nil
}
