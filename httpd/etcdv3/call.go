package etcdv3

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// stream is the transport of a call. RecvMsg takes an [*incoming], and SendMsg a [*message].
type stream interface {
	RecvMsg(any) error
	SendMsg(any) error
}

// call holds the state of one RPC, received over gRPC or through the JSON gateway.
type call struct {
	server *server
	method *Method
	stream stream
	ctx    context.Context // canceled when the call ends
	conn   *httpd.CallConn
	caller node.Caller
	// needsLeader is set if the client has sent the require-leader metadata.
	needsLeader bool
	// cluster is the cluster for which a client agent has proxied the call, or "".
	cluster string

	member *node.Member // nil on a client agent
	keys   *node.V3
	// access holds the users and roles that the call was authorized against, if it requires node.AnyUser or node.Root.
	access *access.Access
	held   int // see hold
}

// unimplemented returns a method that fails with Unimplemented. All unknown methods share one set of metrics.
func unimplemented(name string) *Method {
	return &Method{Name: "/unknown/unknown", Need: public, serve: func(*call) error {
		return status.Errorf(codes.Unimplemented, "holdfast does not implement %.200s; see docs/etcd-v3.md", name)
	}}
}

// readMetadata reads the credentials, the require-leader flag and the proxy fields from the client's metadata. As in
// etcd, the token can be under either of two keys. Without one, the credentials of the HTTP request apply.
func (c *call) readMetadata(get func(key string) string) {
	c.needsLeader = get(rpctypes.MetadataRequireLeaderKey) == rpctypes.MetadataHasLeader
	credentials := get(rpctypes.TokenFieldNameGRPC)
	if credentials == "" {
		credentials = cmp.Or(get(rpctypes.TokenFieldNameSwagger), string(c.caller.Authorization))
	}
	if credentials != "" && !strings.Contains(credentials, " ") { // etcd's clients omit the scheme
		credentials = "Bearer " + credentials
	}
	c.caller.Authorization = []byte(credentials)
	c.cluster = get(MetadataCluster)
	if c.isFromAgent() { // the certificate is the agent's, not its client's
		c.caller.Certified = ""
		c.caller.Client.Origin = get(MetadataClient)
	}
}

// run serves a call of either transport, and returns its gRPC status.
func (c *call) run() (err error) {
	began := time.Now()
	method := httpd.GRPCMethod{Name: c.method.Name, Type: c.method.shape.grpcType()}
	longRunning := c.method.shape != single
	counters, admitted := c.conn.BeginCall(method, longRunning)
	defer func() {
		if recovered := recover(); recovered != nil {
			c.conn.LogPanic(recovered)
			err = status.Error(codes.Internal, "internal error; see this member's log")
		}
		if httpd.IsDenial(err) || errors.Is(err, auth.ErrWrong) {
			c.audit(auditDenied)
		}
		var took time.Duration
		if !longRunning {
			took = time.Since(began)
		}
		err = c.statusOf(err)
		c.conn.Hold(-c.held) // releases the memory that the call still holds
		c.conn.EndCall(counters, status.Code(err).String(), took)
	}()

	c.member = c.server.node.Member()
	if !admitted {
		return node.ErrBusy
	}
	return c.dispatch()
}

// dispatch passes the call to the proxy if the node is a client agent. Otherwise it checks that this member can serve
// the call, and serves it.
func (c *call) dispatch() error {
	n := c.server.node
	switch {
	case n.State() == node.ClientAgent && !c.isFromAgent() && c.server.proxy != nil: // a call is never proxied twice
		return c.serveRaw(c.server.proxy)
	case c.member == nil:
		return status.Error(codes.Unavailable, n.UnavailableReason())
	case c.isFromAgent() && c.cluster != httpd.FormatIdentity(c.member.Identity()):
		return status.Error(codes.Unavailable, "this server belongs to a different cluster than the client agent")
	case c.needsLeader && !c.hasLeader():
		return node.ErrNoLeader
	}
	c.keys = c.member.V3(c.caller)
	if c.method.write {
		c.member.AwaitReady(c.ctx)
	}
	if err := c.authorize(); err != nil {
		return err
	}
	return c.method.serve(c)
}

// authorize checks the permission that the method requires, and audits calls that require the root role. Unlike a read,
// it succeeds without a quorum. Permissions for keys are checked later, by the operation itself.
func (c *call) authorize() error {
	need := c.method.Need
	if need == public || need == perKey {
		return nil
	}
	var err error
	c.access, err = c.server.node.Authorize(c.caller, need)
	if err != nil {
		return err
	}
	if need == root {
		c.audit(auditAllowed)
	}
	return nil
}

