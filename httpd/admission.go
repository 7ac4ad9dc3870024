package httpd

import (
	"context"
	"errors"
	"hash/crc32"
	"strconv"
	"time"

	"holdfast/internal/fair"
	"holdfast/node"

	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"
)

// admission divides the server's CPU time and working memory among its clients. Every request passes it once, and a client
// that exceeds its share waits.
//
// It covers the work of the server, which finishes by itself. Memory that a client holds by sending or reading slowly
// is limited by clientMemory instead, and [Server.Shed] is the backstop for whatever neither has counted.
type admission struct {
	memory *fair.Budget // bytes of the requests that are executing
	// large bounds the data of all large requests together. memory alone does not, because it lets every client execute at
	// least one request.
	large *semaphore.Weighted
	// requests is separate from the gates for network I/O (see port.traffic), so that a connection can deliver a keepalive
	// while its other requests are waiting.
	requests *fair.Gate
}

// newAdmission returns an admission for the given number of bytes. One client can use three quarters of them, so that it
// cannot make the others wait.
func newAdmission(bytes uint64) admission {
	return admission{
		memory:   fair.NewBudget(int(bytes - bytes/4)),
		large:    semaphore.NewWeighted(int64(bytes)),
		requests: fair.NewGate(),
	}
}

const (
	// requestBytes is the memory that a request or call is assumed to occupy without its data. It makes the budget a
	// limit on concurrency too.
	requestBytes = 16 << 10
	// RequestCopies is the number of copies of a write's data that exist until it is applied: the request, the command
	// and the log entry.
	RequestCopies = 3
)

// ticket is the permission to execute one request. The zero value holds nothing.
type ticket struct {
	conn   *serverConn
	client fair.Client
	bytes  int   // of the request's data
	large  int64 // acquired from admission.large
}

// release returns the request's memory. Only the first call has an effect.
func (t *ticket) release() {
	if t.conn == nil {
		return
	}
	a := &t.conn.server.admission
	if t.large > 0 {
		a.large.Release(t.large)
		t.conn.pendingBytes.Add(-t.large)
	}
	a.memory.Release(t.client, requestBytes+t.bytes)
	*t = ticket{client: t.client}
}

// tryAdmit admits a small request, whose data needs the given number of bytes, if it does not have to wait.
func (c *serverConn) tryAdmit(client fair.Client, bytes int) (_ ticket, ok bool) {
	a := &c.server.admission
	if bytes < minTrackedBytes && a.requests.IsOpen() && a.memory.TryAcquire(client, requestBytes+bytes) {
		return ticket{conn: c, client: client, bytes: bytes}, true
	}
	return ticket{}, false
}

// await waits until the client may execute a request whose data needs the given number of bytes. The request must not be
// executed after an error, which is the cause of ctx.
func (c *serverConn) await(ctx context.Context, client fair.Client, bytes int) (ticket, error) {
	a := &c.server.admission
	if !a.memory.TryAcquire(client, requestBytes+bytes) {
		began := time.Now()
		err := a.memory.Acquire(ctx, client, requestBytes+bytes)
		c.server.pressure.recordWait(began)
		if err != nil {
			return ticket{}, err
		}
	}
	t := ticket{conn: c, client: client, bytes: bytes}
	// The gate comes last, because one release can grant many requests.
	if !t.awaitLarge(ctx) || !a.requests.Pass(client, ctx.Done()) {
		t.release()
		return ticket{}, context.Cause(ctx)
	}
	return t, nil
}

// awaitLarge waits until there is memory for the data of a large request. It returns false if ctx is done first.
func (t *ticket) awaitLarge(ctx context.Context) bool {
	if t.bytes < minTrackedBytes {
		return true
	}
	s := t.conn.server
	large := int64(min(t.bytes, s.admission.memory.Capacity()))
	if !s.admission.large.TryAcquire(large) {
		defer s.pressure.recordWait(time.Now())
		if s.admission.large.Acquire(ctx, large) != nil {
			return false
		}
	}
	t.large = large
	t.conn.pendingBytes.Add(large)
	return true
}

// awaitWithTimeout is like await, but fails with node.ErrBusy after the request timeout.
func (c *serverConn) awaitWithTimeout(ctx context.Context, client fair.Client, bytes int) (ticket, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.server.node.RequestTimeout(), node.ErrBusy)
	defer cancel()
	t, err := c.await(ctx, client, bytes)
	if errors.Is(err, node.ErrBusy) {
		c.server.pressure.record(rejectedRequests)
	}
	return t, err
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
	if len(caller.Authorization) > 0 && client.Origin == "" && c.server.node.Member() == nil {
		// A client agent cannot verify credentials, but they can subdivide the share of an address.
		client.Origin = strconv.FormatUint(uint64(crc32.ChecksumIEEE(caller.Authorization)), 16)
	}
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
	return c.port.traffic.Pass(c.owner(), c.lifetime.Done()) && c.awaitShed()
}

// awaitShed waits while [Server.Shed] is choosing the connections to close, and reports whether c is still open.
func (c *serverConn) awaitShed() bool {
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
	bytes := RequestCopies * len(ctx.Request.Body())
	var err error
	if r.ticket, ok = c.tryAdmit(client, bytes); !ok {
		// A write that only waits may be evicted. Otherwise, one client's backlog could occupy every connection.
		writesKey := c.writesKey.Swap(false)
		r.ticket, err = c.awaitWithTimeout(c.lifetime, client, bytes)
		c.writesKey.Store(writesKey)
	}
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
	r.ticket.release() // waiting with a ticket could block the requests that are ahead in the queue
	var err error
	r.ticket, err = c.await(c.lifetime, r.ticket.client, bytes)
	return err == nil
}
