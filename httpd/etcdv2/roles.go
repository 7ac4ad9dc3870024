package etcdv2

import (
	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node/auth"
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

// serveRoles serves /v2/auth/roles.
func (h *handler) serveRoles(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	serveAll := func() {
		if h.beginAuth(ctx, "GET") {
			var list []role
			for _, one := range r.Access().WithRole(auth.RootRole).Roles {
				list = append(list, describeRole(&one))
			}
			sendJSON(ctx, map[string]any{"roles": list})
		}
	}
	serveOne := func(name string) {
		if !h.beginAuth(ctx, "GET", "PUT", "DELETE") {
			return
		}
		switch {
		case ctx.IsPut():
			putRole(ctx, r, name)
		case ctx.IsDelete():
			changeAccess(ctx, r, auth.DeleteRole(name))
		default:
			if found, err := auth.FindRole(r.Access(), name); succeeded(ctx, r, err) {
				sendJSON(ctx, describeRole(found))
			}
		}
	}
	serveCollection(ctx, r, serveAll, serveOne)
}

// putRole creates a role, or changes its permissions.
func putRole(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	var in role
	if !decodeBody(ctx, &in) {
		return
	}
	switch {
	case in.Role != name:
		sendMessage(ctx, fasthttp.StatusBadRequest, "Role JSON name does not match the name in the URL")
	case in.Grant.isEmpty() && in.Revoke.isEmpty():
		create := auth.CreateRole(access.Role{Name: name, Read: in.Permissions.KV.Read, Write: in.Permissions.KV.Write})
		if _, after := changeAccess(ctx, r, create); after != nil {
			httpd.SendJSON(ctx, fasthttp.StatusCreated, in)
		}
	case !in.Permissions.isEmpty():
		sendMessage(ctx, fasthttp.StatusBadRequest, "Role JSON contains both permissions and grant/revoke")
	default:
		update := auth.UpdateRole(name, in.Grant.patterns(), in.Revoke.patterns())
		if _, after := changeAccess(ctx, r, update); after != nil {
			sendJSON(ctx, describeRole(after.Role(name)))
		}
	}
}
