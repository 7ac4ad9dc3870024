package etcdv2

import (
	"context"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node/auth"

	"github.com/valyala/fasthttp"
)

// role is the JSON form of a role.
type role struct {
	Role        string       `json:"role"`
	Permissions permissions  `json:"permissions"`
	Grant       *permissions `json:"grant,omitempty"`
	Revoke      *permissions `json:"revoke,omitempty"`
}

type permissions struct {
	KV auth.Patterns `json:"kv"`
}

func (p *permissions) isEmpty() bool { return p == nil || len(p.KV.Read)+len(p.KV.Write) == 0 }

func (p *permissions) patterns() *auth.Patterns {
	if p == nil {
		return nil
	}
	return &p.KV
}

func describeRole(r *access.Role) role {
	return role{Role: r.Name, Permissions: permissions{KV: auth.Patterns{Read: r.Read, Write: r.Write}}}
}

// serveRoles serves /v2/auth/roles, which lists all roles, including the built-in root role.
func (h *handler) serveRoles(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET") {
		return // responded with status 405
	}
	h.setAuthHeaders(ctx)

	var roles []role
	for _, stored := range r.Access().WithRole(auth.RootRole).Roles {
		roles = append(roles, describeRole(&stored))
	}
	sendJSON(ctx, map[string]any{"roles": roles})
}

// serveRole serves /v2/auth/roles/NAME.
func (h *handler) serveRole(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	if !httpd.Allows(ctx, "GET", "PUT", "DELETE") {
		return // responded with status 405
	}
	h.setAuthHeaders(ctx)

	switch {
	case ctx.IsPut():
		putRole(ctx, r, name)
	case ctx.IsDelete():
		serveAccessChange(ctx, r, auth.DeleteRole(name))
	default:
		getRole(ctx, r, name)
	}
}

// getRole responds with a role and its permissions.
func getRole(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	found, err := auth.FindRole(r.Access(), name)
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}
	sendJSON(ctx, describeRole(found))
}

// putRole changes the permissions of a role if the request grants or revokes any. Otherwise it creates the role.
func putRole(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	var request role
	if !decodeBody(ctx, &request) {
		return // responded with status 400
	}
	switch {
	case request.Role != name:
		sendMessage(ctx, fasthttp.StatusBadRequest, "Role JSON name does not match the name in the URL")
	case request.Grant.isEmpty() && request.Revoke.isEmpty():
		createRole(ctx, r, request)
	case !request.Permissions.isEmpty():
		sendMessage(ctx, fasthttp.StatusBadRequest, "Role JSON contains both permissions and grant/revoke")
	default:
		updateRole(ctx, r, request)
	}
}

// createRole creates the requested role, and echoes the request in the response.
func createRole(ctx *fasthttp.RequestCtx, r *httpd.Request, request role) {
	patterns := request.Permissions.KV
	change := auth.CreateRole(access.Role{Name: request.Role, Read: patterns.Read, Write: patterns.Write})
	if _, _, err := r.Member.ChangeAccess(context.Background(), r.Caller(), change); err != nil {
		sendManagementError(ctx, r, err)
		return
	}
	httpd.SendJSON(ctx, fasthttp.StatusCreated, request)
}

// updateRole grants and revokes the requested permissions, and responds with the resulting role.
func updateRole(ctx *fasthttp.RequestCtx, r *httpd.Request, request role) {
	change := auth.UpdateRole(request.Role, request.Grant.patterns(), request.Revoke.patterns())
	_, after, err := r.Member.ChangeAccess(context.Background(), r.Caller(), change)
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}
	sendJSON(ctx, describeRole(after.Role(request.Role)))
}
