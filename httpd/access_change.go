package httpd

import (
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/credentials"
	"holdfast/kernel"
	"holdfast/node/replica"
)

const (
	// accessLevel is the first feature level with users and roles.
	accessLevel = 2
	// maxAccessTries is how often a request is checked anew because users or roles have changed meanwhile.
	maxAccessTries = 16
)

// accessError refuses a change of users and roles with etcd's status and words.
type accessError struct {
	status int
	text   string
}

// Error implements error.
func (e *accessError) Error() string { return e.text }

func refusef(status int, format string, args ...any) error {
	return &accessError{status, "auth: " + fmt.Sprintf(format, args...)}
}

// changeAccess changes users and roles. change gets what there is now, and is called again if that changes before
// the result is in the log. The sender of the request must still have the right to do it. If changeAccess returns false,
// it has answered with an error.
func (s *Server) changeAccess(ctx *fasthttp.RequestCtx, x *requestState, change func(*kernel.Access) (*kernel.Access, error)) (done bool) {
	if s.replica.FeatureLevel() < accessLevel {
		sendMessage(ctx, fasthttp.StatusServiceUnavailable, "users and roles are unavailable because some members run an older version; upgrade all members")
		return false
	}
	for range maxAccessTries {
		view, err := s.replica.Linearizable(context.Background())
		if err != nil {
			sendChangeError(ctx, err)
			return false
		}
		if d := s.decide(view.Access, rootOnly, newCaller(&ctx.Request.Header, x)); d != allowed {
			s.deny(ctx, x, d)
			return false
		}
		next, err := change(view.Access)
		if err != nil {
			sendAccessError(ctx, err)
			return false
		}
		if over := view.Usage.Check(next.Size() - view.Access.Size()); over != nil {
			s.sendError(ctx, x, over)
			return false
		}
		answer, err := s.replica.Propose(context.Background(), next.Replace())
		switch {
		case errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed):
			sendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
			return false
		case err != nil:
			sendChangeError(ctx, err)
			return false
		case answer.Err == nil:
			return true
		case answer.Err.Code != kernel.CodeAccessChanged:
			sendMessage(ctx, fasthttp.StatusBadRequest, answer.Err.Error())
			return false
		}
	}
	sendChangeError(ctx, replica.ErrBusy)
	return false
}

func sendAccessError(ctx *fasthttp.RequestCtx, err error) {
	var refused *accessError
	if errors.As(err, &refused) {
		sendMessage(ctx, refused.status, refused.text)
		return
	}
	sendMessage(ctx, fasthttp.StatusServiceUnavailable, err.Error())
}

// serveAuthSwitch serves /v2/auth/enable.
func (s *Server) serveAuthSwitch(ctx *fasthttp.RequestCtx, x *requestState) {
	method := string(ctx.Method())
	if s.beginAuth(ctx, "GET", "PUT", "DELETE") {
		return
	}
	if method == "GET" {
		s.sendAuthSwitch(ctx, x)
		return
	}
	s.changeAccess(ctx, x, func(a *kernel.Access) (*kernel.Access, error) {
		next := *a
		next.Enabled = method == "PUT"
		switch {
		case next.Enabled && a.Enabled:
			return nil, refusef(fasthttp.StatusConflict, "already enabled")
		case !next.Enabled && !a.Enabled:
			return nil, refusef(fasthttp.StatusConflict, "already disabled")
		case next.Enabled && a.User(kernel.RootName) == nil:
			return nil, refusef(fasthttp.StatusConflict, "No root user available, please create one")
		case !next.Enabled:
			next.WasEnabled = s.replica.FeatureLevel() >= kernel.PrivilegedLevel
		case !a.WasEnabled && a.Role(kernel.GuestRole) == nil:
			return next.WithoutRole(kernel.GuestRole).WithRole(kernel.Role{Name: kernel.GuestRole, Read: []string{"/*"}, Write: []string{"/*"}}), nil
		}
		return &next, nil
	})
}

// sendAuthSwitch reports whether authentication is on.
func (s *Server) sendAuthSwitch(ctx *fasthttp.RequestCtx, x *requestState) {
	if s.mustProxy() && s.proxy(ctx, x, ctx.Request.Header.RequestURI()) {
		return
	}
	a := s.replica.CurrentAccess()
	if a == nil {
		s.deny(ctx, x, accessUnknown)
		return
	}
	status := map[string]any{"enabled": a.Enabled}
	if a.Enabled && ctx.QueryArgs().Has("guest") { // without it, the response is exactly etcd's
		status["guest_access"] = credentials.GuestAccessOf(a)
	}
	sendJSON(ctx, status)
}

// beginAuth sets the headers of a response about users and roles. If the method is not one of methods, it responds with
// 405 and returns true.
func (s *Server) beginAuth(ctx *fasthttp.RequestCtx, methods ...string) (done bool) {
	if !allows(ctx, methods...) {
		return true
	}
	ctx.Response.Header.SetCanonical(headerClusterID, s.clusterID)
	ctx.Response.Header.SetContentType(typeJSON)
	return false
}
