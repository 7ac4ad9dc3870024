package redis

import (
	"bytes"
	"encoding/json"
	"mime"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
)

// Paths of the API. The document spells the first one in three ways.
var (
	StatusPaths = []string{"/v1/bootstrap", "/bootstrap", "/v1/boostrap"}
	// ReadPaths are those that need a cluster.
	ReadPaths = []string{"/v1/cluster", "/v1/nodes", "/v1/cluster/check"}
)

// Serves reports whether a path is one of this API.
func Serves(path []byte) bool {
	under := func(prefix string) bool {
		rest, ok := bytes.CutPrefix(path, []byte(prefix))
		return ok && (len(rest) == 0 || rest[0] == '/')
	}
	return slices.ContainsFunc(StatusPaths, under) || slices.Contains(ReadPaths, string(path))
}

// Serve answers one request. Who sends it may do that: that was decided above.
func (b *Bootstrap) Serve(ctx *fasthttp.RequestCtx) {
	path := string(ctx.Path())
	if slices.Contains(ReadPaths, path) {
		b.read(ctx, path)
		return
	}
	for _, prefix := range StatusPaths {
		rest, ok := strings.CutPrefix(path, prefix)
		action, isValidation := strings.CutPrefix(strings.TrimPrefix(rest, "/"), "validate/")
		_, known := actions[action]
		switch {
		case !ok:
			continue
		case rest == "" || rest == "/":
			if allows(ctx, "GET", "HEAD") {
				send(ctx, fasthttp.StatusOK, struct {
					Status Status    `json:"bootstrap_status"`
					Node   localNode `json:"local_node_info"`
				}{b.Status(), b.localNode()})
			}
		case !known:
			fail(ctx, fasthttp.StatusNotFound, "not_found", "unknown action; use create_cluster, join_cluster or recover_cluster")
		case allows(ctx, "POST"):
			b.act(ctx, action, isValidation)
		}
		return
	}
	fail(ctx, fasthttp.StatusNotFound, "not_found", "unknown API path")
}

// act answers a POST. An idle node obeys everybody who reaches it, but no web page: a form cannot have this type, and a browser
// names the origin of a script.
func (b *Bootstrap) act(ctx *fasthttp.RequestCtx, action string, isValidation bool) {
	if kind, _, err := mime.ParseMediaType(string(ctx.Request.Header.ContentType())); err != nil || kind != "application/json" {
		fail(ctx, fasthttp.StatusBadRequest, "invalid_schema", "the request body must be JSON; set Content-Type: application/json")
		return
	}
	if len(ctx.Request.Header.Peek(fasthttp.HeaderOrigin)) > 0 {
		fail(ctx, fasthttp.StatusForbidden, "forbidden", "cross-origin requests are not allowed")
		return
	}
	if action != joinCluster && b.Agent.JoinsAtStart() && b.Agent.Member() == nil {
		fail(ctx, fasthttp.StatusConflict, "bootstrap_in_progress", "this server is already configured to join a cluster; restart it without --join and --retry-join")
		return
	}
	if isValidation {
		b.validate(ctx, action)
		return
	}
	problem, busy := b.start(action, ctx.PostBody(), b.OverTLS(ctx))
	switch {
	case busy:
		b.conflict(ctx)
	case problem != nil:
		fail(ctx, fasthttp.StatusBadRequest, string(problem.Code), problem.Details["message"])
	} // else 200 without a body: scripts take any JSON for a failure
}

func (b *Bootstrap) conflict(ctx *fasthttp.RequestCtx) {
	state := b.Status().State
	text := "this node's bootstrap state is " + string(state) + "; a bootstrap can start only in the idle or error state"
	if action, _, _ := strings.Cut(b.Agent.Unfinished(), " "); action != "" && state == Failed {
		text = "this node has not finished setting up its cluster; the only allowed action is " + action
	}
	fail(ctx, fasthttp.StatusConflict, "bootstrap_in_progress", text)
}

