package httpd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"holdfast/internal/logs"
	"holdfast/node"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// Config configures a server. All fields are optional.
type Config struct {
	// Network connects to the client URLs of members, and TLSNetwork to those that begin with https. Only a client
	// agent needs them.
	Network, TLSNetwork transport.Network
	Limits              Limits
	// CertificateUsers treats the common name in a client's certificate as a user name.
	CertificateUsers bool
	// Browsers limits what web pages can do.
	Browsers BrowserPolicy
	// DisabledPaths lists path prefixes of the client port. Routes whose paths begin with one of them respond with 404.
	DisabledPaths []string
	// HTTPOnlyPaths lists the path prefixes of the routes that [Server.ServeHTTPOnly] serves.
	HTTPOnlyPaths []string
	// Audit receives a line of JSON for each request that manages the cluster or is denied.
	Audit io.Writer
	// Log receives messages for the operator.
	Log *logs.Logger
}

// Server serves a node's client port and operations port. Its methods are safe for concurrent use.
type Server struct {
	*connections
	agent     Agent // may be nil
	http, ops *fasthttp.Server

	apis                       []*API
	clientRoutes, opsRoutes    []Route
	serveGRPC                  Handler // see API.GRPCOverHTTP1
	uploadPaths, disabledPaths []string
	httpOnlyPaths              []string
	browsers                   BrowserPolicy

	requests, opsRequests requestCounts
	latency               [len(Methods)]node.TimeHistogram
	checks                checkCounts
	started               time.Time
	scans                 SplitQueue // see Request.AwaitScan
}

// New returns a server for n, which need not have started yet. Call Mount to add routes, and then Serve.
func New(n *node.Node, cfg Config) *Server {
	s := &Server{
		connections:   newConnections(n, &cfg),
		browsers:      cfg.Browsers,
		scans:         NewSplitQueue(),
		started:       time.Now(),
		disabledPaths: cfg.DisabledPaths,
		httpOnlyPaths: cfg.HTTPOnlyPaths,
	}
	if cfg.Audit != nil {
		s.audit = &audit{to: cfg.Audit, log: cfg.Log}
	}
	for i := range s.latency {
		s.latency[i] = node.NewTimeHistogram()
	}
	s.http = s.newHTTP(s.handle, &s.requests)
	s.http.StreamRequestBody = true // see fasthttpConn.receiveBody
	s.ops = s.newHTTP(s.handleOps, &s.opsRequests)
	s.ops.HeaderReceived = ignoreBody
	// By default, fasthttp retains buffers of any size in connections and pools.
	fasthttp.SetBodySizePoolLimit(maxKeptBody, MaxPooled)
	return s
}

// Limits returns Config.Limits, with defaults filled in.
func (s *Server) Limits() Limits { return s.limits }

// Log returns Config.Log.
func (s *Server) Log() *logs.Logger { return s.log }

// Serving returns a context that is canceled when the server begins to shut down.
func (s *Server) Serving() context.Context { return s.serving }

// newHTTP returns the fasthttp server for one port, which records its responses in counts.
func (s *Server) newHTTP(handler fasthttp.RequestHandler, counts *requestCounts) *fasthttp.Server {
	return &fasthttp.Server{
		Handler:        s.recoverAndCount(handler, counts),
		ErrorHandler:   func(ctx *fasthttp.RequestCtx, err error) { s.badRequest(ctx, err, counts) },
		HeaderReceived: s.headReceived,
		ConnState:      onConnState,
		Logger:         discardLogger{},
		// Allow more than the connection limits, because the handlers of evicted connections may still be running.
		Concurrency:                  2 * (s.limits.MaxConns + MaxOpsConns),
		ReadBufferSize:               MaxHeadBytes,
		MaxRequestBodySize:           s.limits.MaxBodyBytes,
		ReadTimeout:                  s.limits.HeadTimeout,
		WriteTimeout:                 s.limits.WriteTimeout,
		IdleTimeout:                  s.limits.IdleTimeout,
		MaxIdleWorkerDuration:        idleWorkerTimeout,
		DisablePreParseMultipartForm: true,
		NoDefaultServerHeader:        true,
		NoDefaultContentType:         true,
		LazyRequestTime:              true,
		SecureErrorLogMessage:        true,
	}
}

