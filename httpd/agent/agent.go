package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/transport/latency"

	"golang.org/x/net/http/httpguts"
)

// Read-only endpoints with which the agent checks a member, or a client's permission.
const (
	versionPath = "/version"
	healthPath  = "/health"
	anyUserPath = "/api/v1/status"
	rootPath    = "/v1/agent/self"
)

// proxyTimeout limits how long the agent looks for a member that accepts a request. It is slightly longer than the time
// after which a leaderless member responds with an error.
const proxyTimeout = 8 * time.Second

// errClearText means that a request arrived over TLS, but no member serves TLS.
var errClearText = errors.New("no member is available: the request was not processed: " +
	"a request received over TLS cannot be forwarded unencrypted; " +
	"add an https:// URL to the members' --advertise-client-urls")

// Agent serves the requests and calls of a client agent. Serve, Authorize and ProxyCall may be called only while the
// node is in the state [node.ClientAgent]. All methods are safe for concurrent use.
type Agent struct {
	node     *node.Node
	server   *httpd.Server
	client   *client
	balancer *balancer
	// slots has an element for each request in flight. There is one slot per client connection, because a lower limit
	// would let one client's slow requests block all others.
	slots     chan struct{}
	grpcConns grpcConns

	ctx          context.Context // canceled by Close
	close        context.CancelFunc
	startProbing sync.Once
	probing      sync.WaitGroup
}

// New returns the agent for a node, which need not have started yet, and its server. It does nothing unless the node is
// a client agent.
func New(n *node.Node, s *httpd.Server) *Agent {
	limits := s.Limits()
	ctx, cancel := context.WithCancel(context.Background())
	// The first turn is random, so that the agents of a cluster do not all begin with the same member.
	b := &balancer{log: s.Log(), members: map[string]*upstream{}, turn: rand.Uint()}
	return &Agent{
		balancer: b,
		node:     n,
		server:   s,
		client:   newClient(s, b, n.RequestTimeout(), limits.WriteTimeout),
		slots:    make(chan struct{}, limits.MaxConns),
		ctx:      ctx,
		close:    cancel,
	}
}

// Inflight implements httpd.Agent.
func (a *Agent) Inflight() int { return len(a.slots) }

// Close implements httpd.Agent.
func (a *Agent) Close() {
	a.close()
	a.startProbing.Do(func() {}) // prevents a later start
	a.probing.Wait()
	a.client.transport.CloseIdleConnections()
}

// members returns the members to which requests are proxied. The first call starts probing them.
func (a *Agent) members() node.Upstream {
	members := a.node.Upstream()
	a.startProbing.Do(func() {
		a.probing.Go(func() { a.balancer.run(a.ctx, members, a.probe) })
	})
	return members
}

// probe is the agent's probeFunc.
func (a *Agent) probe(member *upstream) error {
	members := a.node.Upstream()
	ctx, cancel := context.WithTimeout(a.ctx, latency.Extend(a.client.responseTimeout, members.Latency()))
	defer cancel()
	out := a.newRequest(node.Caller{}, http.MethodGet, healthPath)
	out.kind = slowRequest // unlike other reads, it must stay with a sick member
	resp, err := a.client.send(ctx, members, member, out)
	if errors.Is(err, context.DeadlineExceeded) && errors.Is(err, errNoResponse) {
		a.client.transport.CloseIdleConnections() // a firewall may have forgotten them too
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // only so that the connection can be reused
	if resp.StatusCode != http.StatusOK {
		return errCannotRead
	}
	return nil
}

// CheckLocalRead returns nil if the node is a client agent that can reach a member.
func (a *Agent) CheckLocalRead() error {
	upstream := a.node.Upstream()
	if upstream == nil || len(upstream.ServerURLs()) == 0 {
		return errNoMember
	}
	return nil
}

// CheckQuorumRead returns nil if the node is a client agent, and reaches a member that can serve a linearizable read.
func (a *Agent) CheckQuorumRead() error {
	if a.node.Upstream() == nil {
		return errNoMember
	}
	status, _, err := a.query(node.Caller{}, healthPath)
	if err == nil && status != http.StatusOK {
		return fmt.Errorf("member health check failed with status %d", status)
	}
	return err
}

// Authorize implements httpd.Authorizer. It never returns users and roles, because an agent does not store them.
func (a *Agent) Authorize(c node.Caller, need node.Permission) (*access.Access, error) {
	return nil, a.checkPermission(c, need)
}

// checkPermission finds out whether a caller has a permission, by querying a member with the caller's credentials.
//
// If no member is reachable and the agent has never seen authentication enabled, it grants node.AnyUser to every
// caller, and the other permissions to callers on its own host, so that an operator can join it to a cluster.
func (a *Agent) checkPermission(c node.Caller, need node.Permission) error {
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
	case err == nil: // a member responded, but cannot check permissions yet
		return node.ErrNotCaughtUp
	}

	// No member is reachable.
	switch {
	case !upstream.ClusterRequiresAuth() && (need == node.AnyUser || c.SameHost):
		return nil
	case len(upstream.ServerURLs()) == 0:
		return fmt.Errorf("%w: %s", node.ErrAccessUnknown, a.node.UnavailableReason())
	default:
		return fmt.Errorf("%w: %s", node.ErrAccessUnknown, err.Error())
	}
}

// query sends a GET with a caller's credentials to any member. It returns the response's status and that member.
func (a *Agent) query(c node.Caller, path string) (status int, member *upstream, err error) {
	out := a.newRequest(c, http.MethodGet, path)
	out.localRead = true // another member may not have applied the latest change of users yet
	if len(c.Authorization) > 0 {
		out.header.Set("Authorization", string(c.Authorization))
	}
	resp, member, err := a.client.do(a.ctx, a.members(), out)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // only so that the connection can be reused
	return resp.StatusCode, member, nil
}

// newRequest returns a request on behalf of a caller. Only members of the agent's cluster accept it.
func (a *Agent) newRequest(c node.Caller, method, uri string) *request {
	header := http.Header{
		httpd.HeaderProxied: {"agent"},
		httpd.HeaderCluster: {httpd.FormatIdentity(a.node.Upstream().FoundCluster())},
		"User-Agent":        nil, // suppresses the transport's default
	}
	if c.Client.Host != "" {
		header.Set(httpd.HeaderClient, c.Client.Host)
	}
	if c.Certified != "" {
		header.Set(httpd.HeaderClientName, url.PathEscape(c.Certified))
	}
	return &request{method: method, uri: uri, header: header, placement: placement{overTLS: c.OverTLS}}
}

// proxyTargets returns the client URLs to which a request may be proxied. A request that arrived over TLS is never sent
// in clear text; if that excludes every URL, the error is errClearText.
func proxyTargets(urls []string, overTLS bool) ([]string, error) {
	if !overTLS || len(urls) == 0 {
		return urls, nil
	}
	urls = slices.DeleteFunc(slices.Clone(urls), func(url string) bool { return !strings.HasPrefix(url, "https://") })
	if len(urls) == 0 {
		return nil, errClearText
	}
	return urls, nil
}
