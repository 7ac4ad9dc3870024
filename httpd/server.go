package httpd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/antfly"
	"holdfast/httpd/consul"
	"holdfast/httpd/credentials"
	"holdfast/httpd/proxy"
	"holdfast/httpd/redis"
	"holdfast/node/backup"
	"holdfast/node/keystore"
	"holdfast/node/logs"
	"holdfast/node/replica"
	"holdfast/transport"
	"holdfast/transport/fair"
)

// DefaultVersion is the etcd release whose behaviour this package copies.
const DefaultVersion = "3.4.23"

// Limits are the limits that can be configured. Zero values stand for the defaults in limits.go:
// DefaultMaxConns and so on.
type Limits struct {
	MaxConns        int
	MaxClientMemory uint64 // bytes
	// MaxRestoreBytes is the largest state that may be restored, uncompressed. 0 stands for no limit.
	MaxRestoreBytes                                     uint64
	HeadTimeout, BodyTimeout, IdleTimeout, WriteTimeout time.Duration
}

func (l Limits) withDefaults() Limits {
	if l.MaxConns <= 0 {
		l.MaxConns = DefaultMaxConns
	}
	if l.MaxClientMemory == 0 {
		l.MaxClientMemory = DefaultMaxClientMemory
	}
	for _, d := range []struct {
		value    *time.Duration
		standard time.Duration
	}{
		{&l.HeadTimeout, DefaultHeadTimeout}, {&l.BodyTimeout, DefaultBodyTimeout},
		{&l.IdleTimeout, DefaultIdleTimeout}, {&l.WriteTimeout, DefaultWriteTimeout},
	} {
		if *d.value <= 0 {
			*d.value = d.standard
		}
	}
	return l
}

// deadlineSlack returns a small part of the shortest timeout. A deadline may pass earlier than asked
// for by up to this much, which saves most of the system calls that set a deadline.
func (l Limits) deadlineSlack() time.Duration {
	return min(l.HeadTimeout, l.BodyTimeout, l.IdleTimeout, l.WriteTimeout) / 16
}

// Config configures a server.
type Config struct {
	// Replica is the replica of this member. Without it SetReplica is called later.
	Replica *replica.Replica
	// Network connects to other members, which answer requests until this member has caught up after
	// its start. If it is nil, no requests are proxied.
	Network transport.Network
	// TLSNetwork does the same for members whose client URLs begin with https. It may be nil.
	TLSNetwork transport.Network
	// Version is the etcd release that /version returns. Clients expect three numbers. The default is
	// DefaultVersion.
	Version string
	// Build is the version of holdfast, for the header X-Holdfast-Version of /version. If it is empty,
	// there is no such header.
	Build string
	// Revision is the commit of which holdfast was built, for Consul's API.
	Revision string
	// TempDir is the directory for the archive of a restore while it is checked. Without it there are no
	// restores.
	TempDir string
	// ClientMetrics makes /metrics answer on the client port, too.
	ClientMetrics bool
	Limits        Limits
	// Secrets are those of this node. A server with an agent needs them.
	Secrets *keystore.Keystore
	// Backups are the places for backups. The zero value allows none.
	Backups backup.Locations
	// OwnerFile is where somebody proves that he owns the data of this member: see credentials.ProveOwner. Without it
	// nobody can.
	OwnerFile string
	// CertificateUsers makes the common name of a client's certificate the name of a user.
	CertificateUsers bool
	// Browsers limits what web pages can do.
	Browsers BrowserPolicy
	// Bootstrap is for Redis Enterprise's bootstrap API.
	Bootstrap redis.Config
	// Audit receives a line for each request that manages the cluster or is refused. If it is nil, there are none.
	Audit io.Writer
	// Log receives messages for the operator. If it is nil, they are discarded.
	Log *logs.Logger
}

