package httpd

import (
	"encoding/json"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/antfly"
	"holdfast/httpd/credentials"
	"holdfast/kernel"
)

// Limits on what denied requests add to the audit log, so that an unauthenticated client can neither fill the disk nor
// crowd out the lines about other clients. The next line reports how many were dropped.
const (
	maxAuditedDenials        = 100 // per second
	maxAuditedDenialsPerHost = 10  // per second
	maxAuditedFieldBytes     = 200 // of the method and the path
)

// audit writes the audit log: a line of JSON for each management request and for each denied request. It omits
// queries, bodies and names that do not exist, because these could contain a value or a password.
type audit struct {
	mu      sync.Mutex
	to      io.Writer
	second  int64          // the Unix time to which denials and byHost belong
	denials int            // lines written
	byHost  map[string]int // the same by client address
	missing int
}

// dataOwner is the user in the audit log for a caller that proved write access to the data directory.
const dataOwner = "owner of the data directory"

type auditLine struct {
	Time    time.Time `json:"time"`
	From    string    `json:"from"`
	For     string    `json:"for,omitempty"` // the client that a proxy at From claims to act for
	User    string    `json:"user"`          // "" for a guest; see credentials.NameIn
	Method  string    `json:"method"`
	Path    string    `json:"path"`
	Allowed bool      `json:"allowed"`
	Missing int       `json:"missing,omitempty"` // denials before this line that were not written
}

// auditRequest logs a request that was served, if it was denied or manages the cluster.
func (s *Server) auditRequest(ctx *fasthttp.RequestCtx, x *requestState) {
	if s.audit == nil {
		return
	}
	status := ctx.Response.StatusCode()
	manages := x.route != nil && x.route.need(&ctx.Request.Header) == rootOnly
	x.denied = x.denied || status == fasthttp.StatusUnauthorized || manages && status == fasthttp.StatusForbidden && !isUnder(x.path, authPrefix)
	// The failure of a request that was not authorized here says nothing about its permission.
	authorized := x.access != nil || status < fasthttp.StatusMultipleChoices && !(x.forwarded && ctx.Hijacked())
	if x.denied || manages && authorized {
		line := s.auditLine(ctx, x)
		s.writeAudit(&line)
	}
}

// auditLine describes a request. Names are looked up in the users from before the request, which may have deleted its
// own user.
func (s *Server) auditLine(ctx *fasthttp.RequestCtx, x *requestState) auditLine {
	a, path := x.users(), string(x.path)
	if x.denied || ctx.Response.StatusCode() >= fasthttp.StatusBadRequest {
		var secrets []kernel.Secret
		if x.replica != nil {
			secrets = x.replica.Applied().Secrets
		}
		path = withoutUnknownName(a, secrets, path)
	}
	line := auditLine{Time: time.Now(), From: ctx.RemoteAddr().String(), For: shorten(x.client.Origin), Method: string(ctx.Method()), Path: path, Allowed: !x.denied}
	switch authorization := authorizationOf(&ctx.Request.Header, x); {
	case credentials.IsOwner(s.ownerFile, authorization):
		line.User = dataOwner
	case len(authorization) == 0:
		line.User = credentials.Certified(a, x.certified).Name()
	case line.Allowed && s.clientAgent() != nil && s.clientAgent().ClusterRequiresAuth():
		line.User = credentials.NameIn(nil, authorization)
	case a.Enabled: // otherwise the credentials were not checked
		line.User = credentials.NameIn(a, authorization)
	}
	return line
}

func (s *Server) writeAudit(line *auditLine) {
	if s.audit == nil {
		return
	}
	if err := s.audit.write(line); err != nil {
		s.log.Fault("audit log", err)
	}
}

// withoutUnknownName returns a path, with a "?" in place of the name of a user, role, token or secret that does not exist: it
// could be a password or a whole token that somebody has typed there.
func withoutUnknownName(a *kernel.Access, secrets []kernel.Secret, path string) string {
	secret := func(name string) bool {
		return name == "rotate" || slices.ContainsFunc(secrets, func(s kernel.Secret) bool { return s.Name == name })
	}
	for prefix, exists := range map[string]func(name string) bool{
		authPrefix + "/users/":           func(name string) bool { return a.User(name) != nil },
		authPrefix + "/roles/":           func(name string) bool { return roleNamed(a, name) != nil },
		authPrefix + "/tokens/":          func(name string) bool { return a.Token(name) != nil },
		antfly.Prefixes[0] + "/secrets/": secret,
		antfly.Prefixes[1] + "/secrets/": secret,
	} {
		if name, below := strings.CutPrefix(path, prefix); below && !exists(name) {
			return prefix + "?"
		}
	}
	return path
}

func (a *audit) write(line *auditLine) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := line.Time.Unix(); now != a.second {
		a.second, a.denials, a.byHost = now, 0, map[string]int{}
	}
	if !line.Allowed {
		host, _, _ := net.SplitHostPort(line.From) // "" for an address without a port
		if a.denials >= maxAuditedDenials || a.byHost[host] >= maxAuditedDenialsPerHost {
			a.missing++
			return nil
		}
		a.denials++
		a.byHost[host]++
	}
	line.Method, line.Path, line.Missing = shorten(line.Method), shorten(line.Path), a.missing
	text, err := json.Marshal(line)
	if err == nil {
		_, err = a.to.Write(append(text, '\n'))
	}
	if err == nil {
		a.missing = 0
	}
	return err
}

// shorten percent-encodes untrusted text, so that JSON escapes cannot enlarge it, and truncates it.
func shorten(text string) string {
	text = strings.ReplaceAll((&url.URL{Path: text[:min(len(text), maxAuditedFieldBytes+1)]}).EscapedPath(), "%3F", "?")
	if text = strings.ReplaceAll(text, "&", "%26"); len(text) > maxAuditedFieldBytes {
		return text[:maxAuditedFieldBytes] + "..."
	}
	return text
}
