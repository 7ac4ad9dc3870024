package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/transport"
	"holdfast/transport/fair"
)

// maxCalls limits a server's concurrent calls. At the limit, the oldest call from the host with the most calls is
// canceled. Canceled handlers may be slow to return, so new connections are closed while 2*maxCalls handlers are
// running.
const maxCalls = 256

var errNotMember = errors.New("only members of this cluster may send this request")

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
	defer context.AfterFunc(ctx, func() { _ = s.listener.Close() })()
	var mu sync.Mutex
	var calls fair.Shares[*call]
	var running atomic.Int64
	for {
		conn, err := s.listener.Accept()
		if err != nil {
			return
		}
		if running.Load() >= 2*maxCalls {
			_ = conn.Close() // the caller reports a missing response
			continue
		}
		running.Add(1)
		ctx, cancel := context.WithTimeout(ctx, s.timeout)
		c := &call{cancel: cancel}
		from := fair.ClientAt(conn.RemoteAddr())
		if transport.IsAgent(conn) { // all client agents count as a single host
			from = fair.Client{Host: "agents", Origin: from.Host}
		}
		mu.Lock()
		if calls.Total() >= maxCalls {
			largest, _ := calls.Largest(from)
			for oldest := range largest {
				calls.Remove(oldest.share)
				oldest.cancel()
				break
			}
		}
		c.share = calls.Add(from, c, 1)
		mu.Unlock()
		wg.Go(func() {
			defer running.Add(-1)
			defer cancel()
			s.serveConn(ctx, conn)
			mu.Lock()
			defer mu.Unlock()
			calls.Remove(c.share)
		})
	}
}

func (s *Server) serveConn(ctx context.Context, c net.Conn) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	s.serveRequest(ctx, Caller{Addr: c.RemoteAddr(), Identity: s.mux.Peer(c), agent: transport.IsAgent(c)}, c)
}

func (s *Server) serveRequest(ctx context.Context, from Caller, c io.ReadWriter) {
	var q request
	if decode(c, s.service.MaxRequestBytes, &q) != nil {
		return // the caller reports a missing response
	}
	var r response
	result, err := s.dispatch(ctx, from, &q)
	if err == nil {
		r.Result, err = json.Marshal(result)
	}
	if err != nil {
		r.Error = err.Error()
		known := s.methods[q.Method].errors
		for _, code := range slices.Sorted(maps.Keys(known)) {
			if errors.Is(err, known[code]) {
				r.Code = code
			}
		}
	}
	_ = json.NewEncoder(c).Encode(r) // the caller reports a missing response
}

func (s *Server) dispatch(ctx context.Context, from Caller, q *request) (any, error) {
	m, known := s.methods[q.Method]
	switch {
	case from.agent && m.access != Nodes:
		return nil, transport.ErrAgentCertificate
	case !known:
		return nil, fmt.Errorf("unknown operation %.32q; upgrade all nodes to the same version", q.Method)
	case m.access == Members && from.Identity.Cluster != s.mux.Identity().Cluster:
		return nil, errNotMember
	}
	return m.call(ctx, from, q.Params)
}
