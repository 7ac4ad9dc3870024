package agent

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"golang.org/x/net/http/httpguts"

	"holdfast/httpd"
	"holdfast/node"
)

// Read-only endpoints with which the agent checks a member, or a client's permission.
const (
	versionPath = "/version"
	healthPath  = "/health"
	anyUserPath = "/api/v1/status"
	rootPath    = "/v1/agent/self"
)

// agent implements [httpd.Agent]. Except for Inflight and Close, its methods are called only while the node is a client
// agent.
type agent struct {
	node   *node.Node
	server *httpd.Server
	client *client
	// slots has an element for each request in flight. There is one slot per client connection, because a lower limit
	// would let one client's slow requests block all others.
	slots chan struct{}

	ctx   context.Context // canceled by Close
	close context.CancelFunc
}

// API returns the agent for a node and its server. It has no routes, and does nothing unless the node is a client agent.
func API(n *node.Node, s *httpd.Server) *httpd.API {
	limits := s.Limits()
	ctx, cancel := context.WithCancel(context.Background())
	return &httpd.API{Agent: &agent{
		node:   n,
		server: s,
		client: newClient(s, limits.WriteTimeout),
		slots:  make(chan struct{}, limits.MaxConns),
		ctx:    ctx,
		close:  cancel,
	}}
}

// Inflight implements httpd.Agent.
func (a *agent) Inflight() int { return len(a.slots) }

// Close implements httpd.Agent.
func (a *agent) Close() {
	a.close()
	a.client.transport.CloseIdleConnections()
}

// CheckUpstream implements httpd.Agent.
func (a *agent) CheckUpstream() error {
	status, _, err := a.query(node.Caller{}, healthPath)
	if err == nil && status != http.StatusOK {
		return fmt.Errorf("member health check failed with status %d", status)
	}
	return err
}

// Authorize implements httpd.Agent. An agent stores no users, so it sends the credentials to a member in a read that
// requires the same permission. If no member is reachable and the agent has never seen authentication enabled, it
// accepts requests from its own host, so that an operator can join it to a cluster.
func (a *agent) Authorize(c node.Caller, need node.Permission) error {
	var path string
	switch need {
	case node.AnyUser:
		path = anyUserPath
	case node.Root, node.Joining:
		path = rootPath
	default:
		return node.ErrForbidden
	}
	if !httpguts.ValidHeaderFieldValue(string(c.Authorization)) {
		// The query could not be sent, which must not be mistaken for an unreachable cluster.
		return node.ErrUnauthenticated
	}
	upstream := a.node.Upstream()
	status, _, err := a.query(c, path)
	switch {
	case status == http.StatusOK:
		return nil
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return node.ErrUnauthenticated
	case err == nil:
		return node.ErrNotCaughtUp
	case !upstream.ClusterRequiresAuth() && (need == node.AnyUser || c.SameHost):
		return nil
	case len(upstream.ServerURLs()) == 0:
		return fmt.Errorf("%w: %s", node.ErrAccessUnknown, a.node.UnavailableReason())
	default:
		return fmt.Errorf("%w: %s", node.ErrAccessUnknown, err.Error())
	}
}

// query sends a GET with a caller's credentials to any member. It returns the response's status and that member.
func (a *agent) query(c node.Caller, path string) (status int, member string, err error) {
	out := a.newRequest(c, http.MethodGet, path)
	if len(c.Authorization) > 0 {
		out.header.Set("Authorization", string(c.Authorization))
	}
	resp, member, err := a.client.do(a.ctx, a.node.Upstream(), out)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // only so that the connection can be reused
	return resp.StatusCode, member, nil
}

// newRequest returns a request on behalf of a caller. Only members of the agent's cluster accept it.
func (a *agent) newRequest(c node.Caller, method, uri string) *request {
	header := http.Header{
		httpd.HeaderProxied: {"agent"},
		httpd.HeaderCluster: {httpd.FormatIdentity(a.node.Upstream().FoundCluster())},
		"User-Agent":        nil, // suppresses the transport's default
	}
	if c.Client.Host != "" {
		header.Set(httpd.HeaderClient, c.Client.Host)
	}
	return &request{method: method, uri: uri, header: header, overTLS: c.OverTLS}
}