// isFromAgent reports whether a client agent has proxied the call to this node.
func (c *call) isFromAgent() bool { return c.cluster != "" }

// The arguments of call.audit.
const (
	auditAllowed = true
	auditDenied  = false
)

func (c *call) audit(allowed bool) {
	a := c.access
	if a == nil {
		a = c.member.Access()
	}
	c.conn.Audit(c.method.Name, a, c.caller, allowed)
}

// hold is like [httpd.CallConn.Hold], but releases the memory when the call ends.
func (c *call) hold(bytes int) bool {
	c.held += bytes
	return c.conn.Hold(bytes)
}

func (c *call) hasLeader() bool {
	id, _ := c.member.Leader()
	return id != 0
}

// request is a pointer to a request message of type R.
type request[R any] interface {
	*R
	proto.Message
}

// receive reads the next request of a call and estimates the memory needed to serve it. It returns io.EOF after the
// last request.
func receive[R any, P request[R]](c *call) (_ P, bytes int, _ error) {
	in := incoming{call: c, limits: c.server.limits, message: P(new(R))}
	if err := c.stream.RecvMsg(&in); err != nil {
		return nil, 0, err
	}
	return in.message.(P), in.memory, in.rejection
}

// unary adapts the handler of a method with a single request.
func unary[R any, P request[R]](serve func(*call, P) error) handler {
	return func(c *call) error {
		r, size, err := receive[R, P](c)
		if err == io.EOF { // gRPC never wraps it
			return status.Error(codes.InvalidArgument, "the request message is missing")
		} else if err != nil {
			return err
		}
		if !c.conn.BeginRequest(size, c.method.write) {
			return node.ErrBusy
		}
		defer c.conn.EndRequest(size, c.method.write)
		return serve(c, r)
	}
}

// receiveAll reads the requests of a stream in the background, and passes them through convert to a channel with the
// given capacity. It closes the channel when the client has closed its side of the stream.
//
// The returned context comes from [call.lifetime], and is also canceled by an invalid request. The goroutine ends with
// the call.
func receiveAll[R any, P request[R], T any](c *call, capacity int, convert func(P) T) (<-chan T, context.Context) {
	ctx, cancel := c.lifetime()
	requests := make(chan T, capacity)
	go func() {
		// The receiver may use a request until it takes the next one, or until the call ends. Its memory counts against
		// the limit for that long.
		previousSize := 0
		releasePrevious := func() { c.conn.Hold(-previousSize) }
		defer func() { context.AfterFunc(ctx, releasePrevious) }()

		for ctx.Err() == nil {
			r, size, err := receive[R, P](c)
			if err == io.EOF { // gRPC never wraps it
				close(requests)
				return
			} else if err != nil {
				cancel(err)
				return
			}
			c.conn.Hold(size)
			select {
			case requests <- convert(r):
			case <-ctx.Done():
			}
			releasePrevious()
			previousSize = size
		}
	}()
	return requests, ctx
}

// lifetime returns the context for a call that may run indefinitely. It is done when the call must end, and its cause
// is the error to return: the client is gone, the server is stopping, or the client requires a leader and there is
// none.
func (c *call) lifetime() (context.Context, context.CancelCauseFunc) {
	ctx, end := context.WithCancelCause(c.ctx)
	go func() { end(c.awaitEnd(ctx)) }()
	return ctx, end
}

// awaitEnd blocks until ctx is done or the member can no longer serve the stream, and returns the reason. Clients
// reopen a stream only after the status Unavailable.
func (c *call) awaitEnd(ctx context.Context) error {
	var ticks <-chan time.Time
	var stopped <-chan struct{}
	if c.member != nil {
		stopped = c.member.Stopped()
	}
	if c.member != nil && c.needsLeader {
		ticker := time.NewTicker(c.member.ElectionTimeout())
		defer ticker.Stop()
		ticks = ticker.C
	}

	leaderless := 0 // consecutive election timeouts without a leader
	for leaderless < leaderlessTimeouts {
		select {
		case <-ticks:
			leaderless++
			if c.hasLeader() {
				leaderless = 0
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-c.conn.Stopping():
			return node.ErrStopped
		case <-stopped:
			return node.ErrStopped
		}
	}
	return node.ErrNoLeader
}