// headReceived is called by fasthttp after it has read a request's headers. It gives large bodies their own timeout.
func (s *Server) headReceived(h *fasthttp.RequestHeader) (config fasthttp.RequestConfig) {
	normalizeExpect(h)
	if s.streamsBody(h) {
		hideBody(h)
		return config
	}
	if length := h.ContentLength(); length > MaxHeadBytes || length == chunkedLength {
		config.ReadTimeout = s.limits.BodyTimeout
	}
	return config
}

// ignoreBody is headReceived for the ops port, which reads no bodies. The connection closes after a request that has
// one.
func ignoreBody(h *fasthttp.RequestHeader) (c fasthttp.RequestConfig) {
	if hasBody(h) {
		h.SetContentLength(0)
		h.SetConnectionClose()
	}
	normalizeExpect(h)
	return c
}

// discardLogger discards fasthttp's messages about malformed requests, which any client could use to flood the log.
type discardLogger struct{}

// Printf implements fasthttp.Logger.
func (discardLogger) Printf(string, ...any) {}

// Serve accepts client connections on ln until Shutdown is called or ln fails. It closes ln, and returns nil after a
// shutdown. It may be called for several listeners.
func (s *Server) Serve(ln net.Listener) error {
	return s.serve(s.http, &listener{
		Listener: s.withReserve(ln, &s.clientPort.refused),
		server:   s.connections,
		port:     &s.clientPort,
	})
}

// ServeHTTPOnly is like Serve, but serves neither gRPC nor the routes outside of Config.HTTPOnlyPaths.
func (s *Server) ServeHTTPOnly(ln net.Listener) error {
	return s.serve(s.http, &listener{
		Listener: s.withReserve(ln, &s.clientPort.refused),
		server:   s.connections,
		port:     &s.clientPort,
		httpOnly: true,
	})
}

// ServeOps is like Serve, but for the operations port.
func (s *Server) ServeOps(ln net.Listener) error {
	return s.serve(s.ops, &listener{
		Listener: s.withReserve(ln, &s.opsPort.refused),
		server:   s.connections,
		port:     &s.opsPort,
	})
}

// serve registers ln, so that a shutdown closes it, and serves it. If the shutdown has already begun, it closes ln
// immediately.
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

// recoverAndCount wraps a handler to count its responses and to turn a panic into status 500 for that request.
func (s *Server) recoverAndCount(handler fasthttp.RequestHandler, counts *requestCounts) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		conn, _ := ctx.Conn().(*fasthttpConn) // nil if the connection is not from our listener
		if conn != nil {
			if err := conn.receiveBody(&ctx.Request); err != nil {
				s.badRequest(ctx, err, counts)
				return
			}
			conn.writesKey.Store(!ctx.IsGet()) // handle clears this if the request is not for a key
		}
		defer func() {
			if recovered := recover(); recovered != nil {
				s.logPanic(recovered)
				ctx.Response.Reset()
				message := "internal error; see this member's log"
				if !ctx.IsGet() && !ctx.IsHead() {
					message = "outcome unknown: " + message
				}
				s.fail(ctx, fasthttp.StatusInternalServerError, message)
				ctx.SetConnectionClose()
			}
			s.endRequest(ctx, conn)
			counts.count(ctx)
			ctx.Request.ReleaseBody(maxKeptBody) // its memory is no longer counted
		}()
		s.checkAndServe(ctx, conn, handler)
	}
}

