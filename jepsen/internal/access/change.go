package access

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/kernel/access"
)

// fact is a single statement about a user, role or token. For example, {"read", "guest", "/a*"} means that the guest
// role can read "/a*".
type fact struct{ kind, subject, object string }

// facts represents users, roles and tokens as a set, which makes them easy to modify and compare.
type facts map[fact]bool

func factsOf(a *access.Access) facts {
	f := facts{}
	f.set(a.Enabled, "enabled", "", "")
	f.set(a.WasEnabled, "was enabled", "", "")
	for _, u := range a.Users {
		f.set(true, "user", u.Name, u.Password)
		f.set(true, "member", u.Name, u.Roles...)
	}
	for _, r := range a.Roles {
		f.set(true, "role", r.Name, "")
		f.set(true, "read", r.Name, r.Read...)
		f.set(true, "write", r.Name, r.Write...)
		for _, p := range r.Ranges {
			f.setRange(r.Name, p.Key+" "+p.End, p.Read, p.Write)
		}
	}
	for i := range a.Tokens {
		f.addToken(&a.Tokens[i])
	}
	return f
}

// set adds one fact for each object if holds is true, and removes those facts otherwise.
func (f facts) set(holds bool, kind, subject string, objects ...string) {
	for _, object := range objects {
		delete(f, fact{kind: kind, subject: subject, object: object})
		if holds {
			f[fact{kind: kind, subject: subject, object: object}] = true
		}
	}
}

func (f facts) setRange(role, span string, read, write bool) {
	f.set(read, "read range", role, span)
	f.set(write, "write range", role, span)
}

func (f facts) addToken(t *access.Token) {
	f.set(true, "token", t.ID, fmt.Sprint(*t))
}

// remove deletes all facts of the given kinds about subject.
func (f facts) remove(subject string, kinds ...string) {
	maps.DeleteFunc(f, func(x fact, _ bool) bool { return x.subject == subject && slices.Contains(kinds, x.kind) })
}

// revoke removes from f each token in a for which match returns true.
func (f facts) revoke(a *access.Access, match func(*access.Token) bool) {
	for i := range a.Tokens {
		if match(&a.Tokens[i]) {
			f.remove(a.Tokens[i].ID, "token")
		}
	}
}

// Equal reports whether a and b have the same users, roles, tokens and authentication status. It ignores their
// revisions.
func Equal(a, b *access.Access) bool { return maps.Equal(factsOf(a), factsOf(b)) }

// Change is a request to the auth API.
type Change struct {
	// Path is relative to /v2/auth or /v3/auth. User holds the sender's credentials; see TokenPrefix for the format.
	Method, Path, Body, User string
	// TokenID is the ID of the token in the response, if any.
	TokenID string
	// Earliest and Latest bound the member's wall-clock time during the request, in Unix nanoseconds.
	Earliest, Latest int64
}

// RoleRequest is the body of PUT /v2/auth/roles/NAME.
type RoleRequest struct {
	Role        string      `json:"role"`
	Permissions Permissions `json:"permissions,omitzero"`
	Grant       Permissions `json:"grant,omitzero"`
	Revoke      Permissions `json:"revoke,omitzero"`
}

// Permissions lists the key patterns that a role may read and write.
type Permissions struct {
	KV struct {
		Read  []string `json:"read"`
		Write []string `json:"write"`
	} `json:"kv"`
}

// Keys returns Permissions with the given read and write patterns.
func Keys(read, write []string) (p Permissions) {
	p.KV.Read = read
	p.KV.Write = write
	return p
}

// UserRequest is the body of PUT /v2/auth/users/NAME.
type UserRequest struct {
	User     string   `json:"user"`
	Password string   `json:"password,omitempty"`
	Roles    []string `json:"roles,omitempty"`
	Grant    []string `json:"grant,omitempty"`
	Revoke   []string `json:"revoke,omitempty"`
}

// TokenRequest is the body of POST /v2/auth/tokens.
type TokenRequest struct {
	Role string `json:"role"`
	TTL  int64  `json:"ttl,omitempty"` // in seconds
}

// RangeRequest is the body of POST /v3/auth/role/grant, which has Name and Perm, or of /v3/auth/role/revoke, which has
// the others.
type RangeRequest struct {
	Name string `json:"name,omitempty"`
	Perm Range  `json:"perm,omitzero"`
	Role string `json:"role,omitempty"`
	Range
}

// Range is a permission for v3 keys. Type is READ, WRITE or READWRITE.
type Range struct {
	Type string `json:"permType,omitempty"`
	Key  []byte `json:"key,omitempty"`
	End  []byte `json:"range_end,omitempty"`
}

