package httpd

import (
	"encoding/json"
	"io"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/internal/logs"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"
)

// Rate limits for logging denied requests, so that an unauthenticated client cannot fill the disk or crowd out entries
// about other clients. The next entry reports how many were dropped.
const (
	maxAuditedDenials        = 100 // per second
	maxAuditedDenialsPerHost = 10  // per second
	maxAuditedFieldBytes     = 200 // applies to the method, the path and the key
)

// audit writes the audit log: a line of JSON for each management request and for each denied request. It omits
// queries, bodies and names that do not exist, because these could contain a value or a password.
type audit struct {
	log *logs.Logger

	mu           sync.Mutex
	to           io.Writer
	windowSecond int64          // the current rate-limit window, in Unix seconds
	denials      int            // denials logged in this window
	byHost       map[string]int // denials logged in this window, by client address
	dropped      int
}

// dataOwner is the user in the audit log for a caller that proved write access to the data directory.
const dataOwner = "owner of the data directory"

type auditLine struct {
	Time        time.Time `json:"time"`
	From        string    `json:"from"`
	For         string    `json:"for,omitempty"`         // the client that a proxy at From claims to act for
	Certificate string    `json:"certificate,omitempty"` // the name in the connection's certificate, which no header can hide
	User        string    `json:"user"`                  // "" for a guest; see auth.NameIn
	Method      string    `json:"method"`
	Path        string    `json:"path"`
	Allowed     bool      `json:"allowed"`
	Key         string    `json:"key,omitempty"`     // the v3 key, or the start of the range, to which access was denied
	Missing     int       `json:"missing,omitempty"` // denials dropped since the previous entry
}

// record logs a request that has been served, if it was denied or manages the cluster. It does nothing if the receiver
// is nil, or for a gRPC call, which writes its own entries.
func (a *audit) record(ctx *fasthttp.RequestCtx, r *Request) {
	if a == nil || r.isCall {
		return
	}
	status := ctx.Response.StatusCode()
	isManagement := r.Route != nil && r.Route.requiredPermission(r.Header) >= node.Root
	// In etcd's APIs, status 403 does not mean that access was denied.
	forbidden := isManagement && status == fasthttp.StatusForbidden && !r.Route.api.Etcd
	if forbidden || status == fasthttp.StatusUnauthorized {
		r.denied = true
	}
	outcomePending := r.proxied && ctx.Hijacked()
	succeeded := status < fasthttp.StatusMultipleChoices && !outcomePending
	// If this node did not authorize the request, a failure does not show whether the caller was permitted.
	authorized := r.access != nil || succeeded
	if r.denied || (isManagement && authorized) {
		a.add(newAuditLine(ctx, r))
	}
}

// newAuditLine builds the entry for a request. It resolves names against the users as of before the request, because
// the request may have deleted its own user.
func newAuditLine(ctx *fasthttp.RequestCtx, r *Request) auditLine {
	line := auditLine{
		Time:        time.Now(),
		From:        ctx.RemoteAddr().String(),
		For:         shorten(r.client.Origin),
		Certificate: shorten(r.certified),
		Method:      string(ctx.Method()),
		Path:        string(r.Path),
		Allowed:     !r.denied,
	}
	// A request that was rejected before routing has no route yet.
	route := findRoute(r.server.clientRoutes, r.Path)
	failed := r.denied || ctx.Response.StatusCode() >= fasthttp.StatusBadRequest
	if failed && route != nil && route.Redact != nil {
		r.Route = route
		line.Path = route.Redact(r)
	}

	caller := r.KeyCaller()
	upstream := r.server.node.Upstream()
	line.User = auditedUser(r.server.node, r.Access(), caller)
	allowedWithoutName := line.User == "" && line.Allowed
	if allowedWithoutName && upstream != nil && upstream.ClusterRequiresAuth() {
		// A client agent stores no users, so it takes the name from the credentials that a member has accepted.
		line.User = auth.NameIn(nil, caller.Authorization)
	}
	return line
}

// auditedUser returns the name of a caller. Credentials count only while authentication is enabled, because they are
// not checked otherwise.
func auditedUser(n *node.Node, a *access.Access, c node.Caller) string {
	switch {
	case n.IsOwner(c):
		return dataOwner
	case a.Enabled || len(c.Authorization) == 0:
		return n.NameOf(a, c)
	}
	return ""
}

// add writes a line to the audit log and logs a warning if that fails. a may be nil.
func (a *audit) add(line auditLine) {
	if a == nil {
		return
	}
	if err := a.write(&line); err != nil {
		a.log.WarnRecurring("audit log", err)
	}
}

// advanceWindow resets the rate limits if now is in a different second than the previous entry.
func (a *audit) advanceWindow(now time.Time) {
	if second := now.Unix(); second != a.windowSecond {
		a.windowSecond = second
		a.denials = 0
		a.byHost = map[string]int{}
	}
}

// reserveDenial counts a denied request from the given address against the rate limits. It returns false if a limit has
// been reached.
func (a *audit) reserveDenial(from string) bool {
	host, _, _ := net.SplitHostPort(from) // "" for an address without a port
	if a.denials >= maxAuditedDenials || a.byHost[host] >= maxAuditedDenialsPerHost {
		return false
	}
	a.denials++
	a.byHost[host]++
	return true
}

// write appends a line to the audit log. It drops denials that exceed the rate limits, and reports their number in the
// next line that it writes.
func (a *audit) write(line *auditLine) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advanceWindow(line.Time)
	if !line.Allowed && !a.reserveDenial(line.From) {
		a.dropped++
		return nil
	}

	line.Method = shorten(line.Method)
	line.Path = shorten(line.Path)
	line.Missing = a.dropped
	text, err := json.Marshal(line)
	if err != nil {
		return err
	}
	if _, err := a.to.Write(append(text, '\n')); err != nil {
		return err
	}
	a.dropped = 0
	return nil
}

// shorten percent-encodes untrusted text, so that JSON escapes cannot enlarge it, and truncates it.
func shorten(text string) string {
	kept := min(len(text), maxAuditedFieldBytes+1) // the extra byte shows that the text is too long
	u := url.URL{Path: text[:kept]}
	text = strings.ReplaceAll(u.EscapedPath(), "%3F", "?")
	text = strings.ReplaceAll(text, "&", "%26")
	if len(text) > maxAuditedFieldBytes {
		return text[:maxAuditedFieldBytes] + "..."
	}
	return text
}
