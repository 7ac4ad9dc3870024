package auth

import (
	"strings"

	"holdfast/kernel/access"
)

// IsName reports whether name is a valid user or role name. A name must be usable as a single URL path segment.
func IsName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.Contains(name, "/")
}

// Identity identifies the sender of a request: a user, a token or a guest. The zero value is a guest.
type Identity struct {
	name, hash string
	isToken    bool
	certified  bool // authenticated by certificate, so password changes do not apply
}

// Certified returns the user named in a verified client certificate, or a guest if there is no such user.
func Certified(a *access.Access, name string) Identity {
	if name == "" || a.User(name) == nil {
		return Identity{}
	}
	return Identity{name: name, certified: true}
}

// IsGuest reports whether the caller is unauthenticated.
func (i Identity) IsGuest() bool { return i.name == "" }

var guestRoles = []string{access.GuestRole}

// Name returns the user name, or "token" followed by the token ID.
func (i Identity) Name() string {
	if i.isToken {
		return access.TokenPrefix + i.name
	}
	return i.name
}

// Roles returns the identity's roles in a. It returns nil if the user's password has changed, or if the token has
// expired or been revoked.
func (i Identity) Roles(a *access.Access) []string {
	switch {
	case i.IsGuest():
		return guestRoles
	case i.isToken:
		if t := a.Token(i.name); t != nil && t.Hash == i.hash && !Expired(t) {
			return []string{t.Role}
		}
	default:
		if u := a.User(i.name); u != nil && (i.certified || u.Password == i.hash) {
			return u.AllRoles()
		}
	}
	return nil
}

// User returns the identity's user in a, or nil for a token or a guest.
func (i Identity) User(a *access.Access) *access.User {
	if i.isToken || !i.Valid(a) {
		return nil
	}
	return a.User(i.name)
}

// Valid reports whether the identity is a user or token whose credentials are still accepted in a.
func (i Identity) Valid(a *access.Access) bool {
	switch {
	case i.isToken:
		return i.Roles(a) != nil
	case i.certified:
		return a.User(i.name) != nil
	}
	return !i.IsGuest() && i.hasPassword(a)
}

// TokenCreator returns the access.Token.Creator for a token created by this identity. If the identity is itself a
// token, the new token inherits its creator. The result is empty for the root user, which cannot lose its role.
func (i Identity) TokenCreator(a *access.Access) string {
	if t := a.Token(i.name); i.isToken && t != nil {
		return t.Creator
	}
	if i.name == access.RootName {
		return ""
	}
	return i.name
}

// GuestAccess summarizes which keys are accessible without credentials. Each field is "all", "some" or "none". It
// contains no paths, so it is safe to disclose.
type GuestAccess struct {
	Read  string `json:"read"`
	Write string `json:"write"`
}

// GuestAccessOf summarizes the guest role. It returns nil while authentication is off.
func GuestAccessOf(a *access.Access) *GuestAccess {
	if !a.Enabled {
		return nil
	}
	guest := a.Role(access.GuestRole)
	if guest == nil {
		guest = new(access.Role)
	}
	return &GuestAccess{
		Read:  describeExtent(a.MayRead(guestRoles, "/"), guest.Read),
		Write: describeExtent(a.MayWrite(guestRoles, "/"), guest.Write),
	}
}

// describeExtent returns "all", "some" or "none" for a role's patterns, given the scope that they grant at "/".
func describeExtent(atRoot access.Scope, patterns []string) string {
	switch {
	case atRoot.Below:
		return "all"
	case len(patterns) > 0:
		return "some"
	}
	return "none"
}
