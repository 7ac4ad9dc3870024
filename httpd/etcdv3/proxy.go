package etcdv3

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"holdfast/httpd"
	"holdfast/node"
)

// A client agent proxies each call to a member over gRPC. It does not decode messages, but carries them as the unknown
// fields of an empty message.

// The metadata that marks a proxied call: the agent's cluster, and the address of its client.
const (
	clusterKey = "x-holdfast-cluster"
	originKey  = "x-holdfast-client"
)

const (
	// connectTimeout limits how long an unreachable member delays a call, and redialPause is the pause before the next
	// attempt.
	connectTimeout = 2 * time.Second
	redialPause    = 500 * time.Millisecond
	// retryPause is the pause before a call that no member has accepted is tried again.
	retryPause = 50 * time.Millisecond
	// aliveInterval is how often a connection checks that its member is still alive.
	aliveInterval = 2 * time.Second
)

// upstreams holds a client agent's connections to the members. They are not shared between client connections, so that
// the members' limits apply as if the client had connected directly, and so that one client cannot exhaust a connection
// that others share.
type upstreams struct {
	mu    sync.Mutex
	conns map[upstream]*grpc.ClientConn
}

type upstream struct {
	client *httpd.CallConn
	url    string
}

// get returns a client's connection to a member.
func (u *upstreams) get(key upstream, members node.Upstream) (*grpc.ClientConn, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if conn := u.conns[key]; conn != nil {
		return conn, nil
	}
	conn, err := grpc.NewClient("passthrough:///member",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return key.client.DialMember(ctx, key.url)
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the network provides TLS
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: redialPause, MaxDelay: redialPause},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithStaticStreamWindowSize(streamWindowBytes), grpc.WithStaticConnWindowSize(connWindowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32))) // DialMember applies the memory limit
	if err != nil {
		return nil, err
	}
	if u.conns == nil {
		u.conns = map[upstream]*grpc.ClientConn{}
	}
	u.conns[key] = conn
	go func() {
		key.awaitEnd(members)
		u.mu.Lock()
		delete(u.conns, key)
		u.mu.Unlock()
		_ = conn.Close() // fails only if already closed
	}()
	return conn, nil
}

// awaitEnd blocks until the client has disconnected, or the member is no longer alive. A connection to a frozen member
// would otherwise stay open.
func (u upstream) awaitEnd(members node.Upstream) {
	ticker := time.NewTicker(aliveInterval)
	defer ticker.Stop()
	for alive := true; alive; {
		select {
		case <-u.client.Done():
			return
		case <-ticker.C:
			alive = members.ServerRuns(u.url)
		}
	}
}

// proxy serves a call on a client agent.
func (c *call) proxy() error {
	if c.method.shape == bidiStream {
		requests, ctx := receiveAll(c, 0, func(r *emptypb.Empty) *emptypb.Empty { return r })
		return c.proxyTo(ctx, func(to grpc.ClientStream) { go relayRequests(requests, to) })
	}
	return unary(func(c *call, r *emptypb.Empty) error {
		ctx, cancel := context.WithTimeoutCause(c.ctx, httpd.ProxyTimeout+time.Second, node.ErrTimeout)
		defer cancel()
		if c.method.shape != single {
			ctx, _ = c.lifetime()
		}
		return c.proxyTo(ctx, func(to grpc.ClientStream) {
			// RecvMsg reports these errors.
			_ = to.SendMsg(r)
			_ = to.CloseSend()
		})
	})(c)
}

func relayRequests(requests <-chan *emptypb.Empty, to grpc.ClientStream) {
	for done := to.Context().Done(); ; {
		select {
		case r, ok := <-requests:
			if !ok {
				_ = to.CloseSend() // never fails
				return
			}
			if to.SendMsg(r) != nil { // RecvMsg reports the error
				return
			}
		case <-done:
			return
		}
	}
}

// proxyTo opens the call on the first reachable member, calls send to transmit the requests, and relays the responses.
// A read is retried on another member if its connection breaks.
func (c *call) proxyTo(ctx context.Context, send func(grpc.ClientStream)) error {
	members := c.server.node.Upstream()
	md := metadata.Pairs(clusterKey, httpd.FormatIdentity(members.FoundCluster()), originKey, c.caller.Client.Host)
	credentials := string(c.caller.Authorization)
	if strings.ContainsFunc(credentials, func(r rune) bool { return r < ' ' || r > '~' }) {
		return rpctypes.ErrGRPCInvalidAuthToken // not valid in metadata
	}
	if credentials != "" {
		md.Set(rpctypes.TokenFieldNameGRPC, credentials)
	}
	if c.needsLeader {
		md.Set(rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	}
	ctx = metadata.NewOutgoingContext(ctx, md)
	for began := time.Now(); ctx.Err() == nil; time.Sleep(retryPause) {
		urls, err := httpd.ProxyTargets(members.ServerURLs(), c.caller.OverTLS)
		switch {
		case err != nil:
			return status.Error(codes.Unavailable, err.Error())
		case len(urls) == 0:
			return status.Error(codes.Unavailable, c.server.node.UnavailableReason())
		case time.Since(began) > httpd.ProxyTimeout:
			return node.ErrNoLeader
		}
		for _, url := range urls {
			if done, err := c.proxyOnce(ctx, url, send); done {
				return err
			}
		}
	}
	return context.Cause(ctx)
}

// transportCodes are the status codes with which gRPC itself reports a broken call.
var transportCodes = []codes.Code{codes.Unavailable, codes.Canceled, codes.DeadlineExceeded, codes.Internal}

// proxyOnce proxies the call to the member at url. done is false if the call may be retried on another member.
func (c *call) proxyOnce(ctx context.Context, url string, send func(grpc.ClientStream)) (done bool, _ error) {
	conn, err := c.server.upstreams.get(upstream{client: c.conn, url: url}, c.server.node.Upstream())
	if err != nil {
		return true, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	to, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, c.method.Name)
	if err != nil {
		return false, nil
	}
	send(to)
	for {
		var response emptypb.Empty
		err := to.RecvMsg(&response)
		if err == nil {
			err = c.send(&message{tail: response.ProtoReflect().GetUnknown()})
			if err != nil || c.method.shape < serverStream {
				return true, err
			}
			continue
		}
		s := status.Convert(err)
		fromMember := strings.HasPrefix(s.Message(), "etcdserver: ") || !slices.Contains(transportCodes, s.Code())
		switch {
		case errors.Is(err, io.EOF):
			return true, nil
		case fromMember:
			return true, err
		case c.method.write:
			return true, node.ErrUnknown
		case ctx.Err() != nil:
			return true, context.Cause(ctx)
		}
		return c.method.shape != single, status.Error(codes.Unavailable, s.Message())
	}
}
