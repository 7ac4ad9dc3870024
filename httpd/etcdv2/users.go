package etcdv2

import (
	"context"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node/auth"

	"github.com/valyala/fasthttp"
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

// describeUser returns a user together with the permissions of its roles. It skips roles that do not exist.
func describeUser(a *access.Access, u *access.User) describedUser {
	described := describedUser{User: u.Name}
	for _, name := range u.AllRoles() {
		if found, err := auth.FindRole(a, name); err == nil {
			described.Roles = append(described.Roles, describeRole(found))
		}
	}
	return described
}

// serveUsers serves /v2/auth/users, which lists all users with their roles.
func (h *handler) serveUsers(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET") {
		return // responded with status 405
	}
	h.setAuthHeaders(ctx)

	authState := r.Access()
	var users []describedUser
	for i := range authState.Users {
		users = append(users, describeUser(authState, &authState.Users[i]))
	}
	sendJSON(ctx, map[string]any{"users": users})
}

// serveUser serves /v2/auth/users/NAME.
func (h *handler) serveUser(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	if !httpd.Allows(ctx, "GET", "PUT", "DELETE") {
		return // responded with status 405
	}
	h.setAuthHeaders(ctx)

	switch {
	case ctx.IsPut():
		putUser(ctx, r, name)
	case ctx.IsDelete():
		serveAccessChange(ctx, r, auth.DeleteUser(name))
	default:
		getUser(ctx, r, name)
	}
}

// getUser responds with a user and its roles.
func getUser(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	authState := r.Access()
	found, err := auth.FindUser(authState, name)
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}
	sendJSON(ctx, describeUser(authState, found))
}

// putUser creates a user, or changes its password or roles.
func putUser(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	var request user
	if !decodeBody(ctx, &request) {
		return // responded with status 400
	}
	if problem := request.validate(name); problem != "" {
		sendMessage(ctx, fasthttp.StatusBadRequest, problem)
		return
	}

	update := auth.UserUpdate{Name: name, Roles: request.Roles, Grant: request.Grant, Revoke: request.Revoke}
	if request.Password != "" {
		hash, err := r.Member.HashPassword(r.Caller(), request.Password)
		if err != nil {
			sendManagementError(ctx, r, err)
			return
		}
		update.PasswordHash = hash
	}
	before, after, err := r.Member.ChangeAccess(context.Background(), r.Caller(), update.Apply)
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}

	sendJSON(ctx, user{User: name, Roles: after.User(name).Roles})
	// As in etcd, the status is 201 only for a new user without roles.
	created := before.User(name) == nil
	if created && len(request.Roles) == 0 {
		ctx.SetStatusCode(fasthttp.StatusCreated)
	}
}

// validate checks the body of a PUT for the user with the given name. It returns the message for the client, or "" if
// the body is valid.
func (u *user) validate(name string) (problem string) {
	grantsOrRevokes := len(u.Grant) > 0 || len(u.Revoke) > 0
	switch {
	case u.User != name:
		return "User JSON name does not match the name in the URL"
	case grantsOrRevokes && len(u.Roles) > 0:
		return "User JSON contains both roles and grant/revoke"
	case len(u.Password) > auth.MaxPasswordBytes:
		return "auth: " + auth.ErrPasswordTooLong.Error()
	}
	return ""
}
