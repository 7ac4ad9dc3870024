package antfly

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/keystore"
)

// prefixes are the old and the new base path of the API.
var prefixes = []string{"/api/v1", "/db/v1"}

const permissionDenied = "this operation requires a user or token with the root role"

// call is one request to a member.
type call struct {
	*fasthttp.RequestCtx
	work     context.Context // lasts as long as the request
	member   *node.Member
	caller   node.Caller
	argument string // the rest of the path
}

var endpoints = []httpd.Endpoint[func(call)]{
	{Method: "GET", Path: "/secrets", Serve: listSecrets},
	{Method: "POST", Path: "/secrets/rotate", Serve: rotateSecrets},
	{Method: "PUT", Path: "/secrets/", Serve: setSecret},
	{Method: "DELETE", Path: "/secrets/", Serve: deleteSecret},
	{Method: "POST", Path: "/backup", Serve: createBackup},
	{Method: "GET", Path: "/backup", Serve: backupProgress},
	{Method: "GET", Path: "/backups", Serve: listBackups},
	{Method: "POST", Path: "/restore", Serve: startRestore},
	{Method: "GET", Path: "/restore", Serve: restoreProgress},
	{Method: "DELETE", Path: "/restore", Serve: cancelRestore},
}

// API returns the routes of the API for a node.
func API(n *node.Node) *httpd.API {
	api := &httpd.API{Deny: deny}
	for _, prefix := range prefixes {
		api.Routes = append(api.Routes, httpd.Route{
			Path: prefix + "/status", Read: node.AnyUser, Write: node.AnyUser, Local: httpd.AllStates, Error: fail,
			Serve: func(ctx *fasthttp.RequestCtx, r *httpd.Request) { serveStatus(ctx, r, n) },
		}, httpd.Route{
			Path:    prefix,
			Subtree: true,
			Read:    node.Root,
			Write:   node.Root,
			Serve:   serve,
			Error:   fail,
			Slow:    usesBackups,
			Redact:  redact,
		})
	}
	return api
}

func serve(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	serve, argument, allowed := httpd.FindEndpoint(endpoints, ctx.Method(), r.Path[len(r.Route.Path):])
	switch {
	case serve != nil:
		work, stop := r.Context(ctx)
		defer stop()
		serve(call{RequestCtx: ctx, work: work, member: r.Member, caller: r.Caller(), argument: argument})
	case allowed != nil:
		methodNotAllowed(ctx, allowed...)
	default:
		fail(ctx, fasthttp.StatusNotFound, "unknown API path; see docs/antfly.md")
	}
}

// usesBackups reports whether a request accesses a backup location, and so has no timeout.
func usesBackups(ctx *fasthttp.RequestCtx) bool {
	if ctx.IsPost() || bytes.HasSuffix(ctx.Path(), []byte("/backups")) {
		return true
	}
	return ctx.IsDelete() && bytes.HasSuffix(ctx.Path(), []byte("/restore"))
}

// redact hides the name of a secret that does not exist, because it could be a mistyped value.
func redact(r *httpd.Request) string {
	prefix := r.Route.Path + "/secrets/"
	name, isSecret := strings.CutPrefix(string(r.Path), prefix)
	if !isSecret || name == "rotate" {
		return string(r.Path)
	}
	hasName := func(s kernel.Secret) bool { return s.Name == name }
	if r.Member != nil && slices.ContainsFunc(r.Member.Applied().Secrets, hasName) {
		return string(r.Path)
	}
	return prefix + "?"
}

func deny(ctx *fasthttp.RequestCtx, _ *httpd.Request, status int) {
	if status == fasthttp.StatusForbidden {
		fail(ctx, status, permissionDenied)
		return
	}
	if len(ctx.Request.Header.Peek(fasthttp.HeaderAuthorization)) == 0 {
		ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, "Basic, ApiKey, Bearer")
	}
	fail(ctx, status, "invalid or missing credentials; provide a user name and password, or a token")
}

func methodNotAllowed(ctx *fasthttp.RequestCtx, allowed ...string) {
	ctx.Response.Header.Set(fasthttp.HeaderAllow, strings.Join(allowed, ","))
	fail(ctx, fasthttp.StatusMethodNotAllowed,
		"method "+string(ctx.Method())+" not allowed; use "+strings.Join(allowed, " or "))
}

func fail(ctx *fasthttp.RequestCtx, status int, message string) {
	httpd.SendJSON(ctx, status, map[string]string{"error": message})
}

// advice holds the hints that are appended to error messages, by kind of failure.
type advice struct {
	unknown, temporary, other string
	otherStatus               int
	retryAfter                string // in seconds; if empty, the header is omitted
}

var (
	secretAdvice = advice{
		unknown:     "retry the request",
		temporary:   "retry the request",
		other:       "retry the request",
		otherStatus: fasthttp.StatusServiceUnavailable,
		retryAfter:  "",
	}
	backupAdvice = advice{
		unknown:     "check GET /api/v1/restore before retrying",
		temporary:   "try again later",
		other:       "check that the backup location is accessible, then try again",
		otherStatus: fasthttp.StatusInternalServerError,
		retryAfter:  "10",
	}
)

// secretStatus maps the cause of a rejected secret operation to an HTTP status.
var secretStatus = map[keystore.Cause]int{
	keystore.Invalid:     fasthttp.StatusBadRequest,
	keystore.NotFound:    fasthttp.StatusNotFound,
	keystore.Unavailable: fasthttp.StatusServiceUnavailable,
}

// respond sends the result of an operation, or maps its error to a response.
func (c call) respond(status int, result any, err error, advice advice) {
	ctx := c.RequestCtx
	secret, isSecret := errors.AsType[*keystore.RequestError](err)
	switch outcome := node.OutcomeOf(err); {
	case outcome == node.Applied && result == nil:
		ctx.SetStatusCode(status)
	case outcome == node.Applied:
		httpd.SendJSON(ctx, status, result)
	case outcome == node.Unknown:
		fail(ctx, fasthttp.StatusInternalServerError, err.Error()+"; "+advice.unknown)
	case isSecret:
		fail(ctx, secretStatus[secret.Cause], err.Error())
	case errors.As(err, new(*backup.RequestError)):
		fail(ctx, fasthttp.StatusBadRequest, err.Error())
	case errors.Is(err, node.ErrForbidden):
		fail(ctx, fasthttp.StatusForbidden, permissionDenied)
	case node.Temporary(err) != nil || errors.Is(err, backup.ErrBusy) || errors.Is(err, backup.ErrRestoring):
		if advice.retryAfter != "" {
			ctx.Response.Header.Set(fasthttp.HeaderRetryAfter, advice.retryAfter)
		}
		fail(ctx, fasthttp.StatusServiceUnavailable, err.Error()+"; "+advice.temporary)
	default:
		fail(ctx, advice.otherStatus, err.Error()+"; "+advice.other)
	}
}
