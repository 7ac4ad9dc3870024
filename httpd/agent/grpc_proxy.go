package agent

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/url"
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
	"google.golang.org/grpc/keepalive"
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
	// pingInterval is how long a connection with calls may be silent before it is checked, and pingTimeout limits the
	// check. A firewall may drop a single connection, which probes do not reveal. gRPC allows no shorter interval.
	pingInterval = 10 * time.Second
	pingTimeout  = 5 * time.Second
	// unusedTimeout is the time after which a connection without calls is closed.
	unusedTimeout = 10 * time.Second
	// connWindowBytes is HTTP/2's flow control window for a connection. It is fixed, like that of a member.
	connWindowBytes = 4 << 20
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
	member *upstream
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
		select {
		case <-key.client.Context().Done():
		case <-key.member.running.Done():
		}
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
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return k.client.DialMember(ctx, k.member.url) }
	connectParams := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: redialPause, MaxDelay: redialPause},
		MinConnectTimeout: latency.Extend(connectTimeout, members.Latency()),
	}
	pings := keepalive.ClientParameters{Time: pingInterval, Timeout: latency.Extend(pingTimeout, members.Latency())}
	return grpc.NewClient("passthrough:///member",
		grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(connectParams),
		grpc.WithKeepaliveParams(pings),
		grpc.WithIdleTimeout(unusedTimeout),
		grpc.WithStaticStreamWindowSize(httpd.StreamWindowBytes),
		grpc.WithStaticConnWindowSize(connWindowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
	)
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

// ProxyCall implements etcdv3.Proxy. A read is retried on another member if its connection breaks or its member
// becomes sick. A stream then ends with the status Unavailable, after which clients reopen it.
func (a *Agent) ProxyCall(ctx context.Context, c *etcdv3.RawCall) error {
	members := a.members()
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
		candidates, err := a.balancer.order(members, placement{affinity: c.Conn.Affinity(), overTLS: c.Caller.OverTLS})
		switch {
		case err != nil:
			return status.Error(codes.Unavailable, err.Error())
		case len(candidates) == 0:
			return status.Error(codes.Unavailable, a.node.UnavailableReason())
		case time.Since(began) > proxyTimeout:
			return node.ErrNoLeader
		}
		for _, member := range candidates {
			if done, err := a.proxyCallOnce(ctx, c, member); done {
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
	if c.Caller.Certified != "" {
		md.Set(etcdv3.MetadataClientName, url.PathEscape(c.Caller.Certified))
	}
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

// proxyCallOnce proxies the call to a member. done is false if the call may be retried on another member.
func (a *Agent) proxyCallOnce(ctx context.Context, c *etcdv3.RawCall, member *upstream) (done bool, _ error) {
	conn, err := a.grpcConns.get(connKey{client: c.Conn, member: member}, a.node.Upstream())
	if err != nil {
		return true, err
	}
	attempt, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	movable := !c.Write && !c.Download
	defer a.balancer.attach(member, movable, cancel)()
	stream, err := conn.NewStream(attempt, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, c.Method)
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
		err := stream.RecvMsg(&response)
		// Clients abandon a watch after "no leader", which is not warranted if only this member has none.
		lostLeader := c.LongRunning && errors.Is(err, rpctypes.ErrGRPCNoLeader) && a.balancer.hasAlternative(member)
		if lostLeader || (err != nil && errors.Is(context.Cause(attempt), errMemberSick)) {
			err = status.Error(codes.Unavailable, errMemberSick.Error())
		}
		if err != nil {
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
