package etcdv2

import (
	"fmt"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node/auth"
)

// user is the JSON form of a user in requests and in responses to changes.
type user struct {
	User     string   `json:"user"`
	Password string   `json:"password,omitempty"`
	Roles    []string `json:"roles"`
	Grant    []string `json:"grant,omitempty"`
	Revoke   []string `json:"revoke,omitempty"`
}

// describedUser is the JSON form of a user in responses to GET.
type describedUser struct {
	User  string `json:"user"`
	Roles []role `json:"roles,omitempty"`
}

func describeUser(a *access.Access, u *access.User) describedUser {
	d := describedUser{User: u.Name}
	for _, name := range u.AllRoles() {
		if r, err := auth.FindRole(a, name); err == nil {
			d.Roles = append(d.Roles, describeRole(r))
		}
	}
	return d
}

// serveUsers serves /v2/auth/users.
func (h *handler) serveUsers(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	a := r.Access()
	serveAll := func() {
		if h.beginAuth(ctx, "GET") {
			var list []describedUser
			for i := range a.Users {
				list = append(list, describeUser(a, &a.Users[i]))
			}
			sendJSON(ctx, map[string]any{"users": list})
		}
	}
	serveOne := func(name string) {
		if !h.beginAuth(ctx, "GET", "PUT", "DELETE") {
			return
		}
		switch {
		case ctx.IsPut():
			putUser(ctx, r, name)
		case ctx.IsDelete():
			changeAccess(ctx, r, auth.DeleteUser(name))
		default:
			if u, err := auth.FindUser(a, name); succeeded(ctx, r, err) {
				sendJSON(ctx, describeUser(a, u))
			}
		}
	}
	serveCollection(ctx, r, serveAll, serveOne)
}

// putUser creates a user, or changes its password or roles.
func putUser(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	var in user
	if !decodeBody(ctx, &in) {
		return
	}
	update := auth.UserUpdate{Name: name, Roles: in.Roles, Grant: in.Grant, Revoke: in.Revoke}
	var err error
	switch {
	case in.User != name:
		sendMessage(ctx, fasthttp.StatusBadRequest, "User JSON name does not match the name in the URL")
		return
	case len(in.Grant)+len(in.Revoke) > 0 && len(in.Roles) > 0:
		sendMessage(ctx, fasthttp.StatusBadRequest, "User JSON contains both roles and grant/revoke")
		return
	case in.Password != "" && len(name)+len(in.Password) > auth.MaxBytes:
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf(
			"auth: The user name and password exceed %d bytes combined; choose a shorter password",
			auth.MaxBytes))
		return
	case in.Password != "":
		update.PasswordHash, err = r.Member.HashPassword(r.Caller(), in.Password)
	}
	if !succeeded(ctx, r, err) {
		return
	}
	if before, after := changeAccess(ctx, r, update.Apply); after != nil {
		sendJSON(ctx, user{User: name, Roles: after.User(name).Roles})
		if before.User(name) == nil && len(in.Roles) == 0 { // etcd responds with 200 if the new user has roles
			ctx.SetStatusCode(fasthttp.StatusCreated)
		}
	}
}