// Server serves the HTTP APIs of one member. Its methods may be called from
// any goroutine.
type Server struct {
	replica     *replica.Replica // set before hasReplica
	hasReplica  atomic.Bool
	networks    proxy.Networks
	proxyClient *proxy.Client // nil without a network
	version     string
	build       string
	revision    string
	uploads     uploads
	limits      Limits
	secrets     *keystore.Keystore
	log         *logs.Logger
	clusterID   []byte
	// deadlineSlack is limits.deadlineSlack(), computed once.
	deadlineSlack time.Duration

	http *fasthttp.Server
	ops  *fasthttp.Server

	clientRoutes, opsRoutes []route
	browsers                BrowserPolicy
	credentials             *credentials.Checker
	ownerFile               string
	certificateUsers        bool
	audit                   *audit // nil without an audit log

	getsSuccess, getsFail          atomic.Uint64
	requests, opsRequests          requestCounts
	snapshots                      snapshotSlots
	refusedConns                   refusedConns
	clientMemory                   *clientMemory
	vouchers, scrapes, stateHashes *fair.Queue
	usageScans                     *fair.Queue
	latency                        [len(Methods)]replica.TimeHistogram
	started                        time.Time
	metrics                        fasthttp.RequestHandler
	consul                         atomic.Pointer[consul.Handler]  // nil until SetAgent
	bootstrap                      atomic.Pointer[redis.Bootstrap] // the same, and on a client agent
	bootstrapConfig                redis.Config
	antfly                         atomic.Pointer[antfly.Handler] // the same
	backups                        *backup.Backups
	restores                       *backup.Restores

	lastNumber         atomic.Uint64 // of a serverConn
	longPolls, streams atomic.Int64  // watches that wait for an event
	stage              atomic.Int32  // of a shutdown; set with mu held

	mu                  sync.Mutex
	conns               map[*serverConn]struct{}
	clientPort, opsPort port
	hijacked            int           // connections that are hijacked, or about to be
	changed             chan struct{} // gets a token when conns or hijacked decreases
	listeners           []net.Listener
}

// New makes a server; Serve and ServeOps start it.
func New(cfg Config) *Server {
	s := &Server{
		networks: proxy.Networks{HTTP: cfg.Network, HTTPS: cfg.TLSNetwork}, version: cfg.Version, build: cfg.Build, revision: cfg.Revision, limits: cfg.Limits.withDefaults(), log: cfg.Log,
		clientRoutes: clientRoutes(), opsRoutes: opsRoutes(), browsers: cfg.Browsers, credentials: credentials.NewChecker(),
		conns: map[*serverConn]struct{}{}, changed: make(chan struct{}, 1), secrets: cfg.Secrets, ownerFile: cfg.OwnerFile, certificateUsers: cfg.CertificateUsers, bootstrapConfig: cfg.Bootstrap,
	}
	if cfg.Audit != nil {
		s.audit = &audit{to: cfg.Audit}
	}
	s.backups = &backup.Backups{Locations: cfg.Backups, Version: cfg.Build, Logf: s.log.Warnf}
	s.restores = &backup.Restores{Locations: cfg.Backups, MaxBytes: s.limits.MaxRestoreBytes, Logf: s.log.Warnf}
	if cfg.ClientMetrics {
		s.clientRoutes = append(s.clientRoutes, metricsRoute)
	}
	if s.version == "" {
		s.version = DefaultVersion
	}
	s.clientMemory = newClientMemory(s.limits.MaxClientMemory)
	s.clientPort.limit, s.opsPort.limit = s.limits.MaxConns, MaxOpsConns
	s.vouchers, s.scrapes, s.stateHashes = newVoucherQueue(), newOpsQueue(), newOpsQueue()
	for i := range s.latency {
		s.latency[i] = replica.NewTimeHistogram()
	}
	s.usageScans, s.started = newOpsQueue(), time.Now()
	s.deadlineSlack = s.limits.deadlineSlack()
	s.http = s.newHTTP(s.handle, &s.requests)
	s.ops = s.newHTTP(s.handleOps, &s.opsRequests)
	s.ops.HeaderReceived = ignoreBody
	// By default fasthttp keeps buffers of any size, with their connection and in its pools.
	fasthttp.SetBodySizePoolLimit(maxKeptBody, maxPooled)
	s.uploads.open(cfg.TempDir)
	if cfg.Replica != nil {
		s.SetReplica(cfg.Replica)
	}
	return s
}

