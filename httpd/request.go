package httpd

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"holdfast/internal/fair"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// Request holds the routing and authorization state of one request.
type Request struct {
	Header *fasthttp.RequestHeader
	Route  *Route
	// Path is clean and unescaped. Query is still escaped, and has no question mark.
	Path, Query []byte
	// Member is nil if the node was not a member when the request arrived, which is possible only in the states listed
	// in Route.Local, and on a client agent.
	Member *node.Member

	server    *Server
	conn      net.Conn
	client    fair.Client
	ticket    ticket
	user      string         // the fair.Client.User that admission has charged
	operation string         // see Describe
	key       string         // see Describe
	certified string         // the name in the connection's certificate, or ""; see KeyCaller
	rejection error          // why a proxied request is not served
	access    *access.Access // the permissions that a management request was checked against; nil if unknown
	queued    bool           // see AwaitTurn
	denied    bool
	isCall    bool // see CallConn
	proxied   bool // a member authorizes and serves the request
}

var requests = sync.Pool{New: func() any { return new(Request) }}

func (s *Server) newRequest(ctx *fasthttp.RequestCtx) *Request {
	r := requests.Get().(*Request)
	r.Header = &ctx.Request.Header
	r.Member = s.node.Member()
	r.server = s
	r.conn = ctx.Conn()
	r.client = clientOf(ctx)
	return r
}

func (r *Request) release() {
	r.ticket.release()
	*r = Request{Path: r.Path[:0]}
	requests.Put(r)
}

var (
	headerAuthorization = []byte("Authorization")
	headerConsulToken   = []byte("X-Consul-Token")
	headerForwarded     = []byte("Forwarded")
	headerForwardedFor  = []byte("X-Forwarded-For")
	tokenParameter      = []byte("token=")
)

// authorization returns the request's credentials. All APIs also accept a token in Consul's header and query parameter.
func (r *Request) authorization() []byte {
	if authorization := r.Header.PeekCanonical(headerAuthorization); len(authorization) > 0 {
		return authorization
	}
	token := r.Header.PeekCanonical(headerConsulToken)
	if len(token) == 0 && bytes.Contains(r.Query, tokenParameter) {
		var query fasthttp.Args
		query.ParseBytes(r.Query)
		token = query.Peek("token")
	}
	if len(token) == 0 {
		return nil
	}
	return append([]byte("Bearer "), token...)
}

// KeyCaller returns the caller for a key operation. Unlike Caller, it omits the connection details, which makes it
// cheaper.
func (r *Request) KeyCaller() node.Caller {
	c := node.Caller{Authorization: r.authorization(), Certified: r.certified, Client: r.client}
	if r.fromAgent() {
		return c.Proxied(string(r.Header.Peek(HeaderClientName)))
	}
	return c
}

// Caller returns the caller for a management operation.
func (r *Request) Caller() node.Caller {
	c := r.KeyCaller()
	c.OverTLS = r.overTLS()
	c.SameHost = isSameHost(r.conn) && !r.isForwarded()
	return c
}

// isForwarded reports whether a reverse proxy has marked the request, whose client may then be on any host.
func (r *Request) isForwarded() bool {
	return len(r.Header.PeekCanonical(headerForwardedFor)) > 0 || len(r.Header.PeekCanonical(headerForwarded)) > 0
}

func (r *Request) overTLS() bool { return transport.IsTLS(acceptedConn(r.conn)) }

// isHTTPOnly reports whether [Server.ServeHTTPOnly] accepted the connection.
func isHTTPOnly(c net.Conn) bool {
	conn, ok := c.(*fasthttpConn)
	return ok && conn.httpOnly
}

// acceptedConn returns the listener's connection without this package's wrappers.
func acceptedConn(c net.Conn) net.Conn {
	if conn, ok := c.(*fasthttpConn); ok {
		return conn.Conn
	}
	return c
}

// isSameHost reports whether the client runs on this host: it uses a Unix socket, a loopback address, or the same
// address that it has connected to.
func isSameHost(c net.Conn) bool {
	if _, isSocket := c.LocalAddr().(*net.UnixAddr); isSocket {
		return true
	}
	remote, isTCP := c.RemoteAddr().(*net.TCPAddr)
	local, _ := c.LocalAddr().(*net.TCPAddr)
	if !isTCP {
		return false
	}
	if remote.IP.IsLoopback() {
		return true
	}
	return local != nil && !remote.IP.IsUnspecified() && remote.IP.Equal(local.IP)
}

// Access returns the users and roles that the request was authorized against. If it has not been authorized, Access
// returns the member's current users and roles.
func (r *Request) Access() *access.Access {
	switch {
	case r.access != nil:
		return r.access
	case r.Member != nil:
		return r.Member.Access()
	}
	return new(access.Access)
}

// AwaitReady waits for a member that is catching up, for at most [node.Node.RequestTimeout] or until the server shuts
// down. If the member is still not ready, its operations return node.ErrNotReady. The wait also ends when the client
// disconnects, so that a write is not applied long after the client has repeated it on another member.
//
// A request from a client agent is rejected instead, so that the agent tries another member. AwaitReady then returns
// false, and the handler must return.
func (r *Request) AwaitReady(ctx *fasthttp.RequestCtx) bool {
	if r.Member.Ready() {
		return true
	}
	if r.fromAgent() {
		rejectProxied(ctx, node.ErrNotReady)
		return false
	}
	waitCtx, cancel := context.WithCancel(r.server.serving)
	defer cancel()
	if !r.IsUpload() { // the body of an upload is still unread
		clientCtx, stop := r.WhileConnected(ctx)
		defer stop()
		context.AfterFunc(clientCtx, cancel)
	}
	r.Member.AwaitReady(waitCtx)
	return true
}