// Explains reports whether o is a valid change to the previous state, from, and transforms that state into a.
func (a *State) Explains(o *Change, from *access.Access) bool {
	want := factsOf(from)
	valid := false
	switch collection, name, _ := strings.Cut(o.Path[1:], "/"); {
	case collection == "enable":
		valid = want.enable(from, o.Method == "PUT")
	case collection == "roles":
		valid = want.changeRole(from, o, name)
	case collection == "role": // the v3 API
		var in RangeRequest
		valid = json.Unmarshal([]byte(o.Body), &in) == nil && from.Role(in.Name+in.Role) != nil
		want.setRange(in.Name+in.Role, string(in.Perm.Key)+string(in.Key)+" "+string(in.Perm.End)+string(in.End),
			strings.HasPrefix(in.Perm.Type, "READ"), strings.HasSuffix(in.Perm.Type, "WRITE"))
	case collection == "users":
		valid = a.changeUser(want, from, o, name)
	case o.Method == "POST":
		valid = a.createToken(want, from, o)
	default:
		valid = from.Token(name) != nil
		want.remove(name, "token")
	}
	return valid && maps.Equal(want, factsOf(a.Access))
}

func (f facts) enable(from *access.Access, on bool) (valid bool) {
	f.set(on, "enabled", "", "")
	switch {
	case !on:
		f.set(true, "was enabled", "", "")
	case !from.WasEnabled && from.Role(access.GuestRole) == nil:
		f.set(true, "role", access.GuestRole, "")
		f.set(true, "read", access.GuestRole, "/*")
		f.set(true, "write", access.GuestRole, "/*")
	}
	return on != from.Enabled && from.User(access.RootName) != nil
}

func (f facts) changeRole(from *access.Access, o *Change, name string) (valid bool) {
	exists := from.Role(name) != nil
	if o.Method == "DELETE" {
		f.deleteRole(from, name)
		return exists
	}
	var in RoleRequest
	err := json.Unmarshal([]byte(o.Body), &in)
	f.set(true, "role", name, "")
	f.set(true, "read", name, slices.Concat(in.Permissions.KV.Read, in.Grant.KV.Read)...)
	f.set(true, "write", name, slices.Concat(in.Permissions.KV.Write, in.Grant.KV.Write)...)
	f.set(false, "read", name, in.Revoke.KV.Read...)
	f.set(false, "write", name, in.Revoke.KV.Write...)
	updates := len(slices.Concat(in.Grant.KV.Read, in.Grant.KV.Write, in.Revoke.KV.Read, in.Revoke.KV.Write)) > 0
	return err == nil && name != access.RootName && exists == updates
}

func (a *State) changeUser(f facts, from *access.Access, o *Change, name string) (valid bool) {
	exists := from.User(name) != nil
	defer func() {
		if !f[fact{kind: "member", subject: name, object: access.RootName}] {
			f.revoke(from, func(t *access.Token) bool { return t.Creator == name })
		}
	}()
	if o.Method == "DELETE" {
		f.deleteUser(from, name)
		return exists && (name != access.RootName || !from.Enabled)
	}
	var in UserRequest
	u := a.User(name)
	if json.Unmarshal([]byte(o.Body), &in) != nil || u == nil || in.Password != "" && !a.hashes(u.Password, in.Password) {
		return false
	}
	if in.Password != "" {
		f.remove(name, "user")
		f.set(true, "user", name, u.Password)
	}
	granted := slices.Concat(in.Roles, in.Grant)
	f.set(true, "member", name, granted...)
	f.set(false, "member", name, in.Revoke...)
	creates := in.Password != "" && len(in.Grant)+len(in.Revoke) == 0
	return (exists && len(in.Roles) == 0 || !exists && creates) &&
		!slices.ContainsFunc(granted, func(role string) bool { return !hasRole(from, role) })
}

func (f facts) deleteRole(from *access.Access, name string) {
	f.remove(name, "role", "read", "write", "read range", "write range")
	f.revoke(from, func(t *access.Token) bool { return t.Role == name })
	for _, u := range from.Users {
		f.set(false, "member", u.Name, name)
	}
}

func (f facts) deleteUser(from *access.Access, name string) {
	f.remove(name, "user", "member")
	f.set(from.WasEnabled && name != access.RootName, "was enabled", "", "")
}

func hasRole(a *access.Access, name string) bool {
	return name == access.RootName || a.Role(name) != nil
}

// createToken adds the token that o created to f, and removes the expired tokens that a no longer contains. It reports
// whether the new token matches the request.
func (a *State) createToken(f facts, from *access.Access, o *Change) (valid bool) {
	var in TokenRequest
	i := slices.IndexFunc(a.Tokens, func(t access.Token) bool { return from.Token(t.ID) == nil })
	if json.Unmarshal([]byte(o.Body), &in) != nil || i < 0 {
		return false
	}
	t := a.Tokens[i]
	t.Role = in.Role
	t.Creator = ""
	if parent := from.Token(strings.TrimPrefix(o.User, TokenPrefix)); from.Enabled && parent != nil {
		t.Creator = parent.Creator
	} else if name, _ := SplitUser(o.User); from.Enabled && name != access.RootName {
		t.Creator = name
	}
	f.addToken(&t)
	f.revoke(from, func(old *access.Token) bool { return expired(old, o.Latest) && a.Token(old.ID) == nil })
	created := int64(t.Expires) - in.TTL
	return hasRole(from, in.Role) && (o.TokenID == "" || o.TokenID == t.ID) && (in.TTL == 0) == (t.Expires == 0) &&
		(in.TTL == 0 || o.Earliest/int64(time.Second) <= created && created <= o.Latest/int64(time.Second))
}
