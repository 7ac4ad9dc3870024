package httpd

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/credentials"
	"holdfast/kernel"
)

const authPrefix = "/v2/auth"

// user is a user in requests, and in the answers to changes.
type user struct {
	User     string   `json:"user"`
	Password string   `json:"password,omitempty"`
	Roles    []string `json:"roles"`
	Grant    []string `json:"grant,omitempty"`
	Revoke   []string `json:"revoke,omitempty"`
}

// describedUser is a user in the answers to a GET.
type describedUser struct {
	User  string `json:"user"`
	Roles []role `json:"roles,omitempty"`
}

// describeUser leaves out references to deleted roles, which earlier versions kept.
func describeUser(a *kernel.Access, u *kernel.User) describedUser {
	d := describedUser{User: u.Name}
	for _, name := range u.AllRoles() {
		if r := roleNamed(a, name); r != nil {
			d.Roles = append(d.Roles, describeRole(r))
		}
	}
	return d
}

// nameIn returns the name in a path below /v2/auth/users or roles. It is "" for the list of all. ok is false if the path
// goes on after the name.
func nameIn(path []byte) (name string, ok bool) {
	_, name, _ = strings.Cut(strings.Trim(string(path[len(authPrefix):]), "/"), "/")
	return name, name == "" || credentials.IsName(name)
}

// serveUsers serves /v2/auth/users and what is below.
func (s *Server) serveUsers(ctx *fasthttp.RequestCtx, x *requestState) {
	name, ok := nameIn(x.path)
	switch {
	case !ok:
		sendMessage(ctx, fasthttp.StatusBadRequest, "Invalid path")
	case name == "":
		if s.beginAuth(ctx, "GET") {
			return
		}
		a := x.users()
		var list struct {
			Users []describedUser `json:"users"`
		}
		for i := range a.Users {
			list.Users = append(list.Users, describeUser(a, &a.Users[i]))
		}
		sendJSON(ctx, list)
	case !s.beginAuth(ctx, "GET", "PUT", "DELETE"):
		s.serveUser(ctx, x, name)
	}
}

func (s *Server) serveUser(ctx *fasthttp.RequestCtx, x *requestState, name string) {
	switch string(ctx.Method()) {
	case "GET":
		a := x.users()
		u := a.User(name)
		if u == nil {
			sendAccessError(ctx, noUser(name))
			return
		}
		sendJSON(ctx, describeUser(a, u))
	case "PUT":
		s.putUser(ctx, x, name)
	default:
		s.changeAccess(ctx, x, func(a *kernel.Access) (*kernel.Access, error) {
			switch {
			case a.Enabled && name == kernel.RootName:
				return nil, refusef(fasthttp.StatusForbidden, "Cannot delete root user while auth is enabled.")
			case a.User(name) == nil:
				return nil, refusef(fasthttp.StatusNotFound, "User %s does not exist", name)
			}
			return a.WithoutUser(name), nil
		})
	}
}

func noUser(name string) error {
	return refusef(fasthttp.StatusNotFound, "User %s does not exist.", name)
}

// decodeBody reads the first JSON value of the body, as etcd does. The decoder would change what is not UTF-8, such as a
// part of a password.
func decodeBody(ctx *fasthttp.RequestCtx, into any) (ok bool) {
	if !utf8.Valid(ctx.PostBody()) {
		sendMessage(ctx, fasthttp.StatusBadRequest, "The request body is not valid UTF-8.")
		return false
	}
	if json.NewDecoder(bytes.NewReader(ctx.PostBody())).Decode(into) != nil {
		sendMessage(ctx, fasthttp.StatusBadRequest, "Invalid JSON in request body.") // the cause could show a password
		return false
	}
	return true
}

// putUser creates a user, or changes password or roles.
func (s *Server) putUser(ctx *fasthttp.RequestCtx, x *requestState, name string) {
	var in user
	if !decodeBody(ctx, &in) {
		return
	}
	grants := len(in.Grant)+len(in.Revoke) > 0
	switch {
	case in.User != name:
		sendMessage(ctx, fasthttp.StatusBadRequest, "User JSON name does not match the name in the URL")
		return
	case grants && len(in.Roles) > 0:
		sendMessage(ctx, fasthttp.StatusBadRequest, "User JSON contains both roles and grant/revoke")
		return
	}
	hash, err := s.hashPassword(&in, x)
	if err != nil {
		sendAccessError(ctx, err)
		return
	}
	var out kernel.User
	created := false
	if !s.changeAccess(ctx, x, func(a *kernel.Access) (_ *kernel.Access, err error) {
		old := a.User(name)
		if created = !grants && (old == nil || len(in.Roles) > 0); created {
			out, err = newUser(old, &in, hash)
		} else {
			out, err = changedUser(old, &in, hash)
		}
		for _, role := range slices.Concat(in.Roles, in.Grant) {
			if err == nil && roleNamed(a, role) == nil {
				err = noRole(role) // the grant would take effect unnoticed when such a role is created
			}
		}
		return a.WithUser(out), err
	}) {
		return
	}
	sendJSON(ctx, user{User: name, Roles: out.Roles})
	if created && len(in.Roles) == 0 { // with roles etcd answers 200
		ctx.SetStatusCode(fasthttp.StatusCreated)
	}
}

// hashPassword returns the hash of the password in a request, "" if it has none.
func (s *Server) hashPassword(in *user, x *requestState) (string, error) {
	switch {
	case in.Password == "":
		return "", nil
	case len(in.User)+len(in.Password) > credentials.MaxBytes:
		return "", refusef(fasthttp.StatusBadRequest, "The user name and password exceed %d bytes combined; choose a shorter password", credentials.MaxBytes)
	}
	return s.credentials.Hash(in.Password, x.client)
}

func newUser(old *kernel.User, in *user, hash string) (kernel.User, error) {
	u := kernel.User{Name: in.User, Password: hash, Roles: in.Roles}
	switch {
	case hash == "":
		return u, refusef(fasthttp.StatusBadRequest, "Cannot create user %s with an empty password", in.User)
	case old != nil:
		return u, refusef(fasthttp.StatusConflict, "User %s already exists.", in.User)
	}
	u.Roles = u.AllRoles()
	return u, nil
}

func changedUser(old *kernel.User, in *user, hash string) (kernel.User, error) {
	if old == nil {
		return kernel.User{}, noUser(in.User)
	}
	had := old.AllRoles()
	u := kernel.User{Name: in.User, Password: old.Password, Roles: append([]string{}, had...)}
	if hash != "" {
		u.Password = hash
	}
	for _, name := range in.Grant {
		if slices.Contains(u.Roles, name) {
			return u, refusef(fasthttp.StatusConflict, "Granting duplicate role %s for user %s", name, in.User)
		}
		u.Roles = append(u.Roles, name)
	}
	for _, name := range in.Revoke {
		i := slices.Index(u.Roles, name)
		if i < 0 {
			return u, refusef(fasthttp.StatusConflict, "Revoking ungranted role %s for user %s", name, in.User)
		}
		u.Roles = slices.Delete(u.Roles, i, i+1)
	}
	slices.Sort(u.Roles)
	if u.Password == old.Password && sameList(u.Roles, had) {
		return u, refusef(fasthttp.StatusBadRequest, "User not updated. Use grant/revoke/password to update the user.")
	}
	return u, nil
}

// sameList compares as etcd does: a list that was never set differs from an empty one.
func sameList(a, b []string) bool { return slices.Equal(a, b) && (a == nil) == (b == nil) }