// Context returns the context for handling the request. It is canceled early only for requests selected by Route.Slow.
// The handler must call stop before it returns, or when it closes the body that it has passed to Stream.
func (r *Request) Context(ctx *fasthttp.RequestCtx) (work context.Context, stop func()) {
	if !r.IsSlow(ctx) {
		return context.Background(), func() {}
	}
	return r.WhileConnected(ctx)
}

// IsWatch reports whether the request starts a watch; see Route.IsWatch.
func (r *Request) IsWatch() bool {
	return r.Route != nil && r.Route.IsWatch != nil && r.Route.IsWatch(r)
}

// IsUpload reports whether the request's body must be read with [Request.Receive].
func (r *Request) IsUpload() bool { return r.server.isUpload(r.Header) }

// IsSlow reports whether the request may run indefinitely; see Route.Slow.
func (r *Request) IsSlow(ctx *fasthttp.RequestCtx) bool {
	return r.Route != nil && r.Route.Slow != nil && r.Route.Slow(ctx)
}

// Upgrade passes the connection to serve once the handler has returned, and closes it afterward. serve must write the
// response to the request. Each write times out after Limits.WriteTimeout, and reads fail when the server shuts down.
func (r *Request) Upgrade(ctx *fasthttp.RequestCtx, serve func(net.Conn)) {
	r.server.hijack(ctx, func(c *hijackedConn) (again bool) {
		serve(upgradedConn{hijackedConn: c})
		return false
	}, func() {})
}

// BodyTimeout returns how long the client may take to send a message on an upgraded connection or in an [Exchange].
func (r *Request) BodyTimeout() time.Duration { return r.server.limits.BodyTimeout }

// Fail sends an error in the route's format.
func (r *Request) Fail(ctx *fasthttp.RequestCtx, status int, message string) {
	if r.Route != nil && r.Route.Error != nil {
		r.Route.Error(ctx, status, message)
	} else {
		SendText(ctx, status, message)
	}
}

// Unavailable responds with status 503 in the route's format.
func (r *Request) Unavailable(ctx *fasthttp.RequestCtx, message string) {
	r.Fail(ctx, fasthttp.StatusServiceUnavailable, message)
}

// NewQueue returns a queue that runs expensive requests one at a time, in round-robin order among clients.
func NewQueue() *fair.Queue {
	return &fair.Queue{Running: 1, Waiting: maxQueued, WaitingPerClient: maxQueuedPerClient}
}

// SplitQueue is like the result of [NewQueue], but has a separate queue for the root role. A running request cannot be
// preempted, so a user's slow requests would otherwise keep an administrator from investigating them.
type SplitQueue struct{ root, others *fair.Queue }

// NewSplitQueue returns an empty SplitQueue.
func NewSplitQueue() SplitQueue { return SplitQueue{root: NewQueue(), others: NewQueue()} }

// For returns the queue for a request that a member has authorized. Without authentication, all requests share one.
func (q SplitQueue) For(r *Request) *fair.Queue {
	if a := r.Member.Access(); a.Enabled && r.server.node.Check(a, r.Caller(), node.Root) == nil {
		return q.root
	}
	return q.others
}

// AwaitScan is like AwaitTurn, for an authorized request that searches many keys or renders values. The caller must call
// end at least once. All such requests share one [SplitQueue], and each is followed by a pause of its own length, so
// those of the root role use at most half a CPU, and so do all others together.
func (r *Request) AwaitScan(ctx *fasthttp.RequestCtx) (end func(), ok bool) {
	scans := r.server.scans.For(r)
	if !r.AwaitTurn(ctx, scans) {
		return nil, false
	}
	began := time.Now()
	return sync.OnceFunc(func() { time.AfterFunc(time.Since(began), scans.Release) }), true
}

// AwaitTurn acquires a turn in q, which the caller must release. If the queue is full, it responds with 503 and returns
// false.
func (r *Request) AwaitTurn(ctx *fasthttp.RequestCtx, q *fair.Queue) bool {
	r.queued = true
	client := r.client
	client.User = r.user
	ok := q.Acquire(client)
	if !ok {
		r.Unavailable(ctx, "too many concurrent requests for this path; try again later")
	}
	return ok
}

var errClientGone = errors.New("the client closed the connection, or this member is shutting down")

// WhileConnected returns a context for a long-running request. It is canceled when the client disconnects or sends more
// than maxPipelined, or when the server shuts down. stop must be called before fasthttp reads the next request.
func (r *Request) WhileConnected(ctx *fasthttp.RequestCtx) (work context.Context, stop func()) {
	work, cancel := context.WithCancelCause(context.Background())
	c, ok := ctx.Conn().(*fasthttpConn)
	if !ok {
		return work, func() { cancel(nil) }
	}
	if c.serverConn.SetReadDeadline(time.Time{}) != nil || c.shutdownError() != nil { // the order matters; see readRaw
		cancel(errClientGone)
	}

	stopReading := c.readAhead(c.buffered, func(error) { cancel(errClientGone) })
	return work, func() {
		c.buffered = stopReading()
		c.readDeadline.current = longAgo
	}
}