// SetReplica sets the replica of a server that was made without one. Until then only requests about
// this node are served: see route.local.
func (s *Server) SetReplica(r *replica.Replica) {
	s.replica = r
	s.clusterID = strconv.AppendUint(nil, r.Status().ClusterID, 16)
	if s.secrets != nil {
		s.secrets.SetReplica(r)
	}
	if s.networks.HTTP != nil {
		s.proxyClient = s.newProxyClient()
	}
	s.hasReplica.Store(true)
	go antfly.CarryOnRestores(r, s.restores)
}

// Replica returns the replica, or nil as long as there is none.
func (s *Server) Replica() *replica.Replica {
	if s.hasReplica.Load() {
		return s.replica
	}
	return nil
}

func (s *Server) newHTTP(handler fasthttp.RequestHandler, counts *requestCounts) *fasthttp.Server {
	return &fasthttp.Server{
		Handler: s.recoverAndCount(handler, counts),
		ErrorHandler: func(ctx *fasthttp.RequestCtx, err error) {
			ctx.Request.ReleaseBody(maxKeptBody)
			s.badRequest(ctx, err)
			counts.countMalformed(ctx.Response.StatusCode())
		},
		HeaderReceived: s.headReceived,
		ConnState:      onConnState,
		Logger:         discardLogger{},
		// Our own limits apply first. The handler of an evicted connection may still be running.
		Concurrency:                  2 * (s.limits.MaxConns + MaxOpsConns),
		ReadBufferSize:               MaxHeadBytes,
		MaxRequestBodySize:           MaxBodyBytes,
		ReadTimeout:                  s.limits.HeadTimeout,
		WriteTimeout:                 s.limits.WriteTimeout,
		IdleTimeout:                  s.limits.IdleTimeout,
		MaxIdleWorkerDuration:        idleWorkerTime,
		DisablePreParseMultipartForm: true,
		NoDefaultServerHeader:        true,
		NoDefaultContentType:         true,
		LazyRequestTime:              true,
		SecureErrorLogMessage:        true,
	}
}

// headReceived is fasthttp's callback between the head and the body of a request. A body that may not
// fit into one read with the head gets a timeout of its own.
func (s *Server) headReceived(h *fasthttp.RequestHeader) (c fasthttp.RequestConfig) {
	normalizeExpect(h)
	if isUpload(h) {
		hideBody(h)
		return c
	}
	const chunked = -1
	if n := h.ContentLength(); n > MaxHeadBytes || n == chunked {
		c.ReadTimeout = s.limits.BodyTimeout
	}
	return c
}

// ignoreBody is headReceived for the ops port, which reads no bodies. The connection closes after a request that has one.
func ignoreBody(h *fasthttp.RequestHeader) (c fasthttp.RequestConfig) {
	const chunked = -1
	if n := h.ContentLength(); n > 0 || n == chunked {
		h.SetContentLength(0)
		h.SetConnectionClose()
	}
	normalizeExpect(h)
	return c
}

// discardLogger discards fasthttp's messages. They are about faulty requests, with which any client
// could fill the log.
type discardLogger struct{}

// Printf implements fasthttp.Logger.
func (discardLogger) Printf(string, ...any) {}

// Serve serves clients until Shutdown, and then returns nil, or until the listener fails. It closes the
// listener. It may be called for several listeners.
func (s *Server) Serve(ln net.Listener) error {
	return s.serve(s.http, &listener{s.withReserve(ln, &s.clientPort.refused), s, &s.clientPort})
}

// ServeOps serves the ops port in the same way.
func (s *Server) ServeOps(ln net.Listener) error {
	return s.serve(s.ops, &listener{s.withReserve(ln, &s.opsPort.refused), s, &s.opsPort})
}

func (s *Server) serve(server *fasthttp.Server, ln net.Listener) error {
	s.mu.Lock()
	stopped := s.stopping()
	s.listeners = append(s.listeners, ln)
	s.mu.Unlock()
	if stopped {
		return ln.Close()
	}
	if err := server.Serve(ln); err != nil && !s.stopping() {
		return fmt.Errorf("serve %v: %w", ln.Addr(), err)
	}
	return nil
}

