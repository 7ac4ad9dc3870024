package etcdv3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"holdfast/jepsen/internal/access"
)

// Small buffers keep connections cheap in the simulator. The window is the smallest that grpc-go allows, so that slow
// readers block the member.
const (
	bufferBytes = 4 << 10
	windowBytes = 64 << 10
)

// client performs and records one operation at a time, on one connection. It never retries.
type client struct {
	env      *Env
	process  int
	slot     int
	rng      *rand.Rand
	endpoint string
	conn     *grpc.ClientConn // nil until the next operation
	// token is sent with every request, and stands for the credentials in user.
	user, token string
	received    atomic.Int64 // bytes, on all connections
}

// newClient returns a client for one slot of a process; see Env.Stride.
func newClient(env *Env, slot int) *client {
	c := &client{env: env, process: env.Process + slot*env.Stride, slot: slot, user: env.User, token: env.Authorization}
	c.rng = rand.New(rand.NewPCG(^env.Seed, uint64(c.process)))
	c.move()
	return c
}

func (c *client) oneIn(n int) bool { return c.rng.IntN(n) == 0 }

func pick[T any](c *client, from ...T) T { return from[c.rng.IntN(len(from))] }

// move closes the connection and selects a random member.
func (c *client) move() {
	c.close()
	c.endpoint = pick(c, c.env.Endpoints...)
}

// moveTo selects a member, and keeps the connection if that is the current one.
func (c *client) moveTo(endpoint string) {
	if endpoint != c.endpoint {
		c.close()
		c.endpoint = endpoint
	}
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.conn.Close() // fails only if it is already closed
		c.conn = nil
	}
}

// countingConn counts the bytes that it reads.
type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}

func (c *client) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := c.env.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return countingConn{Conn: conn, received: &c.received}, nil
}

// withIdleTimeout returns a context that is canceled after an interval in which the client has received almost nothing.
// A fixed timeout would never let a large response pass through a small receive window.
func (c *client) withIdleTimeout(ctx context.Context, interval time.Duration) (context.Context, context.CancelFunc) {
	const idleBytes = 256 // more than the frames that open a connection and a stream
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for {
			before := c.received.Load()
			if !sleep(ctx, interval) || c.received.Load()-before < idleBytes {
				return
			}
		}
	}()
	return ctx, cancel
}

// begin starts an operation. Some operations require the member to have a leader.
func (c *client) begin(ctx context.Context, o *Op, timeout time.Duration) (context.Context, context.CancelFunc) {
	o.Process = c.process
	o.User = c.user
	o.Member = c.endpoint
	o.Call = c.env.Now()
	if c.conn == nil {
		var err error
		c.conn, err = grpc.NewClient("passthrough:///"+strings.TrimPrefix(c.endpoint, "http://"),
			grpc.WithContextDialer(c.dial), grpc.WithTransportCredentials(insecure.NewCredentials()), // Dial adds TLS
			grpc.WithReadBufferSize(bufferBytes), grpc.WithWriteBufferSize(bufferBytes),
			grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(windowBytes))
		if err != nil {
			panic(fmt.Errorf("endpoint %q: %w", c.endpoint, err)) // nothing is dialed yet, so the options are invalid
		}
	}
	if c.oneIn(3) {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	}
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, c.token)
	if o.Mirror {
		return c.withIdleTimeout(ctx, timeout)
	}
	return context.WithTimeout(ctx, timeout)
}

// logIn obtains a token if the client is restricted and has none. Some requests are deliberately sent without.
func (c *client) logIn() {
	if c.env.Restricted && (c.user == c.env.User || c.token == "" && !c.oneIn(4)) {
		for _, user := range c.env.Logins {
			if !c.logInAs(user).failedWith(rpctypes.ErrAuthFailed) {
				return
			}
		}
	}
}

// logInAs replaces the client's credentials. If the login fails, the client has none.
func (c *client) logInAs(user string) *Op {
	c.user = ""
	c.token = ""
	name, password := access.SplitUser(user)
	o := c.do(Op{Request: Request{Kind: Login, User: name, Password: password}})
	if o.Outcome == ok {
		c.user = user
		c.token = o.Response.Token
	}
	return o
}

func (c *client) do(o Op) *Op { return c.doWithin(context.Background(), o, c.env.Timeout) }

// doWithin performs and records a request. After a failure the client often stays with its member, to observe a deposed
// leader.
func (c *client) doWithin(ctx context.Context, o Op, timeout time.Duration) *Op {
	ctx, cancel := c.begin(ctx, &o, timeout)
	defer cancel()
	r := &o.Request
	method := r.Kind.descriptor()
	shape := &grpc.StreamDesc{ClientStreams: method.IsStreamingClient(), ServerStreams: method.IsStreamingServer()}
	stream, err := c.conn.NewStream(ctx, shape, r.Kind.path())
	connected := err == nil
	var responses []Response
	if connected {
		responses, err = call(stream, r)
	}
	o.Return = c.env.Now()
	o.Error = status.Convert(err).Message()
	o.Code = status.Code(err)

	// These requests take several steps, so they may have had an effect despite a rejection.
	partial := r.Kind.is(Lock, Campaign) || len(r.Stream) > 1
	switch {
	case err == nil, r.Kind == Observe && responses != nil:
		o.Outcome = ok
		o.setResponse(responses)
	case !connected, o.Reads(), o.rejected() && !partial:
		o.Outcome = failed
	default:
		o.Outcome = unknown
	}
	if !connected || o.unavailable() && c.oneIn(3) {
		c.move()
	}
	c.finish(&o)
	return &o
}

// finish records an operation. The client keeps using a rejected token for a while, because every member must reject
// it.
func (c *client) finish(o *Op) {
	c.env.Record(o)
	raise(&c.env.Shared.latest, o.Revision)
	if o.failedWith(rpctypes.ErrInvalidAuthToken) && c.user != c.env.User && c.oneIn(2) {
		c.user = ""
		c.token = ""
	}
}

// call sends a request, and returns the responses that arrive before the stream ends.
func call(stream grpc.ClientStream, r *Request) (responses []Response, _ error) {
	for _, message := range r.sent() {
		if stream.SendMsg(encode(r.Kind, &message)) != nil {
			break // RecvMsg returns the error
		}
	}
	_ = stream.CloseSend() // never fails
	method := r.Kind.descriptor()
	for {
		message := newMessage(method.Output()).Interface()
		err := stream.RecvMsg(message)
		if errors.Is(err, io.EOF) {
			return responses, nil
		}
		if err != nil {
			return responses, err
		}
		responses = append(responses, decode[Response](message))
		if !method.IsStreamingServer() || r.Kind == HealthWatch { // the health status never changes
			return responses, nil
		}
	}
}

// setResponse stores the responses of a successful call. It merges the parts of a RangeStream, as etcd's client does.
func (o *Op) setResponse(responses []Response) {
	if responses == nil {
		return
	}
	last := responses[len(responses)-1]
	o.Header = last.Header
	if o.Request.Kind.is(KeepAlive, Observe) {
		o.Response.Responses = responses
		return
	}
	o.Response = last
	o.Response.Header = Header{}
	o.Response.KVs = nil
	for _, part := range responses {
		o.Response.KVs = append(o.Response.KVs, part.KVs...)
		o.Response.More = o.Response.More || part.More
	}
}
