package httpd

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/antfly"
	"holdfast/httpd/credentials"
	"holdfast/kernel"
	"holdfast/node/replica"
)

// Key requests are authorized here after they were parsed, against the state that serves them. All other requests are
// authorized before their handler runs: see Server.authorize.

// accessTimeout limits how long a refusal waits for the leader.
const accessTimeout = time.Second

// accessChanged reports whether users or roles are others than a. It asks the leader, because this member may be
// a little behind: it must not refuse who was just given a right.
func (s *Server) accessChanged(a *kernel.Access) bool {
	ctx, cancel := context.WithTimeout(context.Background(), accessTimeout)
	defer cancel()
	_, err := s.replica.Linearizable(ctx)
	return err == nil && s.replica.Access().Revision != a.Revision
}

// authorizationOf returns the credentials of a request. A token may also come as in Consul's API.
func authorizationOf(h *fasthttp.RequestHeader, x *requestState) []byte {
	if authorization := h.PeekCanonical(headerAuthorization); len(authorization) > 0 {
		return authorization
	}
	token := h.PeekCanonical(headerConsulToken)
	if len(token) == 0 && bytes.Contains(x.query, tokenParameter) {
		var query fasthttp.Args
		query.ParseBytes(x.query)
		token = query.Peek("token")
	}
	if len(token) == 0 {
		return nil
	}
	return append([]byte("Bearer "), token...)
}

var tokenParameter = []byte("token=")

// callerOf returns who sends a request for keys. As in etcd, wrong credentials are refused even where guests have the
// right.
func (s *Server) callerOf(a *kernel.Access, h *fasthttp.RequestHeader, x *requestState) (credentials.Identity, *kernel.Error) {
	who, err := s.identify(a, caller{authorizationOf(h, x), x.certified, x.client})
	switch {
	case errors.Is(err, credentials.ErrBusy):
		x.denied = true
		return who, newError(codeRaftInternal, err.Error())
	case err != nil:
		return who, errNoRight
	}
	return who, nil
}

// errNoRight is etcd's refusal.
var errNoRight = newError(kernel.CodeUnauthorized, "Insufficient credentials")

// checkRead returns an error if the permissions in a view do not allow a read. If they allow only a part of a directory
// listing, it sets the request's filter.
func (s *Server) checkRead(v *kernel.View, h *fasthttp.RequestHeader, x *requestState) *kernel.Error {
	a, q := v.Access, &x.request
	if q.visible = nil; !a.Enabled {
		return nil
	}
	who, refused := s.callerOf(a, h, x)
	if refused != nil {
		return refused
	}
	roles, path := who.Roles(a), q.command.Path
	may := a.MayRead(roles, path)
	switch {
	case !allowsRead(may, q.recursive, q.trailingSlash):
		return errNoRight
	case !may.Below:
		q.visible = func(child *kernel.Node) bool {
			may := a.MayRead(roles, child.Path)
			return may.Self || may.Below && child.Dir
		}
	case !may.Self:
		// etcd also returns a key /app for "/app/*". That is safe only if the key needs no credentials.
		if n, _ := v.Get(path); n != nil && !n.Dir && !a.MayRead([]string{kernel.GuestRole}, path).Self {
			return errNoRight
		}
	}
	return nil
}

// allowsRead reports whether a scope allows a read or watch. As in etcd, "/app/*" covers the directory only when it is
// requested as /app/.
func allowsRead(may kernel.Scope, recursive, trailingSlash bool) bool {
	return may.Self && (may.Below || !recursive) || may.Below && trailingSlash
}

// checkWrite returns an error if the rights in a do not allow a write. Otherwise the command gets their revision.
// Who may write a key but not read it learns nothing of its value: not by comparing, and not from the answer.
func (s *Server) checkWrite(a *kernel.Access, h *fasthttp.RequestHeader, x *requestState) *kernel.Error {
	q := &x.request
	q.command.AccessRevision, q.hidePrevious = 0, false
	if !a.Enabled {
		return nil
	}
	who, refused := s.callerOf(a, h, x)
	if refused != nil {
		return refused
	}
	roles, c := who.Roles(a), &q.command
	may := a.MayWrite(roles, c.Path)
	allowed := may.Self && (may.Below || !q.recursive)
	switch c.Op {
	case kernel.OpCreateInOrder:
		allowed = may.Below && (may.Self || q.trailingSlash)
	case kernel.OpSet, kernel.OpCreate: // an expiring directory takes later keys with it
		allowed = allowed && (may.Below || !c.Dir || !c.HasTTL)
	case kernel.OpUpdate: // the kernel decides, because a key can become a directory in the meantime
		c.Recursive = may.Below
	}
	q.hidePrevious = !a.MayRead(roles, c.Path).Self
	if !allowed || q.hidePrevious && (c.PrevValue != "" || c.Refresh) {
		return errNoRight
	}
	q.command.AccessRevision = a.Revision
	return nil
}

// watchRight returns how a watch is checked, now and after each change of users and roles. It is nil while
// authentication is off: nobody knows then who watches, and the watch ends when it is switched on.
func (s *Server) watchRight(a *kernel.Access, h *fasthttp.RequestHeader, x *requestState, path string) (func(*kernel.Access) bool, error) {
	if x.request.dirOnly = false; !a.Enabled {
		return nil, nil
	}
	who, refused := s.callerOf(a, h, x)
	switch {
	case refused == errNoRight:
		return nil, replica.ErrForbidden
	case refused != nil:
		return nil, refused
	}
	x.request.dirOnly = !a.MayRead(who.Roles(a), path).Self
	recursive, slash, dirOnly := x.request.recursive, x.request.trailingSlash, x.request.dirOnly
	return func(a *kernel.Access) bool {
		may := a.MayRead(who.Roles(a), path)
		return allowsRead(may, recursive, slash) && (may.Self || dirOnly)
	}, nil
}

// isAntfly reports whether a path is of Antfly's API, whose errors are always JSON.
func isAntfly(path []byte) bool {
	return slices.ContainsFunc(antfly.Prefixes, func(p string) bool { return isUnder(path, p) })
}

func plainText(ctx *fasthttp.RequestCtx, status int, text string) {
	ctx.Response.Header.SetContentType(typeText)
	ctx.SetStatusCode(status)
	ctx.Response.SetBodyString(text)
}