// recoverAndCount wraps a handler. It answers 500 after a panic, so that only one request fails, and
// counts the response.
func (s *Server) recoverAndCount(handler fasthttp.RequestHandler, counts *requestCounts) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		c, ok := ctx.Conn().(*fasthttpConn)
		if ok {
			c.writesKey.Store(!ctx.IsGet() && bytes.HasPrefix(ctx.Request.Header.RequestURI(), []byte("/v2/keys")))
		}
		if ok && !c.beginRequest() {
			return
		}
		defer func() {
			if fault := recover(); fault != nil {
				s.logPanic(fault)
				ctx.Response.Reset()
				plainError(ctx, fasthttp.StatusInternalServerError, "internal error; see this member's log")
				ctx.SetConnectionClose()
			}
			if s.stopping() {
				ctx.SetConnectionClose()
			}
			if ok && !ctx.IsGet() && !ctx.IsHead() {
				now := time.Now()
				c.answerBy = now.Add(answerTime)
				// fasthttp holds back the answer to a pipelined request while the next one is incomplete.
				// With a deadline from the handler it does not. The client of a change must not wait for
				// that, or lose the answer if the next request never comes.
				_ = ctx.SetWriteDeadline(now.Add(s.limits.WriteTimeout)) // this connection's method returns no error
			}
			if ok && !ctx.Hijacked() {
				c.setIdle()
			}
			counts.count(ctx)
			ctx.Request.ReleaseBody(maxKeptBody) // it is not counted while the client reads the response
		}()
		if ok && !c.setOrigin(proxy.OriginOf(&ctx.Request.Header)) {
			plainError(ctx, fasthttp.StatusServiceUnavailable, tooManyConnsText)
			ctx.SetConnectionClose()
			return
		}
		if len(ctx.Request.Header.PeekCanonical(headerExpect)) > 0 && !expectsContinue(&ctx.Request.Header) {
			ctx.SetStatusCode(fasthttp.StatusExpectationFailed)
			ctx.SetConnectionClose()
			return
		}
		handler(ctx)
	}
}

func (s *Server) logPanic(fault any) {
	s.log.Panic("panic while serving a request", fault)
}

// badRequest answers a request that fasthttp could not read, or not in time.
func (s *Server) badRequest(ctx *fasthttp.RequestCtx, err error) {
	var tooLong *fasthttp.ErrSmallBuffer
	var slow net.Error
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		s.setCORS(ctx)
		ctx.SetStatusCode(fasthttp.StatusRequestEntityTooLarge)
		ctx.Response.Header.SetContentType(typeJSON)
		setUint(&ctx.Response.Header, headerEtcdIndex, 0)
		ctx.Response.SetBody(appendError(nil, newError(codeInvalidForm, fmt.Sprintf("the request body is longer than %d bytes", MaxBodyBytes))))
	case errors.As(err, &tooLong):
		plainError(ctx, fasthttp.StatusRequestHeaderFieldsTooLarge,
			fmt.Sprintf("431 the request line and headers exceed %d bytes; shorten them", MaxHeadBytes))
	case errors.Is(err, fasthttp.ErrUnsupportedTransferEncoding):
		malformed(ctx)
		ctx.SetStatusCode(fasthttp.StatusNotImplemented)
		ctx.Response.SetBodyString("Unsupported transfer encoding")
	case errors.Is(err, fasthttp.ErrTimeout) || errors.As(err, &slow) && slow.Timeout():
		if s.stage.Load() >= stageRejectPartial {
			plainError(ctx, fasthttp.StatusServiceUnavailable, "503 this member is shutting down: the request was not processed; try another member")
			return
		}
		plainError(ctx, fasthttp.StatusRequestTimeout,
			fmt.Sprintf("408 request timed out: the limit is %v for the headers, plus %v for a large body", s.limits.HeadTimeout, s.limits.BodyTimeout))
	default:
		malformed(ctx)
	}
}
