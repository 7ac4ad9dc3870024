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
	"holdfast/node/load"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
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
	grant  httpd.Grant // owns all resources of the call
	// failedLogin replaces caller in the audit log, which shows its name only if the user exists. The name is unverified,
	// and could be a mistyped password.
	failedLogin *node.Caller
	// needsLeader is set if the client has sent the require-leader metadata.
	needsLeader bool
	// cluster is the cluster for which a client agent has proxied the call, or "".
	cluster string
	// metadataBytes is the memory of a gRPC call's metadata. The headers of a gateway call are part of its connection.
	metadataBytes int
	apiVersion    string // see httpd.Call.APIVersion

	member *node.Member // nil on a client agent
	keys   *node.V3
	// access holds the users and roles that the call was authorized against, if it requires node.AnyUser or node.Root.
	access *access.Access

	key   string     // the key that responses and errors are attributed to
	usage load.Usage // the load of a short call so far
}

// errStreamRejected replaces node.ErrBusy in a long-running call. After any other status than Unavailable, clients abandon
// their watches instead of trying again.
var errStreamRejected = status.Error(codes.Unavailable,
	"this node has too many streams or requests; try again later, or use another member")

// findMethod returns the method with a gRPC name, or else one that fails with Unimplemented. All unknown methods share one
// set of metrics.
func findMethod(name string) *Method {
	if method := methodsByName()[name]; method != nil {
		return method
	}
	return &Method{Name: "/unknown/unknown", Need: public, serve: func(*call) error {
		return status.Errorf(codes.Unimplemented, "holdfast does not implement %.200s; see docs/getting-started/from-etcd.md", name)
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
	c.apiVersion = get(rpctypes.MetadataClientAPIVersionKey)
	c.cluster = get(MetadataCluster)
	if c.isFromAgent() {
		c.caller = c.caller.Proxied(get(MetadataClientName))
		c.caller.Client.Origin = get(MetadataClient)
	}
}

// run serves a call of any transport, and returns its gRPC status.
func (c *call) run() (err error) {
	began := time.Now()
	c.member = c.server.node.Member()
	c.grant, err = c.conn.Admit(c.ctx, &c.caller, c.method.describe(c.metadataBytes, c.apiVersion))
	defer func() { err = c.finish(err, recover(), began) }()
	if err != nil {
		return err
	}
	return c.dispatch()
}

// finish records the end of the call, closes its grant, and returns its gRPC status. recovered is nil unless the call has
// panicked.
func (c *call) finish(err error, recovered any, began time.Time) error {
	switch {
	case recovered != nil:
		err = status.Error(codes.Internal, "internal error; see this member's log")
	case err == nil:
	case httpd.IsDenial(err) || errors.Is(err, auth.ErrWrong):
		c.audit(err)
	case errors.Is(err, node.ErrBusy) && c.conn.Context().Err() != nil:
		err = context.Canceled // a closed connection has no share, but that is not a sign of overload
	case errors.Is(err, node.ErrBusy) && c.method.shape != single:
		err = errStreamRejected
	}
	err = c.statusOf(err)
	outcome := httpd.Outcome{Code: status.Code(err), Key: c.key, Panic: recovered}
	if c.method.shape == single {
		outcome.Took = time.Since(began)
	}
	c.countEnd(outcome.Code, outcome.Took)
	c.grant.Close(outcome)
	return err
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
	case c.needsLeader && c.member.Leaderless():
		return node.ErrNoLeader
	}
	c.keys = c.member.V3(c.caller)
	if c.method.write {
		c.member.AwaitReady(c.ctx)
	}
	return c.method.serve(c)
}

// authorize checks the permission that the method requires, and audits calls that require the root role. Unlike a read,
// it succeeds without a quorum. Permissions for keys are checked later, by the operation itself. A client agent leaves all
// checks to the member.
//
// It must be called after the request has arrived, which a client can delay until it has lost its permission.
func (c *call) authorize() error {
	need := c.method.Need
	if need == public || need == perKey || c.member == nil {
		return nil
	}
	var err error
	c.access, err = c.server.node.Authorize(c.caller, need)
	if err != nil {
		return err
	}
	if need == root {
		c.audit(nil)
	}
	return nil
}

// isFromAgent reports whether a client agent has proxied the call to this node.
func (c *call) isFromAgent() bool { return c.cluster != "" }

// audit writes the call to the audit log. denial is nil if the call is allowed.
func (c *call) audit(denial error) {
	a := c.access
	if a == nil {
		a = c.member.Access()
	}
	c.grant.Audit(a, *cmp.Or(c.failedLogin, &c.caller), denial)
}

// request is a pointer to a request message of type R.
type request[R any] interface {
	*R
	proto.Message
}

// receive returns the next request of a call, once it may be executed. The error is io.EOF after the last request.
func receive[R any, P request[R]](c *call) (P, error) {
	var in incoming
	defer in.free()
	var r P
	var size int
	read := func() (_, memory int, err error) {
		if err := c.stream.RecvMsg(&in); err != nil {
			return 0, 0, err
		}
		r = new(R)
		size, memory, err = in.measure(c.server.limits, r)
		return size, memory, err
	}
	if err := c.grant.Receive(read, func() error { return c.decode(&in, r) }); err != nil {
		return nil, err
	}
	c.countRequest(firstKey(r), size)
	if c.method.shape == blocking || c.method.shape == serverStream {
		return r, c.awaitHalfClose()
	}
	return r, nil
}

var errSurplusMessage = status.Error(codes.InvalidArgument, "the method accepts only one request message")

// awaitHalfClose waits until an HTTP/2 client has ended its side of a call that has a single request. gRPC would otherwise
// buffer further messages for as long as the call runs, and a few of them cannot be told from messages that were read.
func (c *call) awaitHalfClose() error {
	if _, isGRPC := c.stream.(grpc.ServerStream); !isGRPC {
		return nil
	}
	var surplus incoming
	defer surplus.free()
	err := c.stream.RecvMsg(&surplus)
	if err == io.EOF { // gRPC never wraps it
		return nil
	}
	return cmp.Or(err, errSurplusMessage)
}

// unary adapts the handler of a method with a single request.
func unary[R any, P request[R]](serve func(*call, P) error) handler {
	return func(c *call) error {
		r, err := receive[R, P](c)
		if err == io.EOF { // gRPC never wraps it
			return status.Error(codes.InvalidArgument, "the request message is missing")
		}
		if err != nil {
			return err
		}
		if err := c.authorize(); err != nil {
			return err
		}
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
		for ctx.Err() == nil {
			r, err := receive[R, P](c)
			if err == io.EOF { // gRPC never wraps it
				close(requests)
				return
			} else if err != nil {
				cancel(err)
				return
			}
			select {
			case requests <- convert(r):
			case <-ctx.Done():
			}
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

	for {
		select {
		case <-ticks:
			if c.member.InOutage() {
				return node.ErrNoLeader
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-c.conn.Stopping():
			return node.ErrStopped
		case <-stopped:
			return node.ErrStopped
		}
	}
}
