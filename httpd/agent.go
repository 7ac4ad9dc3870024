package httpd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/node"
	"holdfast/transport"
)

// Agent serves the requests that a node cannot handle by itself while it is a client agent. Package httpd/agent
// implements it.
type Agent interface {
	// Proxy sends a request to a member and relays the response.
	Proxy(ctx *fasthttp.RequestCtx, r *Request)
	// Authorize is like [node.Node.Authorize] for a route that the agent serves locally.
	Authorize(c node.Caller, need node.Permission) error
	// CheckUpstream returns nil if the agent reaches a member that can serve a linearizable read.
	CheckUpstream() error
	// Inflight returns the number of requests that are being proxied, not counting watches.
	Inflight() int
	// Close aborts all requests and closes the connections to members.
	Close()
}

// Headers of the requests that a client agent proxies.
const (
	// HeaderProxied marks a proxied request. In a response, it means that the member rejected the request without
	// executing it, so the agent may try another member.
	HeaderProxied = "X-Holdfast-Forwarded"
	// HeaderCluster identifies the agent's cluster; see [FormatIdentity]. Members of other clusters reject the request.
	HeaderCluster = "X-Holdfast-Cluster"
	// HeaderClient is the address of the agent's client. Anyone can set it, so it is used only to share limits fairly.
	HeaderClient = "X-Holdfast-Client"
)

var (
	headerProxied = []byte(HeaderProxied)
	headerClient  = []byte(HeaderClient)
)

// ProxyTimeout limits how long a client agent looks for a member that accepts a request. It is slightly longer than the
// time after which a leaderless member responds with an error.
const ProxyTimeout = 7 * time.Second

// ErrClearText means that a request arrived over TLS, but no member serves TLS.
var ErrClearText = errors.New("no member is available: the request was not processed: " +
	"a request received over TLS cannot be forwarded unencrypted; " +
	"add an https:// URL to the members' --advertise-client-urls")

// ProxyTargets returns the client URLs to which a request may be proxied. A request that arrived over TLS is never sent
// in clear text; if that excludes every URL, the error is ErrClearText.
func ProxyTargets(urls []string, overTLS bool) ([]string, error) {
	if !overTLS || len(urls) == 0 {
		return urls, nil
	}
	urls = slices.DeleteFunc(slices.Clone(urls), func(url string) bool { return !strings.HasPrefix(url, "https://") })
	if len(urls) == 0 {
		return nil, ErrClearText
	}
	return urls, nil
}

// FormatIdentity formats the cluster and lineage IDs for HeaderCluster.
func FormatIdentity(id transport.ClusterIdentity) string {
	return fmt.Sprintf("%x/%x", id.Cluster, id.Lineage)
}

// DialMember connects to a member's client URL through Config.Network or Config.TLSNetwork.
func (s *connections) DialMember(ctx context.Context, member string) (net.Conn, error) {
	u, err := url.Parse(member)
	switch {
	case err != nil:
		return nil, fmt.Errorf("client URL: %w", err)
	case u.Scheme == "unix" || u.Scheme == "unixs": // on this host, the path could belong to another program
		return nil, fmt.Errorf(
			"cannot connect to %s: requests are not proxied to sockets; advertise an http or https URL as well", member)
	case u.Scheme != "https":
		return s.network.Dial(ctx, u.Host)
	case s.tlsNetwork == nil:
		return nil, fmt.Errorf(
			"cannot connect to %s: this node has no TLS certificates; start it with --trusted-ca-file", member)
	}
	return s.tlsNetwork.Dial(ctx, u.Host)
}

// Proxy sends a request from a client agent to a member and relays the response.
func (r *Request) Proxy(ctx *fasthttp.RequestCtx) {
	r.proxied = true
	r.server.agent.Proxy(ctx, r)
}

// CheckUpstream returns nil if this client agent reaches a member that can serve a linearizable read.
func (r *Request) CheckUpstream() error { return r.server.agent.CheckUpstream() }

// fromAgent reports whether a client agent has proxied the request to this node.
func (r *Request) fromAgent() bool { return len(r.Header.PeekCanonical(headerProxied)) > 0 }

// checkAgent returns an error if this node must not serve a request from a client agent, because it is not a member of
// the agent's cluster.
func (r *Request) checkAgent() error {
	if r.Member == nil {
		return errors.New(r.server.node.UnavailableReason())
	}
	cluster := r.Header.Peek(HeaderCluster)
	if len(cluster) > 0 && string(cluster) != FormatIdentity(r.Member.Identity()) {
		return errors.New("this server belongs to a different cluster than the client agent")
	}
	return nil
}

// rejectProxied responds to a client agent's request without executing it, so that the agent tries another member.
func rejectProxied(ctx *fasthttp.RequestCtx, reason error) {
	ctx.Response.Header.Set(HeaderProxied, "refused")
	ctx.SetStatusCode(fasthttp.StatusServiceUnavailable)
	ctx.Response.SetBodyString(reason.Error() + "\n")
}

// noAgent is the Agent of a server on which none was mounted.
type noAgent struct{}

var errNoAgent = errors.New("this server cannot proxy requests")

func (noAgent) Proxy(ctx *fasthttp.RequestCtx, r *Request)   { r.Unavailable(ctx, errNoAgent.Error()) }
func (noAgent) Authorize(node.Caller, node.Permission) error { return node.ErrAccessUnknown }
func (noAgent) CheckUpstream() error                         { return errNoAgent }
func (noAgent) Inflight() int                                { return 0 }
func (noAgent) Close()                                       {}
