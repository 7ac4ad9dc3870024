package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"
	"holdfast/internal/invariant"
	"holdfast/transport"
	"holdfast/transport/link"
)

// maxCalls limits a server's concurrent calls. At the limit, the oldest call from the host with the most calls is
// canceled. Canceled handlers may be slow to return, so new calls are rejected while 2*maxCalls handlers are
// running.
const maxCalls = 256

var (
	errNotMember = errors.New("only members of this cluster may send this request")
	errBusy      = errors.New("too many calls are in progress")
)

// Caller identifies the peer that sent a request.
type Caller struct {
	Addr     net.Addr
	Identity transport.ClusterIdentity
	agent    bool // the caller presented a client agent certificate
}

// Server serves the methods of one service.
type Server struct {
	service  Service
	mux      *transport.Mux
	listener net.Listener
	timeout  time.Duration
	methods  map[string]method

	calls   callTable
	running atomic.Int64 // unlike calls, includes canceled handlers that have not returned yet
}

// method is a registered Method with its type parameters erased.
type method struct {
	access Access
	errors map[string]error
	call   func(context.Context, Caller, json.RawMessage) (any, error)
}

// NewServer returns a server for a service on the peer port. Connections are queued until [Server.Serve] is called. The
// timeout bounds each call, including the transfer of its messages.
func NewServer(service Service, mux *transport.Mux, timeout time.Duration) *Server {
	return &Server{
		service:  service,
		mux:      mux,
		listener: mux.Listener(service.Proto),
		timeout:  timeout,
		methods:  map[string]method{},
	}
}

// Handle registers the handler of the method. It must be called before [Server.Serve].
func (m Method[P, R]) Handle(s *Server, handler func(context.Context, Caller, P) (R, error)) {
	s.methods[m.Name] = method{
		access: m.Access,
		errors: m.Errors,
		call: func(ctx context.Context, from Caller, encoded json.RawMessage) (any, error) {
			var params P
			if err := json.Unmarshal(encoded, &params); err != nil {
				return nil, fmt.Errorf("invalid parameters for %s: %w", m.Name, err)
			}
			return handler(ctx, from, params)
		},
	}
}

// call is a request that is being served.
type call struct {
	cancel context.CancelFunc // also closes the connection
	share  *fair.Share[*call]
}

// Serve handles requests until ctx is done or the peer port is closed. It returns after all handlers have returned.
func (s *Server) Serve(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	stopCloseOnCancel := context.AfterFunc(ctx, func() { _ = s.listener.Close() })
	defer stopCloseOnCancel()

	for {
		conn, err := s.listener.Accept()
		if err != nil {
			return
		}
		callCtx, end, ok := s.begin(ctx, clientOf(conn))
		if !ok {
			_ = conn.Close() // the caller reports a missing response
			continue
		}
		wg.Go(func() {
			defer end()
			s.serveConn(callCtx, conn)
		})
	}
}

// ServeLinks also handles the requests that arrive over links, until ctx is done. It must be called before the links are
// started, and does not block.
func (s *Server) ServeLinks(ctx context.Context, links *link.Manager) {
	links.Handle(link.KindCall, func(req *link.Request) {
		if len(req.Payload) > s.service.MaxRequestBytes {
			req.Fail(fmt.Errorf("a request of %d bytes %w", len(req.Payload), link.ErrTooLarge))
			return
		}
		from := Caller{Addr: req.Link.RemoteAddr(), Identity: req.Link.Identity()}
		callCtx, end, ok := s.begin(ctx, fair.ClientAt(from.Addr))
		if !ok {
			req.Fail(errBusy)
			return
		}
		req.Go(func() {
			defer end()
			req.Respond(s.serveRequest(callCtx, from, req.Payload))
		})
	})
}

// begin admits a call unless too many are running. It returns the call's context, and a function that ends the call.
func (s *Server) begin(ctx context.Context, from fair.Client) (_ context.Context, end func(), ok bool) {
	if s.running.Add(1) > 2*maxCalls {
		s.running.Add(-1)
		return nil, nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	c := &call{cancel: cancel}
	s.calls.add(from, c)
	invariant.Check(func() error { return s.calls.verify(&s.running) })
	return ctx, func() {
		s.calls.remove(c)
		cancel()
		s.running.Add(-1)
	}, true
}

// clientOf returns the client whose share of the calls conn uses. All client agents count as a single host.
func clientOf(conn net.Conn) fair.Client {
	client := fair.ClientAt(conn.RemoteAddr())
	if transport.IsAgent(conn) {
		return fair.Client{Host: "agents", Origin: client.Host}
	}
	return client
}

// callTable tracks the calls in progress by client. It is safe for concurrent use.
type callTable struct {
	mu     sync.Mutex
	shares fair.Shares[*call]
}

// add registers a call. If the table is full, it first cancels the oldest call of the client with the most calls.
func (t *callTable) add(from fair.Client, c *call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.shares.Total() >= maxCalls {
		oldestFirst, _ := t.shares.Largest(from)
		for oldest := range oldestFirst {
			t.shares.Remove(oldest.share)
			oldest.cancel()
			break
		}
	}
	c.share = t.shares.Add(from, c, 1)
}

// remove unregisters a call, unless add has evicted it already.
func (t *callTable) remove(c *call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.shares.Remove(c.share)
}

// verify checks that no call outlives its handler.
func (t *callTable) verify(running *atomic.Int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	handlers := int(running.Load())
	if calls := t.shares.Total(); calls > min(handlers, maxCalls) {
		return fmt.Errorf("peer: %d calls are registered for %d handlers", calls, handlers)
	}
	return nil
}

func (s *Server) serveConn(ctx context.Context, c net.Conn) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	encoded, err := link.ReadMessage(c, link.KindCall, s.service.MaxRequestBytes)
	if err != nil {
		return // the caller reports a missing response
	}
	from := Caller{Addr: c.RemoteAddr(), Identity: s.mux.Peer(c), agent: transport.IsAgent(c)}
	_ = link.WriteMessage(c, link.KindCall, s.serveRequest(ctx, from, encoded)) // as above
}

// serveRequest runs the handler of an encoded request, and returns the encoded response. An error that the method
// declares is sent with its code, so that the caller can test for it.
func (s *Server) serveRequest(ctx context.Context, from Caller, encoded []byte) []byte {
	var req request
	var resp response
	var result any
	err := json.Unmarshal(encoded, &req)
	if err == nil {
		result, err = s.dispatch(ctx, from, &req)
	}
	if err == nil {
		resp.Result, err = json.Marshal(result)
	}
	if err != nil {
		resp.Error = err.Error()
		errorsByCode := s.methods[req.Method].errors
		for _, code := range slices.Sorted(maps.Keys(errorsByCode)) {
			if errors.Is(err, errorsByCode[code]) {
				resp.Code = code
			}
		}
	}
	encoded, _ = json.Marshal(resp) // cannot fail: the result is valid JSON
	return encoded
}

// dispatch checks that the requested method exists and that the caller may use it, and then runs its handler.
func (s *Server) dispatch(ctx context.Context, from Caller, req *request) (any, error) {
	target, known := s.methods[req.Method]
	switch {
	case from.agent && target.access != Nodes:
		return nil, transport.ErrAgentCertificate
	case !known:
		return nil, fmt.Errorf("unknown operation %.32q; upgrade all nodes to the same version", req.Method)
	case target.access == Members && from.Identity.Cluster != s.mux.Identity().Cluster:
		return nil, errNotMember
	}
	return target.call(ctx, from, req.Params)
}
