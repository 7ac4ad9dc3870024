package etcdv3

import (
	"cmp"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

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
	// streamWindowBytes and connWindowBytes are HTTP/2's flow control windows. Fixed sizes avoid the pings that gRPC
	// sends to size them dynamically.
	streamWindowBytes = 64 << 10
	connWindowBytes   = 4 << 20
	// workers is the number of goroutines that are reused for calls, which saves growing a new stack for each.
	workers = 128
	// maxScans limits the ranges that are read concurrently. Their memory counts against the limit only once they are read.
	maxScans = 16
	// maxDecodes limits the requests of at least largeRequestBytes that are decoded concurrently. Decoding can take many
	// times the memory of the request, and happens before it is authorized.
	maxDecodes        = 4
	largeRequestBytes = 4 << 10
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
	s := &server{node: n, cfg: cfg, scans: semaphore.NewWeighted(maxScans), decodes: semaphore.NewWeighted(maxDecodes)}
	return &httpd.API{Routes: s.gatewayRoutes(), Etcd: true, GRPC: s.newGRPCServer}
}

// server holds the state that all calls share.
type server struct {
	node      *node.Node
	cfg       Config
	scans     *semaphore.Weighted // see maxScans
	decodes   *semaphore.Weighted // see maxDecodes
	upstreams upstreams
}

// methodsByName indexes Methods.
var methodsByName = sync.OnceValue(func() map[string]*Method {
	index := map[string]*Method{}
	for _, m := range Methods() {
		index[m.Name] = &m
	}
	return index
})

func (s *server) newGRPCServer(limits httpd.Limits) httpd.GRPCServer {
	return grpc.NewServer(
		grpc.UnknownServiceHandler(s.serveGRPC), grpc.ForceServerCodecV2(codec{}), grpc.NumStreamWorkers(workers),
		grpc.MaxRecvMsgSize(maxMessageBytes), grpc.MaxHeaderListSize(httpd.MaxHeadBytes), grpc.MaxConcurrentStreams(maxStreams),
		grpc.StaticStreamWindowSize(streamWindowBytes), grpc.StaticConnWindowSize(connWindowBytes),
		grpc.ConnectionTimeout(limits.HeadTimeout), grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: limits.IdleTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval, PermitWithoutStream: true}),
	)
}

// serveGRPC serves every call that arrives over HTTP/2.
func (s *server) serveGRPC(_ any, stream grpc.ServerStream) error {
	ctx := stream.Context()
	name, _ := grpc.Method(ctx)
	from, _ := peer.FromContext(ctx)
	c := &call{server: s, method: methodsByName()[name], stream: stream, ctx: ctx, conn: httpd.CallConnAt(from.LocalAddr)}
	if c.method == nil {
		c.method = unimplemented(name)
	}
	c.caller = c.conn.Caller()
	c.readMetadata(func(key string) string {
		if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
			return values[0]
		}
		return ""
	})
	return c.run()
}
