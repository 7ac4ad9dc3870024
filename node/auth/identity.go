package auth

import (
	"strings"

	"holdfast/kernel"
)

// IsName reports whether a user or a role can have this name. It is one element of the path with which they are changed.
func IsName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.Contains(name, "/")
}

// Identity is who sends a request: a user, a token, or a guest, which is the zero value.
type Identity struct {
	name, hash string
	isToken    bool
	certified  bool // known by a certificate, so the password does not matter
}

// Certified returns the user whom the verified certificate of a client names, or a guest if there is no such user.
func Certified(a *kernel.Access, name string) Identity {
	if name == "" || a.User(name) == nil {
		return Identity{}
	}
	return Identity{name: name, certified: true}
}

// IsGuest reports whether nobody has proved who he is.
func (i Identity) IsGuest() bool { return i.name == "" }

var guestRoles = []string{kernel.GuestRole}

// Name returns the name of the user, or "token" and its id.
func (i Identity) Name() string {
	if i.isToken {
		return "token " + i.name
	}
	return i.name
}

// Roles returns the roles that a gives. There are none once the user has another password, and once the token has
// expired or was revoked.
func (i Identity) Roles(a *kernel.Access) []string {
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

// TokenCreator returns the kernel.Token.Creator for a token that this identity creates. Tokens inherit it. The user root
// cannot lose its role, so its tokens have none.
func (i Identity) TokenCreator(a *kernel.Access) string {
	if t := a.Token(i.name); i.isToken && t != nil {
		return t.Creator
	}
	if i.name == kernel.RootName {
		return ""
	}
	return i.name
}
