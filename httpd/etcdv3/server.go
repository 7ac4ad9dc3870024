package etcdv3

import (
	"cmp"
	"context"
	"io"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
	"holdfast/node"
)

// DefaultProgressInterval is the default of Config.ProgressInterval, and MinProgressInterval its minimum.
const (
	DefaultProgressInterval = 5 * time.Second
	MinProgressInterval     = 100 * time.Millisecond
)

const (
	// maxMessageBytes is the limit above which gRPC rejects a request without reading it. It is the same as in etcd.
	maxMessageBytes = mvcc.MaxRequestBytes + 512<<10
	// maxStreams limits the concurrent calls of a connection. The memory limit bounds the calls of all connections.
	maxStreams = 16384
	// minPingInterval is how often a client may send keepalive pings, as in etcd.
	minPingInterval = 5 * time.Second
	// streamWindowBytes and connWindowBytes are HTTP/2's flow control windows. Fixed sizes save the pings with which gRPC
	// would estimate them.
	streamWindowBytes = 64 << 10
	connWindowBytes   = 4 << 20
	// workers is the number of goroutines that are reused for calls, which saves growing a new stack for each.
	workers = 128
	// maxScans limits the ranges that are read concurrently. Their memory counts against the limit only once they are read.
	maxScans = 16
	// leaderlessTimeouts is the number of election timeouts after which a stream that requires a leader ends, as in etcd.
	leaderlessTimeouts = 3
)

// Config configures the API. The zero value selects the defaults.
type Config struct {
	// ProgressInterval is the time between the progress notifications of an idle watch that requested them.
	ProgressInterval time.Duration
}

// API returns the v3 API of a node.
func API(n *node.Node, cfg Config) *httpd.API {
	cfg.ProgressInterval = cmp.Or(cfg.ProgressInterval, DefaultProgressInterval)
	return &httpd.API{GRPC: func(limits httpd.Limits) httpd.GRPCServer { return newServer(n, cfg, limits) }}
}

type server struct {
	*grpc.Server
	node    *node.Node
	cfg     Config
	methods map[string]method
	scans   *semaphore.Weighted // see maxScans
	// stopping is done when streams must end.
	stopping context.Context //nolint:containedctx // the lifetime of the server
	stop     context.CancelFunc
}

func newServer(n *node.Node, cfg Config, limits httpd.Limits) *server {
	s := &server{node: n, cfg: cfg, methods: methods(), scans: semaphore.NewWeighted(maxScans)}
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.Server = grpc.NewServer(
		grpc.UnknownServiceHandler(s.handle), grpc.ForceServerCodecV2(codec{}), grpc.NumStreamWorkers(workers),
		grpc.MaxRecvMsgSize(maxMessageBytes), grpc.MaxHeaderListSize(httpd.MaxHeadBytes), grpc.MaxConcurrentStreams(maxStreams),
		grpc.StaticStreamWindowSize(streamWindowBytes), grpc.StaticConnWindowSize(connWindowBytes),
		grpc.ConnectionTimeout(limits.HeadTimeout), grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: limits.IdleTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval, PermitWithoutStream: true}),
	)
	return s
}

// GracefulStop implements httpd.GRPCServer.
func (s *server) GracefulStop() {
	s.stop()
	s.Server.GracefulStop()
}

// method is an entry in the table of methods.
type method struct {
	serve func(*call) error
	// write is true if the method may change the store, and stream if it may run indefinitely.
	write, stream bool
}

func methods() map[string]method {
	return map[string]method{
		"/etcdserverpb.KV/Range":       {serve: unary(serveRange)},
		"/etcdserverpb.KV/RangeStream": {serve: unary(serveRangeStream), stream: true},
		"/etcdserverpb.KV/Put":         {serve: unary(servePut), write: true},
		"/etcdserverpb.KV/DeleteRange": {serve: unary(serveDeleteRange), write: true},
		"/etcdserverpb.KV/Txn":         {serve: unary(serveTxn), write: true},
		"/etcdserverpb.KV/Compact":     {serve: unary(serveCompact), write: true},

		"/etcdserverpb.Watch/Watch": {serve: serveWatch, stream: true},

		"/etcdserverpb.Lease/LeaseGrant":      {serve: unary(serveGrant), write: true},
		"/etcdserverpb.Lease/LeaseRevoke":     {serve: unary(serveRevoke), write: true},
		"/etcdserverpb.Lease/LeaseKeepAlive":  {serve: serveKeepAlive, stream: true},
		"/etcdserverpb.Lease/LeaseTimeToLive": {serve: unary(serveTimeToLive)},
		"/etcdserverpb.Lease/LeaseLeases":     {serve: unary(serveLeases)},

		"/etcdserverpb.Cluster/MemberList": {serve: unary(serveMemberList)},
		"/etcdserverpb.Maintenance/Status": {serve: unary(serveStatus)},
		"/etcdserverpb.Maintenance/Alarm":  {serve: unary(serveAlarm)},
	}
}

