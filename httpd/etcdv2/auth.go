package etcdv2

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node/auth"
)

// beginAuth is like begin, but also sets the JSON content type, which the auth API sends even without a body.
func (h *handler) beginAuth(ctx *fasthttp.RequestCtx, methods ...string) bool {
	ok := h.begin(ctx, methods...)
	if ok {
		ctx.Response.Header.SetContentType(httpd.TypeJSON)
	}
	return ok
}

// serveCollection dispatches a request for users, roles or tokens to list or, if the path specifies a name, to element.
func serveCollection(ctx *fasthttp.RequestCtx, r *httpd.Request, list func(), element func(name string)) {
	rest := strings.Trim(string(r.Path[len(authPrefix):]), "/")
	_, name, _ := strings.Cut(rest, "/")
	switch {
	case name == "":
		list()
	case auth.IsName(name):
		element(name)
	default:
		sendMessage(ctx, fasthttp.StatusBadRequest, "Invalid path")
	}
}

// changeAccess applies a change of users or roles. If it fails, changeAccess responds and returns nil.
func changeAccess(ctx *fasthttp.RequestCtx, r *httpd.Request, change auth.Change) (before, after *access.Access) {
	before, after, err := r.Member.ChangeAccess(context.Background(), r.Caller(), change)
	succeeded(ctx, r, err)
	return before, after
}

// serveAuthEnable serves /v2/auth/enable.
func (h *handler) serveAuthEnable(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !h.beginAuth(ctx, "GET", "PUT", "DELETE") {
		return
	}
	if !ctx.IsGet() {
		changeAccess(ctx, r, auth.SetEnabled(ctx.IsPut()))
		return
	}
	if !r.AwaitReady(ctx) {
		return
	}
	a, err := r.Member.CurrentAccess()
	if !succeeded(ctx, r, err) {
		return
	}
	status := map[string]any{"enabled": a.Enabled}
	if a.Enabled && ctx.QueryArgs().Has("guest") { // without this parameter, the response is identical to etcd's
		status["guest_access"] = auth.GuestAccessOf(a)
	}
	sendJSON(ctx, status)
}

// decodeBody parses the first JSON value in the body, as etcd does. It rejects invalid UTF-8, which the decoder would
// silently replace, even in a password.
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
