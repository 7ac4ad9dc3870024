package agent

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

	"holdfast/httpd"
	"holdfast/httpd/etcdv3"
	"holdfast/node"
	"holdfast/transport/latency"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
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
	// streamWindowBytes and connWindowBytes are HTTP/2's flow control windows. They are fixed, like those of a member.
	streamWindowBytes = 64 << 10
	connWindowBytes   = 4 << 20
)

// grpcConns holds the agent's gRPC connections to the members. They are not shared between client connections, so that
// the members' limits apply as if the client had connected directly, and so that one client cannot exhaust a connection
// that others share.
type grpcConns struct {
	mu    sync.Mutex
	conns map[connKey]*grpc.ClientConn
}

// connKey identifies a client's connection to a member.
type connKey struct {
	client *httpd.CallConn
	url    string
}

// get returns a client's connection to a member, which it creates if necessary. The connection is closed when the
// client disconnects or the member fails.
func (g *grpcConns) get(key connKey, members node.Upstream) (*grpc.ClientConn, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if conn := g.conns[key]; conn != nil {
		return conn, nil
	}

	conn, err := key.newConn(members)
	if err != nil {
		return nil, err
	}
	if g.conns == nil {
		g.conns = map[connKey]*grpc.ClientConn{}
	}
	g.conns[key] = conn
	go func() {
		key.awaitEnd(members)
		g.mu.Lock()
		delete(g.conns, key)
		g.mu.Unlock()
		_ = conn.Close() // fails only if already closed
	}()
	return conn, nil
}

// newConn creates the gRPC connection to the member. It dials through the client's connection, which provides TLS and
// applies the memory limit, so gRPC does neither.
func (k connKey) newConn(members node.Upstream) (*grpc.ClientConn, error) {
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return k.client.DialMember(ctx, k.url) }
	connectParams := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: redialPause, MaxDelay: redialPause},
		MinConnectTimeout: latency.Extend(connectTimeout, members.Latency()),
	}
	return grpc.NewClient("passthrough:///member",
		grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(connectParams),
		grpc.WithStaticStreamWindowSize(streamWindowBytes),
		grpc.WithStaticConnWindowSize(connWindowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
	)
}

// awaitEnd blocks until the client has disconnected, or the member is no longer alive. A connection to a frozen member
// would otherwise stay open.
func (k connKey) awaitEnd(members node.Upstream) {
	ticker := time.NewTicker(aliveInterval)
	defer ticker.Stop()
	for {
		select {
		case <-k.client.Context().Done():
			return
		case <-ticker.C:
			if !members.ServerRuns(k.url) {
				return
			}
		}
	}
}

// relayRequests sends the requests of a streaming call to the member, until either side ends the call.
func relayRequests(requests <-chan *emptypb.Empty, to grpc.ClientStream) {
	done := to.Context().Done()
	for {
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

// ProxyCall implements etcdv3.Proxy. It opens the call on the first reachable member. A read is retried on another
// member if its connection breaks.
func (a *Agent) ProxyCall(ctx context.Context, c *etcdv3.RawCall) error {
	members := a.node.Upstream()
	if !c.LongRunning {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, latency.Extend(a.client.responseTimeout, members.Latency()), node.ErrTimeout)
		defer cancel()
	}
	md, err := outgoingMetadata(c, members)
	if err != nil {
		return err
	}
	ctx = metadata.NewOutgoingContext(ctx, md)

	began := time.Now()
	for ctx.Err() == nil {
		urls, err := proxyTargets(members.ServerURLs(), c.Caller.OverTLS)
		switch {
		case err != nil:
			return status.Error(codes.Unavailable, err.Error())
		case len(urls) == 0:
			return status.Error(codes.Unavailable, a.node.UnavailableReason())
		case time.Since(began) > proxyTimeout:
			return node.ErrNoLeader
		}
		for _, url := range urls {
			if done, err := a.proxyCallOnce(ctx, c, url); done {
				return err
			}
		}
		time.Sleep(retryPause)
	}
	return context.Cause(ctx)
}

// outgoingMetadata returns the metadata with which a call is proxied. It identifies the agent's cluster and its client,
// and passes on the client's credentials.
func outgoingMetadata(c *etcdv3.RawCall, members node.Upstream) (metadata.MD, error) {
	md := metadata.Pairs(
		etcdv3.MetadataCluster, httpd.FormatIdentity(members.FoundCluster()),
		etcdv3.MetadataClient, c.Caller.Client.Host,
	)
	credentials := string(c.Caller.Authorization)
	notPrintableASCII := func(r rune) bool { return r < ' ' || r > '~' }
	if strings.ContainsFunc(credentials, notPrintableASCII) {
		return nil, rpctypes.ErrGRPCInvalidAuthToken // gRPC does not allow such characters in metadata
	}
	if credentials != "" {
		md.Set(rpctypes.TokenFieldNameGRPC, credentials)
	}
	if c.NeedsLeader {
		md.Set(rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	}
	return md, nil
}

// transportCodes are the status codes with which gRPC itself reports a broken call.
var transportCodes = []codes.Code{codes.Unavailable, codes.Canceled, codes.DeadlineExceeded, codes.Internal}

// proxyCallOnce proxies the call to the member at url. done is false if the call may be retried on another member.
func (a *Agent) proxyCallOnce(ctx context.Context, c *etcdv3.RawCall, url string) (done bool, _ error) {
	conn, err := a.grpcConns.get(connKey{client: c.Conn, url: url}, a.node.Upstream())
	if err != nil {
		return true, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, c.Method)
	if err != nil {
		return false, nil // nothing was sent, so the next member can be tried
	}
	if c.Request == nil {
		go relayRequests(c.Requests, stream)
	} else { // RecvMsg reports these errors
		_ = stream.SendMsg(c.Request)
		_ = stream.CloseSend()
	}

	for {
		var response emptypb.Empty
		if err := stream.RecvMsg(&response); err != nil {
			return callOutcome(ctx, c, err)
		}
		if err := c.Send(&response); err != nil {
			return true, err
		}
		if !c.StreamsResponses {
			return true, nil
		}
	}
}

// callOutcome converts the error that ended the stream from a member to the error for the client. done is false if the
// call may be retried on another member, which is the case only for a short read whose connection broke.
func callOutcome(ctx context.Context, c *etcdv3.RawCall, recvErr error) (done bool, _ error) {
	recvStatus := status.Convert(recvErr)
	hasEtcdMessage := strings.HasPrefix(recvStatus.Message(), "etcdserver: ")
	sentByMember := hasEtcdMessage || !slices.Contains(transportCodes, recvStatus.Code())
	switch {
	case errors.Is(recvErr, io.EOF):
		return true, nil
	case sentByMember:
		return true, recvErr
	case c.Write:
		return true, node.ErrUnknown // the member may have applied the write
	case ctx.Err() != nil:
		return true, context.Cause(ctx)
	default:
		return c.LongRunning, status.Error(codes.Unavailable, recvStatus.Message())
	}
}