// call is a call in progress.
type call struct {
	server *server
	method method
	stream grpc.ServerStream
	ctx    context.Context //nolint:containedctx // of the stream
	conn   *httpd.GRPCConn
	member *node.Member
	// needsLeader is set if the client has sent the require-leader metadata.
	needsLeader bool
	held        int // see hold
}

// handle serves every call.
func (s *server) handle(_ any, stream grpc.ServerStream) (err error) {
	began, ctx := time.Now(), stream.Context()
	name, _ := grpc.Method(ctx)
	from, _ := peer.FromContext(ctx)
	m, known := s.methods[name]
	c := &call{server: s, method: m, stream: stream, ctx: ctx, conn: httpd.GRPCConnAt(from.LocalAddr), member: s.node.Member()}
	c.conn.BeginCall()
	defer func() {
		if recovered := recover(); recovered != nil {
			c.conn.LogPanic(recovered)
			err = status.Error(codes.Internal, "internal error; see this member's log")
		}
		if httpd.IsDenial(err) {
			c.conn.AuditDenied(name)
		}
		err = statusOf(err)
		outcome, took := httpd.GRPCOutcome{Method: name, Code: status.Code(err).String()}, time.Since(began)
		if !known {
			outcome.Method = "other"
		}
		if m.stream {
			took = 0
		}
		c.conn.Hold(-c.held)
		c.conn.EndCall(outcome, took)
	}()
	values := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)
	c.needsLeader = len(values) > 0 && values[0] == rpctypes.MetadataHasLeader
	switch {
	case !known:
		return status.Errorf(codes.Unimplemented, "holdfast does not implement %.200s; see docs/etcd-v3.md", name)
	case s.node.State() == node.ClientAgent:
		return status.Error(codes.Unavailable, "client agents do not proxy the v3 API; connect to a member")
	case c.member == nil:
		return status.Error(codes.Unavailable, s.node.UnavailableReason())
	case c.needsLeader && !c.hasLeader():
		return node.ErrNoLeader
	}
	return m.serve(c)
}

// hold is like [httpd.GRPCConn.Hold], but releases the memory when the call ends.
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

// receive reads the next request of a call, and estimates the memory that serving it takes. The error is io.EOF after the last one.
func receive[R any, P request[R]](c *call) (_ P, bytes int, _ error) {
	in := incoming{message: P(new(R))}
	if err := c.stream.RecvMsg(&in); err != nil {
		return nil, 0, err
	}
	return in.message.(P), in.memory, in.rejection
}

// unary adapts the handler of a method with a single request.
func unary[R any, P request[R]](serve func(*call, P) error) func(*call) error {
	return func(c *call) error {
		r, size, err := receive[R, P](c)
		if err == io.EOF { //nolint:errorlint // gRPC never wraps it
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
// The context is done when the stream must end, and its cause is the error to return: the request was invalid, the client
// is gone, the server is stopping, or the leader that the client requires is missing. The goroutines end with the call.
func receiveAll[R any, P request[R], T any](c *call, capacity int, convert func(P) T) (<-chan T, context.Context) {
	ctx, end := context.WithCancelCause(c.ctx)
	requests := make(chan T, capacity)
	go func() {
		for {
			r, _, err := receive[R, P](c)
			if err == io.EOF { //nolint:errorlint // gRPC never wraps it
				close(requests)
				return
			} else if err != nil {
				end(err)
				return
			}
			select {
			case requests <- convert(r):
			case <-ctx.Done():
				return
			}
		}
	}()
	go func() { end(c.awaitEnd(ctx)) }()
	return requests, ctx
}

// awaitEnd blocks until ctx is done or the member can no longer serve the stream, and returns the reason. Clients reopen
// a stream only after the status Unavailable.
func (c *call) awaitEnd(ctx context.Context) error {
	var ticks <-chan time.Time
	if c.needsLeader {
		ticker := time.NewTicker(c.member.ElectionTimeout())
		defer ticker.Stop()
		ticks = ticker.C
	}
	for leaderless := 0; leaderless < leaderlessTimeouts; {
		select {
		case <-ticks:
			if leaderless++; c.hasLeader() {
				leaderless = 0
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-c.server.stopping.Done():
			return node.ErrStopped
		case <-c.member.Stopped():
			return node.ErrStopped
		}
	}
	return node.ErrNoLeader
}
