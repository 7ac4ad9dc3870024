package httpd

import (
	"context"

	"holdfast/internal/fair"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// admission divides the server's CPU time and working memory among its clients. Every request passes it once, through
// [serverConn.admit], and a client that exceeds its share waits.
//
// It covers the work of the server, which finishes by itself. Memory that a client holds by sending or reading slowly
// is limited by clientMemory instead, and [Server.Shed] is the backstop for whatever neither has counted.
type admission struct {
	memory *fair.Budget // bytes of the requests that are executing
	// requests is separate from the gates for network I/O (see port.traffic), so that a connection can deliver a keepalive
	// while its other requests are waiting.
	requests *fair.Gate
}

// newAdmission returns an admission with a budget of the given number of bytes.
func newAdmission(bytes uint64) admission {
	return admission{memory: fair.NewBudget(int(bytes)), requests: fair.NewGate()}
}

const (
	// requestBytes is the memory that a request or call is assumed to occupy without its data. It makes the budget a
	// limit on concurrency too.
	requestBytes = 16 << 10
	// RequestCopies is the number of copies of a write's data that exist until it is applied: the request, the command
	// and the log entry.
	RequestCopies = 3
)

// Ticket is the permission to execute one request. The zero value holds nothing.
type Ticket struct {
	budget *fair.Budget
	client fair.Client
	bytes  int
}

// Release returns the request's memory to the budget. Only the first call has an effect.
func (t *Ticket) Release() {
	if t.budget != nil {
		t.budget.Release(t.client, t.bytes)
		t.budget = nil
	}
}

// admit waits until the client may execute a request whose data needs the given number of bytes. The request must not be
// executed after an error, which is node.ErrBusy if the wait has exceeded the request timeout.
func (c *serverConn) admit(ctx context.Context, client fair.Client, bytes int) (Ticket, error) {
	a := &c.server.admission
	if a.requests.IsOpen() && a.memory.TryAcquire(client, requestBytes+bytes) {
		return Ticket{budget: a.memory, client: client, bytes: requestBytes + bytes}, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, c.server.node.RequestTimeout(), node.ErrBusy)
	defer cancel()
	return a.await(ctx, client, bytes)
}

// await is like [serverConn.admit], but waits until ctx is done.
func (a *admission) await(ctx context.Context, client fair.Client, bytes int) (Ticket, error) {
	ticket := Ticket{budget: a.memory, client: client, bytes: requestBytes + bytes}
	if err := a.memory.Acquire(ctx, client, ticket.bytes); err != nil {
		return Ticket{}, err
	}
	// The gate comes second, because one release can grant many requests.
	if !a.requests.Pass(client, ctx.Done()) {
		ticket.Release()
		return Ticket{}, context.Cause(ctx)
	}
	return ticket, nil
}

// identity is the user that a connection's credentials have been recognized as.
type identity struct {
	authorization string
	user          string
}

// identify returns the client whose share a caller on this connection draws on. It also attributes the connection itself
// to the caller's user.
//
// The result grants no permission. It is therefore safe to remember it for the connection, even if the credentials are
// revoked later.
func (c *serverConn) identify(caller node.Caller) fair.Client {
	client := caller.Client
	known := c.identity.Load()
	isUser := known != nil && known.user != fair.Guests
	if isUser && known.authorization == string(caller.Authorization) && len(caller.Authorization) > 0 {
		client.User = known.user
		return client
	}

	client.User = c.server.node.Recognize(caller)
	switch {
	case client.User == "" && known == nil: // authentication is disabled
	case client.User == "":
		c.identity.Store(nil)
	case client.User == fair.Guests && known != nil: // a user's connection also carries requests without credentials
	default:
		c.identity.Store(&identity{authorization: string(caller.Authorization), user: client.User})
	}
	return client
}

// user returns the fair.Client.User that the connection's traffic and buffers are attributed to. It is empty until the
// first request has been received.
func (c *serverConn) user() string {
	if known := c.identity.Load(); known != nil {
		return known.user
	}
	return ""
}

// owner returns the connection's user and host. Unlike c.client, it may be read by any goroutine.
func (c *serverConn) owner() fair.Client { return fair.Client{User: c.user(), Host: c.client.Host} }

// awaitTraffic waits for the connection's turn to process data. It returns false if the connection is closed first.
func (c *serverConn) awaitTraffic() bool {
	return c.port.traffic.Pass(c.owner(), c.lifetime.Done()) && c.AwaitShed()
}

// AwaitShed waits while [Server.Shed] is choosing the connections to close, and reports whether c is still open.
func (c *serverConn) AwaitShed() bool {
	c.port.pause.RLock()
	defer c.port.pause.RUnlock()
	return c.lifetime.Err() == nil
}

// admit waits until an HTTP/1 request may be executed. If it returns false, it has responded instead.
func (r *Request) admit(ctx *fasthttp.RequestCtx) bool {
	c, ok := r.conn.(*fasthttpConn)
	if !ok || (r.Route != nil && r.Route.SkipsAdmission) {
		return true
	}
	client := c.identify(r.KeyCaller())
	r.user = client.User
	var err error
	r.ticket, err = c.admit(c.lifetime, client, RequestCopies*len(ctx.Request.Body()))
	if err == nil && c.beginExecution() {
		return true
	}
	r.Unavailable(ctx, node.ErrBusy.Error())
	return false
}

// AdmitResponse waits until the client may build a response of up to the given number of bytes. A handler calls it
// before it builds a large response, if it has waited for the cluster since it was admitted: such requests resume in
// batches. The wait has no timeout, because the request may have been applied. AdmitResponse returns false if the
// connection is closed first.
func (r *Request) AdmitResponse(bytes int) bool {
	c, ok := r.conn.(*fasthttpConn)
	if !ok {
		return true
	}
	r.ticket.Release() // waiting with a ticket could block the requests that are ahead in the queue
	var err error
	r.ticket, err = c.server.admission.await(c.lifetime, r.ticket.client, bytes)
	return err == nil
}
