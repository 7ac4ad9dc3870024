package httpd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"

	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// Agent takes over the requests of the client port while the node is a client agent. Package httpd/agent implements it.
type Agent interface {
	// Serve serves a request that has passed the server's limits and browser policy, but has not been authorized.
	// r.Route is the route that a member has for the path, or nil.
	Serve(ctx *fasthttp.RequestCtx, r *Request)
	// Inflight returns the number of requests that are being proxied, not counting watches.
	Inflight() int
	// Close aborts all requests and closes the connections to members.
	Close()
}

// SetAgent must be called before Serve if the node is a client agent. The server closes the agent when it shuts down.
func (s *Server) SetAgent(a Agent) { s.agent = a }

// Headers of the requests that a client agent proxies.
const (
	// HeaderProxied marks a proxied request. In a response, it means that the member rejected the request without
	// executing it, so the agent may try another member.
	HeaderProxied = "X-Holdfast-Forwarded"
	// HeaderCluster identifies the agent's cluster; see [FormatIdentity]. Members of other clusters reject the request.
	HeaderCluster = "X-Holdfast-Cluster"
	// HeaderClient is the address of the agent's client. Anyone can set it, so it is used only to share limits fairly,
	// and is recorded as a claim.
	HeaderClient = "X-Holdfast-Client"
	// HeaderClientName is the percent-encoded name in the certificate of the agent's client. It is only recorded as a claim.
	HeaderClientName = "X-Holdfast-Client-Name"
)

var (
	headerProxied = []byte(HeaderProxied)
	headerClient  = []byte(HeaderClient)
)

// FormatIdentity formats the cluster and lineage IDs for HeaderCluster.
func FormatIdentity(id transport.ClusterIdentity) string {
	return fmt.Sprintf("%x/%x", id.Cluster, id.Lineage)
}

// DialMember connects to a member's client URL through Config.Network or Config.TLSNetwork.
func (s *connections) DialMember(ctx context.Context, clientURL string) (net.Conn, error) {
	u, err := url.Parse(clientURL)
	switch {
	case err != nil:
		return nil, fmt.Errorf("client URL: %w", err)
	case u.Scheme == "unix" || u.Scheme == "unixs":
		// The path names a socket on the member's host. On this host, it could belong to another program.
		return nil, fmt.Errorf(
			"cannot connect to %s: requests are not proxied to sockets; advertise an http or https URL as well",
			clientURL)
	case u.Scheme != "https":
		return s.network.Dial(ctx, u.Host)
	case s.tlsNetwork == nil:
		return nil, fmt.Errorf(
			"cannot connect to %s: this node has no TLS certificates; start it with --trusted-ca-file", clientURL)
	}
	return s.tlsNetwork.Dial(ctx, u.Host)
}

// Affinity records the member to which a client agent sends the requests of a client connection. The agent synchronizes
// access to it.
type Affinity struct {
	// Member is the member's client URL, or "" before the first request.
	Member string
	// Requests counts the requests since that member was chosen.
	Requests uint64
}

// Affinity returns the affinity of the request's connection, or nil if the request did not arrive through a listener.
func (r *Request) Affinity() *Affinity {
	if c, ok := r.conn.(*fasthttpConn); ok {
		return &c.affinity
	}
	return nil
}

// Affinity returns the affinity of the connection.
func (c *CallConn) Affinity() *Affinity { return &c.affinity }

// MarkProxied tells the audit log that a member decides the outcome of the request.
func (r *Request) MarkProxied() { r.proxied = true }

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
