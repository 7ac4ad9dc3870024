package etcdv2

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"holdfast/httpd"
	"holdfast/node/auth"

	"github.com/valyala/fasthttp"
)

// setAuthHeaders sets the headers of a response of the auth API, which has the JSON content type even without a body.
func (h *handler) setAuthHeaders(ctx *fasthttp.RequestCtx) {
	h.setClusterID(ctx)
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
}

// serveCollection returns the handler for /v2/auth/COLLECTION and the paths below it. It calls serveElement if the
// path continues with the name of a user, role or token, and serveList otherwise.
func serveCollection(
	serveList httpd.Handler, serveElement func(ctx *fasthttp.RequestCtx, r *httpd.Request, name string),
) httpd.Handler {
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		subpath := strings.Trim(string(r.Path[len(authPrefix):]), "/")
		_, name, _ := strings.Cut(subpath, "/")
		switch {
		case name == "":
			serveList(ctx, r)
		case auth.IsName(name):
			serveElement(ctx, r, name)
		default:
			sendMessage(ctx, fasthttp.StatusBadRequest, "Invalid path")
		}
	}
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