// checkAndServe calls handler, unless the connection has been evicted or the request has an unsupported Expect header.
// conn may be nil.
func (s *Server) checkAndServe(ctx *fasthttp.RequestCtx, conn *fasthttpConn, handler fasthttp.RequestHandler) {
	header := &ctx.Request.Header
	if conn != nil {
		admitted := conn.beginRequest() && conn.setOrigin(header.PeekCanonical(headerClient))
		if !admitted {
			// An evicted connection may still be open, and fasthttp would respond with 200 by default.
			s.fail(ctx, fasthttp.StatusServiceUnavailable, tooManyConnsText)
			ctx.SetConnectionClose()
			return
		}
	}
	if len(header.PeekCanonical(headerExpect)) > 0 && !expectsContinue(header) {
		ctx.SetStatusCode(fasthttp.StatusExpectationFailed)
		ctx.SetConnectionClose()
		return
	}
	handler(ctx)
}

// endRequest prepares the connection for sending the response, once the handler has returned. conn may be nil.
func (s *Server) endRequest(ctx *fasthttp.RequestCtx, conn *fasthttpConn) {
	if s.stopping() {
		ctx.SetConnectionClose()
	}
	if conn == nil {
		return
	}

	isWrite := !ctx.IsGet() && !ctx.IsHead()
	if isWrite {
		now := time.Now()
		conn.respondBy = now.Add(responseGrace)
		if conn.writesKey.Load() {
			conn.flushBy.Store(conn.respondBy.UnixNano())
		}
		// fasthttp buffers the response to a pipelined request while the next request is incomplete, unless the handler
		// sets a deadline. The response to a write must not depend on a request that may never arrive.
		_ = ctx.SetWriteDeadline(now.Add(s.limits.WriteTimeout)) // fasthttpConn.SetWriteDeadline never fails
	}
	if !ctx.Hijacked() {
		conn.setIdle()
	}
}

func (s *connections) logPanic(recovered any) {
	s.log.Panic("panic while serving a request", recovered)
}

// badRequest responds to a request that could not be parsed or timed out, and closes the connection.
func (s *Server) badRequest(ctx *fasthttp.RequestCtx, err error, counts *requestCounts) {
	defer func() { counts.countMalformed(ctx.Response.StatusCode()) }()
	ctx.SetConnectionClose()
	var tooLong *fasthttp.ErrSmallBuffer
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		s.setCORS(ctx)
		s.fail(ctx, fasthttp.StatusRequestEntityTooLarge,
			fmt.Sprintf("the request body is longer than %d bytes", s.limits.MaxBodyBytes))
	case errors.As(err, &tooLong):
		Error(ctx, fasthttp.StatusRequestHeaderFieldsTooLarge,
			fmt.Sprintf("431 the request line and headers exceed %d bytes; shorten them", MaxHeadBytes))
	case errors.Is(err, fasthttp.ErrUnsupportedTransferEncoding):
		rejectMalformed(ctx)
		ctx.SetStatusCode(fasthttp.StatusNotImplemented)
		ctx.Response.SetBodyString("Unsupported transfer encoding")
	case errors.Is(err, net.ErrClosed):
		// A connection that is being closed to admit another one, or to free memory, may still deliver the response.
		s.fail(ctx, fasthttp.StatusServiceUnavailable, tooManyConnsText)
	case isTimeout(err):
		if s.stage.Load() >= stageRejectPartial {
			s.fail(ctx, fasthttp.StatusServiceUnavailable,
				"503 this member is shutting down: the request was not processed; try another member")
			return
		}
		s.fail(ctx, fasthttp.StatusRequestTimeout,
			fmt.Sprintf("408 request timed out: the limit is %v for the headers, plus %v for a large body",
				s.limits.HeadTimeout, s.limits.BodyTimeout))
	default:
		rejectMalformed(ctx)
	}
}

func isTimeout(err error) bool {
	if errors.Is(err, fasthttp.ErrTimeout) {
		return true
	}
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}
