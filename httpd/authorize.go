package httpd

import (
	"bytes"
	"errors"

	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/valyala/fasthttp"
)

// Authorizer checks the permissions of callers. See [node.Node.Authorize].
type Authorizer interface {
	Authorize(c node.Caller, need node.Permission) (*access.Access, error)
}

// AuthorizeAndServe calls serve if the caller has the permission that the request's route requires. Key operations are
// authorized by package node instead, against the state that serves them.
func (r *Request) AuthorizeAndServe(ctx *fasthttp.RequestCtx, authorizer Authorizer, serve Handler) {
	route := r.Route
	need := route.requiredPermission(r.Header)
	if need == node.Public || need == node.PerKey {
		serve(ctx, r)
		return
	}
	if !route.api.Etcd && !bytes.Equal(ctx.Path(), r.Path) {
		// Other APIs may use fasthttp's parser, which truncates the path at "#".
		rejectMalformed(ctx)
		return
	}
	needsReady := route.NeedsReady != nil && route.NeedsReady(ctx)
	if needsReady && !r.AwaitReady(ctx) {
		return
	}

	var err error
	r.access, err = authorizer.Authorize(r.Caller(), need)
	if err != nil {
		r.Deny(ctx, err)
		return
	}
	serve(ctx, r)

	// The caller may have lost its permission in the meantime. A write is checked again when it is applied, but a read
	// must be checked here, before its response is sent.
	if !ctx.IsGet() && !ctx.IsHead() {
		return
	}
	if err := r.reauthorize(need); err != nil {
		ctx.Response.Reset()
		r.server.setCORS(ctx)
		r.Deny(ctx, err)
	}
}

// reauthorize checks a read again after its response was produced, if users or roles have changed in the meantime.
func (r *Request) reauthorize(need node.Permission) error {
	member := r.server.node.Member() // an idle server may have become a member
	if member == nil {
		return nil
	}
	checkedByMember := r.Member != nil && r.access != nil
	if checkedByMember && member.Access().Revision <= r.access.Revision {
		return nil
	}
	return r.server.node.Check(member.Access(), r.Caller(), need)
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
	accessUnknown := errors.Is(err, node.ErrAccessUnknown)
	switch {
	case errors.Is(err, node.ErrUnauthenticated):
		api.Deny(ctx, r, fasthttp.StatusUnauthorized)
	case errors.Is(err, node.ErrForbidden):
		api.Deny(ctx, r, fasthttp.StatusForbidden)
	case accessUnknown && api.DeniesUnknown:
		api.Deny(ctx, r, fasthttp.StatusServiceUnavailable)
	case accessUnknown && r.fromAgent():
		rejectProxied(ctx, err)
	default:
		r.Unavailable(ctx, err.Error())
	}
}
