package antfly

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/cluster"
	"holdfast/node/keystore"
	"holdfast/node/replica"
)

// Prefixes are the two names of the API's base path.
var Prefixes = []string{"/api/v1", "/db/v1"}

// PermissionDenied is the error of a 403 response.
const PermissionDenied = "this operation requires a user or token with the root role"

// Handler answers requests for one node. Its methods may be called from any goroutine.
type Handler struct {
	// Agent is this node's part in the cluster.
	Agent *cluster.Agent
	// Secrets are those of this node.
	Secrets *keystore.Keystore
	// Backups makes the backups of this node.
	Backups *backup.Backups
	// Restores restores them.
	Restores *backup.Restores
	// Health returns the health of the cluster, and Applied what this member has applied of its state, nil for
	// nothing. They are all that GET /status needs.
	Health  func() replica.Health
	Applied func() *kernel.View
}

// endpoint is a path below the base path with one of its methods. With an argument, the rest of the
// path is passed.
type endpoint struct {
	method, path string
	argument     bool
	serve        func(h *Handler, work context.Context, ctx *fasthttp.RequestCtx, argument string)
}

var endpoints = []endpoint{
	{"GET", "/secrets", false, (*Handler).listSecrets},
	{"POST", "/secrets/rotate", false, (*Handler).rotateSecrets},
	{"PUT", "/secrets/", true, (*Handler).setSecret},
	{"DELETE", "/secrets/", true, (*Handler).deleteSecret},
	{"POST", "/backup", false, (*Handler).createBackup},
	{"GET", "/backup", false, (*Handler).backupProgress},
	{"GET", "/backups", false, (*Handler).listBackups},
	{"POST", "/restore", false, (*Handler).startRestore},
	{"GET", "/restore", false, (*Handler).restoreProgress},
	{"DELETE", "/restore", false, (*Handler).cancelRestore},
	{"GET", "/status", false, (*Handler).status},
}

// Serve serves one request. work carries the caller's permission: see [replica.WithPermission].
func (h *Handler) Serve(work context.Context, ctx *fasthttp.RequestCtx) {
	path := string(ctx.Path())
	for _, prefix := range Prefixes {
		if rest, below := strings.CutPrefix(path, prefix); below {
			path = rest
			break
		}
	}
	var allowed []string
	for _, e := range endpoints {
		argument, matches := strings.CutPrefix(path, e.path)
		if !matches || (argument != "") != e.argument {
			continue
		}
		if string(ctx.Method()) == e.method {
			e.serve(h, work, ctx, argument)
			return
		}
		allowed = append(allowed, e.method)
	}
	if len(allowed) == 0 {
		Fail(ctx, fasthttp.StatusNotFound, "unknown API path; see docs/antfly.md")
		return
	}
	ctx.Response.Header.Set("Allow", strings.Join(allowed, ","))
	Fail(ctx, fasthttp.StatusMethodNotAllowed, "method "+string(ctx.Method())+" not allowed; use "+strings.Join(allowed, " or "))
}

// Fail answers with an error: a sentence that says what is wrong and what to do.
func Fail(ctx *fasthttp.RequestCtx, status int, sentence string) {
	send(ctx, status, struct {
		Error string `json:"error"`
	}{sentence})
}

// send answers with JSON.
func send(ctx *fasthttp.RequestCtx, status int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		body, status = []byte(`{"error":"internal error"}`), fasthttp.StatusInternalServerError
	}
	ctx.Response.Header.SetContentType("application/json")
	ctx.SetStatusCode(status)
	ctx.Response.SetBody(append(body, '\n'))
}
