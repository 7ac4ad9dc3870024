package etcdv2

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node/auth"

	"github.com/valyala/fasthttp"
)

// setAuthHeaders sets the headers of a response of the auth API, which has the JSON content type even without a body.
func (h *handler) setAuthHeaders(ctx *fasthttp.RequestCtx) {
	h.setClusterID(ctx)
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
}

// collection is /v2/auth/users, /v2/auth/roles or /v2/auth/tokens.
type collection struct {
	path string // below authPrefix
	// nameField is the field of a request's body that can replace the name in the path, or "".
	nameField    string
	exists       func(a *access.Access, name string) bool
	serveList    httpd.Handler
	serveElement func(ctx *fasthttp.RequestCtx, r *httpd.Request, name string)
}

// serve serves the collection and the paths below it.
//
// As in etcd, a path ignores slashes around a name, and cannot express a name such as ".." or "a//b". The v3 API accepts all of
// these, so as an extension, a PUT or DELETE of the collection itself takes the exact name from its body.
func (c collection) serve(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	exact := strings.TrimPrefix(string(r.Path[len(r.Route.Path):]), "/")
	name := strings.Trim(exact, "/")
	path, _, _ := bytes.Cut(ctx.Request.Header.RequestURI(), []byte("?"))
	hasEscapedSlash := bytes.Contains(bytes.ToUpper(path), []byte("%2F")) // part of a name, so it must not be ignored
	switch {
	case exact == "" && !hasEscapedSlash:
		if name = c.nameInBody(ctx); name == "" {
			c.serveList(ctx, r)
			return
		}
		r.Path = []byte(r.Route.Path + "/" + name) // for the audit log
		c.serveElement(ctx, r, name)
	case !auth.IsName(exact) && c.exists(r.Access(), exact):
		c.serveElement(ctx, r, exact)
	case auth.IsName(name) && !hasEscapedSlash:
		c.serveElement(ctx, r, name)
	default:
		sendMessage(ctx, fasthttp.StatusBadRequest, "Invalid path")
	}
}

// nameInBody returns the name in the body of a PUT or DELETE request, or "" if there is none.
func (c collection) nameInBody(ctx *fasthttp.RequestCtx) string {
	var fields map[string]any
	isChange := ctx.IsPut() || ctx.IsDelete()
	if c.nameField == "" || !isChange || !utf8.Valid(ctx.PostBody()) || json.Unmarshal(ctx.PostBody(), &fields) != nil {
		return ""
	}
	name, _ := fields[c.nameField].(string)
	return name
}

// serveAccessChange applies a change of users, roles or tokens. The response has a body only if the change fails.
func serveAccessChange(ctx *fasthttp.RequestCtx, r *httpd.Request, change auth.Change) {
	if _, _, err := r.Member.ChangeAccess(context.Background(), r.Caller(), change); err != nil {
		sendManagementError(ctx, r, err)
	}
}

// serveAuthEnable serves /v2/auth/enable. PUT enables authentication, DELETE disables it, and GET reports its state.
func (h *handler) serveAuthEnable(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "PUT", "DELETE") {
		return // responded with status 405
	}
	h.setAuthHeaders(ctx)

	if ctx.IsGet() {
		getAuthStatus(ctx, r)
		return
	}
	change := auth.SetEnabled(ctx.IsPut())
	if ctx.IsPut() && string(ctx.QueryArgs().Peek("guest")) == "false" { // an extension; etcd leaves the keys open to guests
		change = auth.EnableWithoutGuests
	}
	serveAccessChange(ctx, r, change)
}

// getAuthStatus responds with whether authentication is enabled.
func getAuthStatus(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !r.AwaitReady(ctx) {
		return
	}
	current, err := r.Member.CurrentAccess()
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}

	status := map[string]any{"enabled": current.Enabled}
	// The guest's access is reported only on request, so that the default response is identical to etcd's.
	if current.Enabled && ctx.QueryArgs().Has("guest") {
		status["guest_access"] = auth.GuestAccessOf(current)
	}
	sendJSON(ctx, status)
}

// decodeBody parses the first JSON value in the body, as etcd does. If the body is invalid, it responds with status 400
// and returns false. It rejects invalid UTF-8, which the decoder would silently replace, even in a password.
func decodeBody(ctx *fasthttp.RequestCtx, into any) (ok bool) {
	if !utf8.Valid(ctx.PostBody()) {
		sendMessage(ctx, fasthttp.StatusBadRequest, "The request body is not valid UTF-8.")
		return false
	}
	if json.NewDecoder(bytes.NewReader(ctx.PostBody())).Decode(into) != nil {
		// Omit the cause, which could reveal a password.
		sendMessage(ctx, fasthttp.StatusBadRequest, "Invalid JSON in request body.")
		return false
	}
	return true
}