// validate makes the checks of an action, and changes nothing.
func (b *Bootstrap) validate(ctx *fasthttp.RequestCtx, action string) {
	if s := b.Status().State; s != Idle && s != Failed {
		b.conflict(ctx)
		return
	}
	if !b.validating.TryLock() {
		fail(ctx, fasthttp.StatusServiceUnavailable, "busy", "another validation is in progress; try again")
		return
	}
	defer b.validating.Unlock()
	s := Status{State: Idle, StartTime: timestamp()}
	r, warnings, problem := parseRequest(action, ctx.PostBody())
	if problem == nil {
		r.overTLS = b.OverTLS(ctx)
		problem = problemOf(b.tryChecks(action, r))
	}
	s.Warnings, s.EndTime = warnings, timestamp()
	if problem == nil {
		return
	}
	s.State, s.Code, s.Details = Failed, problem.Code, problem.Details
	send(ctx, fasthttp.StatusNotAcceptable, s)
}

// read answers a path that needs a cluster.
func (b *Bootstrap) read(ctx *fasthttp.RequestCtx, path string) {
	m := b.Agent.Member()
	if m == nil {
		fail(ctx, fasthttp.StatusServiceUnavailable, "no_cluster", "this node is not part of a cluster yet; see docs/redis-enterprise.md")
		return
	}
	if !allows(ctx, "GET", "HEAD") {
		return
	}
	map[string]func(*Bootstrap, *fasthttp.RequestCtx, *kernel.View){
		ReadPaths[0]: (*Bootstrap).cluster, ReadPaths[1]: (*Bootstrap).nodes, ReadPaths[2]: (*Bootstrap).check,
	}[path](b, ctx, m.Replica().Applied())
}

// Deny responds to a request that is not allowed. status is 401, 403, or 503 if the permissions are unknown.
//
// Scripts that bootstrap a node send no credentials. So the response includes the state, they can follow an action until
// it completes, and a POST gets the 409 that tells them that there is nothing left to do.
func (b *Bootstrap) Deny(ctx *fasthttp.RequestCtx, status int) {
	state := b.Status().State
	body := map[string]any{"error_code": "unauthorized", "description": map[int]string{
		fasthttp.StatusUnauthorized:       "invalid or missing credentials; provide an administrator's user name and password",
		fasthttp.StatusForbidden:          "this operation requires a user with the root role",
		fasthttp.StatusServiceUnavailable: "cannot check permissions: this node has not caught up with its cluster; try again later",
	}[status]}
	if !slices.Contains(ReadPaths, string(ctx.Path())) {
		body["bootstrap_status"] = map[string]State{"state": state}
		switch active := state != Idle && state != Failed; {
		case active && ctx.IsPost():
			b.conflict(ctx)
			return
		case active && state != Completed && status == fasthttp.StatusServiceUnavailable:
			send(ctx, fasthttp.StatusOK, map[string]any{"bootstrap_status": body["bootstrap_status"]})
			return
		}
	}
	if status == fasthttp.StatusUnauthorized {
		ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, `Basic realm="holdfast"`)
	}
	send(ctx, status, body)
}

func allows(ctx *fasthttp.RequestCtx, methods ...string) bool {
	if slices.Contains(methods, string(ctx.Method())) {
		return true
	}
	ctx.Response.Header.Set(fasthttp.HeaderAllow, strings.Join(methods, ", "))
	fail(ctx, fasthttp.StatusMethodNotAllowed, "method_not_allowed", "method not allowed; use "+strings.Join(methods, " or "))
	return false
}

func fail(ctx *fasthttp.RequestCtx, status int, code string, description any) {
	send(ctx, status, map[string]any{"error_code": code, "description": description})
}

func send(ctx *fasthttp.RequestCtx, status int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		body, status = []byte(`{"error_code":"`+InternalError+`"}`), fasthttp.StatusInternalServerError
	}
	ctx.Response.Header.SetContentType("application/json")
	ctx.SetStatusCode(status)
	ctx.Response.SetBody(append(body, '\n'))
}
