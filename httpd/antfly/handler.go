package antfly

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/tables"
	"holdfast/node/keystore"

	"github.com/valyala/fasthttp"
)

// prefixes are the old and the new base path of the API.
var prefixes = []string{"/api/v1", "/db/v1"}

const permissionDenied = "this operation requires a user or token with the root role"

// call is one request to a member.
type call struct {
	*fasthttp.RequestCtx
	operationCtx context.Context // lasts as long as the request
	member       *node.Member
	caller       node.Caller
	argument     string // the rest of the path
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
	serveNodeStatus := func(ctx *fasthttp.RequestCtx, r *httpd.Request) { serveStatus(ctx, r, n) }

	api := &httpd.API{Deny: sendDenial}
	for _, prefix := range prefixes {
		// Any user may request the status, even before the node has joined a cluster.
		statusRoute := httpd.Route{
			Path:   prefix + "/status",
			Read:   node.AnyUser,
			Write:  node.AnyUser,
			Local:  httpd.AllStates,
			Serve:  serveNodeStatus,
			Polled: true, // by "status --wait", for which it waits for the slowest member
			Error:  sendError,
		}
		// All other paths manage secrets and backups, which requires the root role.
		adminRoute := httpd.Route{
			Path:    prefix,
			Subtree: true,
			Read:    node.Root,
			Write:   node.Root,
			Serve:   serveEndpoint,
			Error:   sendError,
			Slow:    usesBackups,
			Redact:  redactPath,
		}
		api.Routes = append(api.Routes, statusRoute, adminRoute)
	}
	return api
}

// serveEndpoint passes a request to the endpoint for its method and path.
func serveEndpoint(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	subpath := r.Path[len(r.Route.Path):]
	handle, argument, allowedMethods := httpd.FindEndpoint(endpoints, ctx.Method(), subpath)
	switch {
	case handle != nil:
		operationCtx, cancel := r.Context(ctx)
		defer cancel()
		handle(call{
			RequestCtx:   ctx,
			operationCtx: operationCtx,
			member:       r.Member,
			caller:       r.Caller(),
			argument:     argument,
		})
	case allowedMethods != nil:
		sendMethodNotAllowed(ctx, allowedMethods...)
	default:
		sendError(ctx, fasthttp.StatusNotFound, "unknown API path; see docs/reference/antfly.md")
	}
}

// usesBackups reports whether a request accesses a backup location, and so has no timeout.
func usesBackups(ctx *fasthttp.RequestCtx) bool {
	if ctx.IsPost() || bytes.HasSuffix(ctx.Path(), []byte("/backups")) {
		return true
	}
	return ctx.IsDelete() && bytes.HasSuffix(ctx.Path(), []byte("/restore"))
}

// redactPath returns the path of a request for the log. It hides the name of a secret that does not exist, because the
// name could be a mistyped value.
func redactPath(r *httpd.Request) string {
	prefix := r.Route.Path + "/secrets/"
	name, isSecret := strings.CutPrefix(string(r.Path), prefix)
	if !isSecret || name == "rotate" { // /secrets/rotate is an endpoint, not a secret
		return string(r.Path)
	}
	hasName := func(s kernel.Secret) bool { return s.Name == name }
	if r.Member != nil && slices.ContainsFunc(r.Member.Applied().Secrets, hasName) {
		return string(r.Path)
	}
	return prefix + "?"
}

// sendDenial responds to a request that is not allowed. If the request has no credentials, the response lists the
// accepted schemes.
func sendDenial(ctx *fasthttp.RequestCtx, _ *httpd.Request, status int) {
	if status == fasthttp.StatusForbidden {
		sendError(ctx, status, permissionDenied)
		return
	}
	if len(ctx.Request.Header.Peek(fasthttp.HeaderAuthorization)) == 0 {
		ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, "Basic, ApiKey, Bearer")
	}
	sendError(ctx, status, "invalid or missing credentials; provide a user name and password, or a token")
}

func sendMethodNotAllowed(ctx *fasthttp.RequestCtx, allowed ...string) {
	ctx.Response.Header.Set(fasthttp.HeaderAllow, strings.Join(allowed, ","))
	sendError(ctx, fasthttp.StatusMethodNotAllowed,
		"method "+string(ctx.Method())+" not allowed; use "+strings.Join(allowed, " or "))
}

func sendError(ctx *fasthttp.RequestCtx, status int, message string) {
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
	outcome := node.OutcomeOf(err)
	secretErr, isSecretErr := errors.AsType[*keystore.RequestError](err)
	switch {
	case outcome == node.Applied && result == nil:
		ctx.SetStatusCode(status)
	case outcome == node.Applied:
		httpd.SendJSON(ctx, status, result)
	case outcome == node.Unknown:
		sendError(ctx, fasthttp.StatusInternalServerError, err.Error()+"; "+advice.unknown)
	case isSecretErr:
		sendError(ctx, secretStatus[secretErr.Cause], err.Error())
	case errors.As(err, new(*backup.RequestError)):
		sendError(ctx, fasthttp.StatusBadRequest, err.Error())
	case errors.Is(err, node.ErrForbidden):
		sendError(ctx, fasthttp.StatusForbidden, permissionDenied)
	case node.Temporary(err) != nil || errors.Is(err, tables.ErrBusy) || errors.Is(err, tables.ErrRestoring):
		if advice.retryAfter != "" {
			ctx.Response.Header.Set(fasthttp.HeaderRetryAfter, advice.retryAfter)
		}
		sendError(ctx, fasthttp.StatusServiceUnavailable, err.Error()+"; "+advice.temporary)
	case errors.Is(err, node.ErrNoSpace):
		sendError(ctx, advice.otherStatus, err.Error()) // includes its own advice
	default:
		sendError(ctx, advice.otherStatus, err.Error()+"; "+advice.other)
	}
}
