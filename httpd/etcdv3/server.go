package etcdv3

import (
	"cmp"
	"context"
	"io"
	"sync"
	"time"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
)

// DefaultProgressInterval is the default of Config.ProgressInterval, and MinProgressInterval its minimum.
const (
	DefaultProgressInterval = 5 * time.Second
	MinProgressInterval     = 100 * time.Millisecond
)

// DefaultMinPingInterval is the default of Config.MinPingInterval, as in etcd.
const DefaultMinPingInterval = 5 * time.Second

const (
	// messageSlackBytes is the amount by which a request must exceed the limit for gRPC to reject it without reading
	// it. It is the same as in etcd.
	messageSlackBytes = 512 << 10
	// connWindowBytes is HTTP/2's flow control window for a connection. Fixed windows avoid the pings that gRPC sends to
	// size them dynamically.
	connWindowBytes = 4 << 20
	// readBufferBytes is the buffer that every connection has, even while it is idle. Larger reads bypass it.
	readBufferBytes = 8 << 10
	// workers is the number of goroutines that are reused for calls, which saves growing a new stack for each.
	workers = 128
)

// Config configures the API. The zero value selects the defaults.
type Config struct {
	// ProgressInterval is the time between the progress notifications of an idle watch that requested them.
	ProgressInterval time.Duration
	// MaxStreams limits the concurrent calls of a gRPC connection. By default, only the server's memory does.
	MaxStreams uint32
	// MinPingInterval is how often a client may send keepalive pings. A client that sends them more often is
	// disconnected.
	MinPingInterval time.Duration
	// PingInterval is the time after which the server pings a silent client, and PingTimeout is how long it waits for
	// the response before it closes the connection. The defaults are 2 hours and 20 seconds.
	PingInterval, PingTimeout time.Duration
	// WriteSnapshot writes the response to the Snapshot method, which is an etcd database file. If it is nil, the method
	// is not implemented.
	WriteSnapshot func(context.Context, io.Writer, *node.Snapshot) error
}

// ServerLimits returns the minimum limits with which an httpd.Server can serve every request within the given v3
// limits.
func ServerLimits(limits mvcc.Limits) httpd.Limits {
	const elementJSONBytes = 64
	// Base64 adds a third, and some clients escape its slashes.
	body := max(limits.RequestBytes*3/2+elementJSONBytes*limits.TxnElements(), httpd.DefaultMaxBodyBytes)
	request := body + requestMemory(limits.RequestBytes, limits.TxnElements())
	// One connection may use half of the memory limit.
	return httpd.Limits{MaxBodyBytes: body, MaxClientMemory: 2 * uint64(request)}
}

// API returns the v3 API of a node. proxy may be nil unless the node is a client agent.
func API(n *node.Node, proxy Proxy, cfg Config) *httpd.API {
	cfg.ProgressInterval = cmp.Or(cfg.ProgressInterval, DefaultProgressInterval)
	cfg.MinPingInterval = cmp.Or(cfg.MinPingInterval, DefaultMinPingInterval)
	s := &server{node: n, proxy: proxy, cfg: cfg, limits: n.V3Limits()}
	return &httpd.API{Routes: s.gatewayRoutes(), Etcd: true, GRPC: s.newGRPCServer, GRPCOverHTTP1: s.serveHTTP1}
}

// server holds the state that all calls share.
type server struct {
	node     *node.Node
	proxy    Proxy // may be nil
	cfg      Config
	limits   mvcc.Limits
	renewals renewalPacer
}

// methodsByName indexes Methods.
var methodsByName = sync.OnceValue(func() map[string]*Method {
	index := map[string]*Method{}
	for _, m := range Methods() {
		index[m.Name] = &m
	}
	return index
})

// newGRPCServer returns a gRPC server without registered services, which passes every call to serveGRPC.
func (s *server) newGRPCServer(limits httpd.Limits) httpd.GRPCServer {
	return grpc.NewServer(
		grpc.UnknownServiceHandler(s.serveGRPC),
		grpc.ReadBufferSize(readBufferBytes),
		grpc.InTapHandle(acceptCall),
		grpc.ForceServerCodecV2(codec{}),
		grpc.NumStreamWorkers(workers),
		grpc.MaxRecvMsgSize(maxMessageBytes(s.limits)),
		//lint:ignore SA1019 Its replacement is global, so it would also change the other servers and clients of a program.
		grpc.RPCDecompressor(deferredGzip{}),
		grpc.MaxHeaderListSize(httpd.MaxHeadBytes),
		grpc.MaxConcurrentStreams(s.cfg.MaxStreams),
		grpc.StaticStreamWindowSize(httpd.StreamWindowBytes),
		grpc.StaticConnWindowSize(connWindowBytes),
		grpc.ConnectionTimeout(limits.HeadTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: limits.IdleTimeout,
			Time:              s.cfg.PingInterval,
			Timeout:           s.cfg.PingTimeout,
		}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime:             s.cfg.MinPingInterval,
			PermitWithoutStream: true,
		}),
	)
}

// headerKey is the context key of a call's metadata.MD, whose keys are in lowercase.
type headerKey struct{}

var errConnClosed = status.Error(codes.Unavailable, "the connection is closed")

// acceptCall runs before gRPC starts a goroutine for a call. One read can deliver hundreds of calls, which gRPC would start
// even after their connection has been closed to free memory.
//
// It adds the call's metadata to its context, because the accessors of package metadata copy or search all of it.
func acceptCall(ctx context.Context, info *tap.Info) (context.Context, error) {
	from, _ := peer.FromContext(ctx)
	if httpd.CallConnAt(from.LocalAddr).Context().Err() != nil {
		return ctx, errConnClosed
	}
	return context.WithValue(ctx, headerKey{}, info.Header), nil
}

// metadataBytes estimates the memory of a call's metadata.
func metadataBytes(header metadata.MD) (bytes int) {
	const fieldBytes = 96 // a map entry and a slice
	for key, values := range header {
		for _, value := range values {
			bytes += fieldBytes + len(key) + len(value)
		}
	}
	return bytes
}

// serveGRPC serves every call that arrives over HTTP/2.
func (s *server) serveGRPC(_ any, stream grpc.ServerStream) error {
	ctx := node.WithEarlyRejection(stream.Context())
	name, _ := grpc.Method(ctx)
	from, _ := peer.FromContext(ctx)
	c := &call{server: s, method: findMethod(name), stream: stream, ctx: ctx, conn: httpd.CallConnAt(from.LocalAddr)}
	c.caller = c.conn.Caller()
	header := ctx.Value(headerKey{}).(metadata.MD)
	c.metadataBytes = metadataBytes(header)
	c.readMetadata(func(key string) string {
		if values := header[key]; len(values) > 0 {
			return values[0]
		}
		return ""
	})
	return c.run()
}
