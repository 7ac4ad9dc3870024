package kernel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Names with a meaning of their own, as in etcd.
const (
	// RootName is the name of the user that must exist while authentication is on, and of the role with all
	// rights, which always exists and is not stored.
	RootName = "root"
	// GuestRole is the role of requests without credentials.
	GuestRole = "guest"
)

// Access says who may do what: the users, the roles, the tokens, and whether authentication is on. Nothing in it is
// ever modified. An OpAccess replaces it as a whole, because views share it.
type Access struct {
	// Revision counts the changes.
	Revision uint64
	// Enabled says that authentication is on. Otherwise everybody has all rights.
	Enabled bool
	// WasEnabled says that authentication has been disabled since the user root was created. Enabling it again does not
	// create a guest role.
	WasEnabled bool
	// Users and Roles are ordered by name, Tokens by id.
	Users  []User
	Roles  []Role
	Tokens []Token
}

// User is somebody who may have rights.
type User struct {
	Name string
	// Password is the hash of the user's password. The state machine does not know its form.
	Password string
	// Roles are names as they are stored: see AllRoles. Roles that do not exist give no rights. Here and in a Role, nil
	// stands for a list that was never set, as in etcd.
	Roles []string
}

// AllRoles returns the names of the user's roles. As in etcd, the user root always has the role root, also if it is
// not stored.
func (u *User) AllRoles() []string {
	if u.Name != RootName || slices.Contains(u.Roles, RootName) {
		return u.Roles
	}
	return append(slices.Clone(u.Roles), RootName)
}

// Role is a set of rights on keys. Each right is a path, or the beginning of paths and a "*".
type Role struct {
	Name        string
	Read, Write []string
}

// noAccess is that of a new cluster.
var noAccess = new(Access)

// Access returns who may do what. It is shared: do not modify it.
func (s *State) Access() *Access { return s.access }

// User returns the user with this name, or nil.
func (a *Access) User(name string) *User {
	if i, ok := slices.BinarySearchFunc(a.Users, name, compareUser); ok {
		return &a.Users[i]
	}
	return nil
}

// Role returns the role with this name, or nil. The role RootName is not stored.
func (a *Access) Role(name string) *Role {
	if i, ok := slices.BinarySearchFunc(a.Roles, name, compareRole); ok {
		return &a.Roles[i]
	}
	return nil
}

func compareUser(u User, name string) int { return strings.Compare(u.Name, name) }
func compareRole(r Role, name string) int { return strings.Compare(r.Name, name) }

// WithUser returns a copy in which a user was added or replaced. Without the root role, the user's tokens are revoked.
func (a *Access) WithUser(u User) *Access {
	next := *a
	next.Users = replaced(a.Users, u, u.Name, compareUser)
	if !slices.Contains(u.AllRoles(), RootName) {
		return next.withoutTokens(func(t Token) bool { return t.Creator == u.Name })
	}
	return &next
}

// WithRole returns a copy in which a role was added or replaced.
func (a *Access) WithRole(r Role) *Access {
	next := *a
	next.Roles = replaced(a.Roles, r, r.Name, compareRole)
	return &next
}

// replaced returns a copy of an ordered list in which an element was added, or has replaced the one of its name.
func replaced[T, K any](list []T, element T, name K, compare func(T, K) int) []T {
	list = slices.Clone(list)
	i, exists := slices.BinarySearchFunc(list, name, compare)
	if exists {
		list[i] = element
		return list
	}
	return slices.Insert(list, i, element)
}

// WithoutUser returns a copy without a user and the tokens that the user created.
func (a *Access) WithoutUser(name string) *Access {
	next := a.withoutTokens(func(t Token) bool { return t.Creator == name })
	next.Users = slices.DeleteFunc(slices.Clone(a.Users), func(u User) bool { return u.Name == name })
	next.WasEnabled = a.WasEnabled && name != RootName
	return next
}

// WithoutRole returns a copy without a role, its tokens and its grants, so that a later role of that name starts unused.
func (a *Access) WithoutRole(name string) *Access {
	next := a.withoutTokens(func(t Token) bool { return t.Role == name })
	next.Roles = slices.DeleteFunc(slices.Clone(a.Roles), func(r Role) bool { return r.Name == name })
	next.Users = slices.Clone(a.Users)
	for i := range next.Users {
		u := &next.Users[i]
		u.Roles = slices.DeleteFunc(slices.Clone(u.Roles), func(role string) bool { return role == name })
	}
	return next
}

// ReplaceAccess replaces all users, roles and tokens. It fails with CodeAccessChanged unless Access.Revision is still the
// current revision, which it then increments.
type ReplaceAccess struct{ Access Access }

// Replace returns the command that installs a, a modified copy of the current Access.
func (a *Access) Replace() *ReplaceAccess { return &ReplaceAccess{*a} }

func (*ReplaceAccess) opcode() opcode { return opReplaceAccess }

func (r *ReplaceAccess) fields(c *codec) {
	revision, encoded := r.Access.Revision, string(r.Access.append(nil))
	number(c, &revision)
	c.text("value", &encoded, MaxAccessBytes)
	a, err := decodeAccess(encoded) // also validates what is being encoded
	if c.check(err); c.decoding && err == nil {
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

// succeededBy returns next with the revision that follows a's.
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
	// AccessRevision is the Access.Revision that authorized the command, or InternalRevision. While authentication is on,
	// the command is rejected with CodeAccessChanged if that revision is no longer current.
	AccessRevision uint64
}

// InternalRevision authorizes a privileged command that the cluster issues by itself, such as the removal of a dead
// member. It is valid under any users and roles.
const InternalRevision = uint64(1<<64 - 1)

// Authorize implements [Privileged].
func (a *Authorization) Authorize(revision uint64) { a.AccessRevision = revision }

func (a *Authorization) revision() uint64 { return a.AccessRevision }

// authorize rejects a privileged command that was authorized under other users and roles.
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
			return Scope{true, true}
		}
		r := a.Role(name)
		if r == nil {
			continue
		}
		for _, pattern := range patterns(r) {
			prefix, wildcard := strings.CutSuffix(pattern, "*")
			if wildcard && strings.HasPrefix(path, prefix) {
				return Scope{true, true}
			}
			s.Self = s.Self || pattern == path
			s.Below = s.Below || wildcard && path != "/" && prefix == path+"/"
		}
	}
	return s
}

// check returns an error for what no cluster may have. Nobody could switch authentication off without the
// user root.
func (a *Access) check() error {
	if a.Enabled && a.User(RootName) == nil {
		return fmt.Errorf("authentication without a user %s: %w", RootName, ErrMalformed)
	}
	return nil
}
