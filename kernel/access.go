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
	// create a guest role. It needs PrivilegedLevel.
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
func replaced[T any](list []T, element T, name string, compare func(T, string) int) []T {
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

// Replace returns the command that puts a in place of the Access from which it was copied. It is refused
// with CodeAccessChanged if that has changed since. It needs feature level 2.
func (a *Access) Replace() Command {
	return Command{Op: OpAccess, PrevIndex: StoreIndex(a.Revision), Value: string(a.append(nil))}
}

// changeAccess applies an OpAccess.
func (s *State) changeAccess(c *Command) *Error {
	if uint64(c.PrevIndex) != s.access.Revision {
		return s.newError(CodeAccessChanged, strconv.FormatUint(s.access.Revision, 10))
	}
	next, err := decodeAccess(c.Value)
	if err != nil { // it was checked with the command
		return s.newError(CodeInvalidField, err.Error())
	}
	next.Revision = s.access.Revision + 1
	s.access = next
	s.updateOtherSize()
	return nil
}

// PrivilegedLevel is the first feature level at which privileged commands carry an access revision.
const PrivilegedLevel = 4

// InternalRevision is the Command.AccessRevision of a privileged command that the cluster issues by itself, such as the
// removal of a dead member. It is valid under any users and roles.
const InternalRevision = uint64(1<<64 - 1)

// Privileged reports whether a client needs the root role for an operation. OpAccess is not listed: it always specifies
// the revision that it replaces.
func (o Op) Privileged() bool {
	switch o {
	case OpMemberAdd, OpMemberUpdate, OpMemberRemove, OpStage, OpSwap, OpSecretSet, OpSecretDelete, OpRestoreStep, OpSetting:
		return true
	}
	return false
}

// accessError rejects a key or privileged command that was not authorized under the current users and roles. While
// authentication is off, everything is allowed.
func (s *State) accessError(c *Command) *Error {
	if !s.access.Enabled || c.AccessRevision == s.access.Revision {
		return nil
	}
	if !c.Op.onKey() && (!c.Op.Privileged() || s.level < PrivilegedLevel || c.AccessRevision == InternalRevision) {
		return nil
	}
	return s.newError(CodeAccessChanged, strconv.FormatUint(s.access.Revision, 10))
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
