package access

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holdfast/kernel/access"

	"golang.org/x/crypto/bcrypt"
)

// TokenPrefix precedes the token ID in the credentials of a client that uses a token. Other credentials have the form
// "name:password", "name" if the password equals the name, or "" for a guest.
const TokenPrefix = "token "

// SplitUser splits credentials of the form "name:password". The password defaults to the name.
func SplitUser(user string) (name, password string) {
	name, password, _ = strings.Cut(user, ":")
	return name, cmp.Or(password, name)
}

// State is one revision of the users, roles and tokens. It is not safe for concurrent use.
type State struct {
	*access.Access

	verified map[[2]string]bool // cached results of password verification, keyed by hash and password
}

// Grants reports whether roles grant read access (or write access, if write is set) to the node at path and,
// separately, to all of its descendants.
func (a *State) Grants(roles []string, path string, write bool) (self, below bool) {
	for _, r := range a.Roles {
		patterns := r.Read
		if write {
			patterns = r.Write
		}
		for _, p := range patterns {
			if prefix, wildcard := strings.CutSuffix(p, "*"); slices.Contains(roles, r.Name) {
				self = self || p == path || wildcard && strings.HasPrefix(path, prefix)
				below = below || wildcard && strings.HasPrefix(path+"/", prefix)
			}
		}
	}
	return self, below
}

// Covers reports whether roles grant read access (or write access, if write is set) to all v3 keys in a range. key and
// end are as in a request.
func (a *State) Covers(roles []string, key, end string, write bool) bool {
	for _, r := range a.Roles {
		for _, p := range r.Ranges {
			next := upperBound(p.Key, p.End)
			if slices.Contains(roles, r.Name) && (write && p.Write || !write && p.Read) && p.Key <= key && key < next {
				return next >= upperBound(key, end) || a.Covers(roles, next, end, write)
			}
		}
	}
	return slices.Contains(roles, access.RootName)
}

// upperBound returns the exclusive upper bound of a range of the workloads' keys, which are ASCII.
func upperBound(key, end string) string {
	if end == "\x00" {
		return "\xff"
	}
	return cmp.Or(end, key+"\x00")
}

// HasPassword reports whether a user exists and has this password.
func (a *State) HasPassword(name, password string) bool {
	return a.hashes(a.PasswordOf(name), password)
}

// RolesOf returns the roles that the credentials in user confer at time now, in Unix nanoseconds, and whether the
// credentials are valid.
func (a *State) RolesOf(user string, now int64) (roles []string, authenticated bool) {
	if user == "" {
		return []string{access.GuestRole}, false
	}
	if t := a.Token(strings.TrimPrefix(user, TokenPrefix)); t != nil && !expired(t, now) {
		return []string{t.Role}, true
	}
	name, password := SplitUser(user)
	u := a.User(name)
	switch {
	case u == nil || !a.hashes(u.Password, password):
		return nil, false
	case name == access.RootName:
		return []string{access.RootName}, true
	}
	return u.Roles, true
}

// PasswordOf returns the password hash of the user named in the credentials, or "" if there is no such user.
func (a *State) PasswordOf(user string) string {
	name, _ := SplitUser(user)
	if u := a.User(name); u != nil {
		return u.Password
	}
	return ""
}

func expired(t *access.Token, now int64) bool {
	return t.Expires != 0 && int64(t.Expires) <= now/int64(time.Second)
}

// hashes reports whether password matches a bcrypt hash.
func (a *State) hashes(hash, password string) bool {
	matches, cached := a.verified[[2]string{hash, password}]
	if cached {
		return matches
	}
	matches = bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	if a.verified == nil {
		a.verified = map[[2]string]bool{}
	}
	a.verified[[2]string{hash, password}] = matches
	return matches
}
