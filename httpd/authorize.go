package httpd

import (
	"errors"

	"github.com/valyala/fasthttp"

	"holdfast/node"
	"holdfast/node/auth"
)

// authorize checks the permission for a route that is not public. Key operations are authorized by package node
// instead, against the state that serves them.
func (r *Request) authorize(need node.Permission) (err error) {
	if r.server.node.State() == node.ClientAgent {
		return r.server.agent.Authorize(r.Caller(), need)
	}
	r.access, err = r.server.node.Authorize(r.Caller(), need)
	return err
}

// reauthorize checks a read again after its response was produced, if users or roles have changed in the meantime.
func (r *Request) reauthorize(need node.Permission) error {
	m := r.server.node.Member() // an idle server may have become a member
	if m == nil {
		return nil
	}
	checkedByMember := r.Member != nil && r.access != nil
	if checkedByMember && m.Access().Revision <= r.access.Revision {
		return nil
	}
	return r.server.node.Check(m.Access(), r.Caller(), need)
}

// IsDenial reports whether err is an authorization error that should be passed to [Request.Deny].
func IsDenial(err error) bool {
	return errors.Is(err, node.ErrForbidden) || errors.Is(err, node.ErrAccessUnknown) || errors.Is(err, auth.ErrBusy)
}

// MarkDenied makes the audit log record the request as denied, even if the response status is not 401.
func (r *Request) MarkDenied() { r.denied = true }

// Deny replaces the response with the API's error response for err, an error from [node.Node.Authorize].
func (r *Request) Deny(ctx *fasthttp.RequestCtx, err error) {
	r.denied = true
	ctx.Response.ResetBody()
	api := r.Route.api
	unknown := errors.Is(err, node.ErrAccessUnknown)
	switch {
	case errors.Is(err, node.ErrUnauthenticated):
		api.Deny(ctx, r, fasthttp.StatusUnauthorized)
	case errors.Is(err, node.ErrForbidden):
		api.Deny(ctx, r, fasthttp.StatusForbidden)
	case unknown && api.DeniesUnknown:
		api.Deny(ctx, r, fasthttp.StatusServiceUnavailable)
	case unknown && r.fromAgent():
		rejectProxied(ctx, err)
	default:
		r.Unavailable(ctx, err.Error())
	}
}
