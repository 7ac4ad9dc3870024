package httpd

import (
	"slices"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
)

// role is a role in requests and answers.
type role struct {
	Role        string       `json:"role"`
	Permissions permissions  `json:"permissions"`
	Grant       *permissions `json:"grant,omitempty"`
	Revoke      *permissions `json:"revoke,omitempty"`
}

type permissions struct {
	KV keyRights `json:"kv"`
}

type keyRights struct {
	Read  []string `json:"read"`
	Write []string `json:"write"`
}

func (p *permissions) isEmpty() bool { return p == nil || len(p.KV.Read)+len(p.KV.Write) == 0 }

var rootRole = kernel.Role{Name: kernel.RootName, Read: []string{"/*"}, Write: []string{"/*"}}

// roleNamed returns a role, also that of root, which is not stored. It returns nil if there is none.
func roleNamed(a *kernel.Access, name string) *kernel.Role {
	if name == kernel.RootName {
		return &rootRole
	}
	return a.Role(name)
}

func describeRole(r *kernel.Role) role {
	return role{Role: r.Name, Permissions: permissions{keyRights{r.Read, r.Write}}}
}

// serveRoles serves /v2/auth/roles and what is below.
func (s *Server) serveRoles(ctx *fasthttp.RequestCtx, x *requestState) {
	name, ok := nameIn(x.path)
	switch {
	case !ok:
		sendMessage(ctx, fasthttp.StatusBadRequest, "Invalid path")
	case name == "":
		if s.beginAuth(ctx, "GET") {
			return
		}
		var list struct {
			Roles []role `json:"roles"`
		}
		for _, r := range x.users().WithRole(rootRole).Roles {
			list.Roles = append(list.Roles, describeRole(&r))
		}
		sendJSON(ctx, list)
	case !s.beginAuth(ctx, "GET", "PUT", "DELETE"):
		s.serveRole(ctx, x, name)
	}
}

func (s *Server) serveRole(ctx *fasthttp.RequestCtx, x *requestState, name string) {
	switch string(ctx.Method()) {
	case "GET":
		r := roleNamed(x.users(), name)
		if r == nil {
			sendAccessError(ctx, noRole(name))
			return
		}
		sendJSON(ctx, describeRole(r))
	case "PUT":
		s.putRole(ctx, x, name)
	default:
		s.changeAccess(ctx, x, func(a *kernel.Access) (*kernel.Access, error) {
			switch {
			case name == kernel.RootName:
				return nil, errRootRole
			case a.Role(name) == nil:
				return nil, refusef(fasthttp.StatusNotFound, "Role %s doesn't exist.", name)
			}
			return a.WithoutRole(name), nil
		})
	}
}

var errRootRole = refusef(fasthttp.StatusForbidden, "Cannot modify role root: is root role.")

func noRole(name string) error {
	return refusef(fasthttp.StatusNotFound, "Role %s does not exist.", name)
}

// putRole creates a role, or changes its rights.
func (s *Server) putRole(ctx *fasthttp.RequestCtx, x *requestState, name string) {
	var in role
	if !decodeBody(ctx, &in) {
		return
	}
	creates := in.Grant.isEmpty() && in.Revoke.isEmpty()
	switch {
	case in.Role != name:
		sendMessage(ctx, fasthttp.StatusBadRequest, "Role JSON name does not match the name in the URL")
		return
	case !creates && !in.Permissions.isEmpty():
		sendMessage(ctx, fasthttp.StatusBadRequest, "Role JSON contains both permissions and grant/revoke")
		return
	}
	var out kernel.Role
	if !s.changeAccess(ctx, x, func(a *kernel.Access) (_ *kernel.Access, err error) {
		old := a.Role(name)
		switch {
		case name == kernel.RootName:
			return nil, errRootRole
		case creates && old != nil:
			return nil, refusef(fasthttp.StatusConflict, "Role %s already exists.", name)
		case creates:
			out = kernel.Role{Name: name, Read: in.Permissions.KV.Read, Write: in.Permissions.KV.Write}
			a = a.WithoutRole(name) // earlier versions left references to deleted roles behind
		case old == nil:
			return nil, noRole(name)
		default:
			out, err = changedRole(old, &in)
		}
		return a.WithRole(out), err
	}) {
		return
	}
	if !creates {
		sendJSON(ctx, describeRole(&out))
		return
	}
	sendJSON(ctx, in)
	ctx.SetStatusCode(fasthttp.StatusCreated)
}

func changedRole(old *kernel.Role, in *role) (kernel.Role, error) {
	r := *old
	if in.Grant != nil {
		var err error
		if r.Read, err = grant("read", r.Read, in.Grant.KV.Read); err != nil {
			return r, err
		}
		if r.Write, err = grant("write", r.Write, in.Grant.KV.Write); err != nil {
			return r, err
		}
	}
	if in.Revoke != nil {
		r.Read, r.Write = revoke(r.Read, in.Revoke.KV.Read), revoke(r.Write, in.Revoke.KV.Write)
	}
	if sameList(r.Read, old.Read) && sameList(r.Write, old.Write) {
		return r, refusef(fasthttp.StatusBadRequest, "Role not updated. Use grant/revoke to update the role.")
	}
	return r, nil
}

// grant returns a sorted list with further rights.
func grant(what string, list, more []string) ([]string, error) {
	list = append([]string{}, list...)
	for _, pattern := range more {
		if slices.Contains(list, pattern) {
			return nil, refusef(fasthttp.StatusConflict, "Granting duplicate %s permission %s", what, pattern)
		}
		list = append(list, pattern)
	}
	slices.Sort(list)
	return list, nil
}

// revoke returns a sorted list without some rights.
func revoke(list, less []string) []string {
	list = slices.DeleteFunc(append([]string{}, list...), func(pattern string) bool { return slices.Contains(less, pattern) })
	slices.Sort(list)
	return list
}
