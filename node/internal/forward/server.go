package forward

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/invariant"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/request"
)

// Leader is the member for which a [Server] accepts requests. If it is not the leader, Submit and ReadIndex return
// request.ErrNoLeader.
type Leader interface {
	// Submit queues an encoded command. Unless it returns an error, it arranges for done to be called exactly once.
	Submit(id request.ID, command []byte, done func(request.Receipt, error)) error
	// ReadIndex returns a log index that includes every write that was acknowledged before the call.
	ReadIndex(context.Context) (kernel.LogIndex, error)
	// LastCommandTerm returns the term of the last applied entry with commands.
	LastCommandTerm() uint64
	// RequestTimeout limits the wait for a read index.
	RequestTimeout() time.Duration
	// IsMember reports whether a peer has identified itself as a member of this cluster.
	IsMember(net.Conn) bool
}

// Server serves the requests that followers forward to the leader. Its methods are safe for concurrent use.
type Server struct {
	leader Leader
	ln     net.Listener
	log    *logs.Logger

	connsRejected     atomic.Uint64
	responseOverflows atomic.Uint64

	mu     sync.Mutex
	conns  map[net.Conn]*frameWriter
	closed bool
	wg     sync.WaitGroup
}

// maxPeerConns limits the number of forwarding connections that a member accepts.
const maxPeerConns = 4 * kernel.MaxMembers

// NewServer starts a server that accepts connections from ln until it is closed.
func NewServer(leader Leader, ln net.Listener, log *logs.Logger) *Server {
	s := &Server{leader: leader, ln: ln, log: log, conns: map[net.Conn]*frameWriter{}}
	s.wg.Add(1)
	go s.accept()
	return s
}

// accept serves each inbound connection on its own goroutine, until the listener is closed. Connections beyond
// maxPeerConns are closed immediately.
func (s *Server) accept() {
	defer s.wg.Done()
	for {
		nc, err := s.ln.Accept()
		if err != nil {
			return
		}
		s.mu.Lock()
		if s.closed || len(s.conns) >= maxPeerConns {
			s.mu.Unlock()
			_ = nc.Close()
			s.connsRejected.Add(1)
			continue
		}
		w := s.writer(nc)
		s.conns[nc] = w
		s.wg.Add(1)
		s.mu.Unlock()
		go s.serve(nc, w)
	}
}

// writer returns the response writer for nc. A peer that stops reading responses is disconnected.
func (s *Server) writer(nc net.Conn) *frameWriter {
	var once sync.Once // many writes can overflow, but the connection is counted only once
	return newFrameWriter(nc, func(err error) {
		_ = nc.Close()
		if errors.Is(err, request.ErrBusy) {
			once.Do(func() { s.responseOverflows.Add(1) })
		}
	})
}

// ServerStats describes the load on a [Server].
type ServerStats struct {
	// Conns counts the connections. Unsent is the largest backlog of responses on one connection, in bytes.
	Conns, Unsent metric.Gauge
}

// Stats returns the server's current load.
func (s *Server) Stats() ServerStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	var unsent uint64
	for _, w := range s.conns {
		unsent = max(unsent, w.unsentBytes())
	}
	return ServerStats{
		Conns:  metric.Gauge{Now: uint64(len(s.conns)), Limit: maxPeerConns, Rejected: s.connsRejected.Load()},
		Unsent: metric.Gauge{Now: unsent, Limit: maxUnsentBytes, Rejected: s.responseOverflows.Load()},
	}
}

// Close closes the listener and all connections, and waits for the pending read-index requests.
func (s *Server) Close() {
	_ = s.ln.Close()
	s.mu.Lock()
	s.closed = true
	for nc := range s.conns {
		_ = nc.Close()
	}
	s.mu.Unlock()
	s.wg.Wait()
	invariant.Check(s.verifyClosed)
}

// verifyClosed checks that no connection has leaked.
func (s *Server) verifyClosed() error {
	if conns := s.Stats().Conns.Now; conns != 0 {
		return fmt.Errorf("forward: %d connections are still registered after Close", conns)
	}
	return nil
}

// serve reads the requests on one connection, and responds through w. Requests are handled concurrently. It closes the
// connection after a read error or a request of an unknown kind.
func (s *Server) serve(nc net.Conn, w *frameWriter) {
	defer s.wg.Done()
	defer func() {
		w.close()
		_ = nc.Close()
		s.mu.Lock()
		delete(s.conns, nc)
		s.mu.Unlock()
	}()
	br := bufio.NewReaderSize(nc, readBufferBytes)
	for {
		f, err := readFrame(br)
		if err != nil {
			return
		}
		if !s.leader.IsMember(nc) {
			w.write(frame{
				kind: frameRejected,
				id:   f.id,
				body: []byte("only members of this cluster may send this request"),
			})
			continue
		}
		switch f.kind {
		case framePropose:
			s.handlePropose(w, f)
		case frameReadIndex:
			s.wg.Add(1)
			go s.handleReadIndex(w, f.id)
		default:
			s.log.Warnf("forward: closing connection after unknown request type %d; the peer may be running a newer version",
				f.kind)
			return
		}
	}
}

// NotifyCommitted sends a commit notice to each connected member that has not already received the index in a response.
func (s *Server) NotifyCommitted(index kernel.LogIndex, term uint64) {
	f := frame{kind: frameCommitNotice, body: appendIndex(nil, index, term)}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.conns {
		if w.notified.Load() < uint64(index) {
			w.write(f)
		}
	}
}

// handlePropose submits the command in f without waiting for it. The response is written to w when the command
// completes.
func (s *Server) handlePropose(w *frameWriter, f frame) {
	id, command, err := decodeProposal(f.body)
	if err != nil {
		w.write(frame{kind: frameUnreadable, id: f.id, body: []byte(err.Error())})
		return
	}
	done := func(receipt request.Receipt, err error) {
		if err != nil {
			w.write(errorFrame(f.id, err))
			return
		}
		w.write(frame{kind: frameReceipt, id: f.id, body: appendReceipt(nil, receipt)})
		// The response shows that the entry is committed, so this follower needs no commit notice for it.
		w.notified.Store(uint64(receipt.LogIndex))
	}
	if err := s.leader.Submit(id, command, done); err != nil {
		w.write(errorFrame(f.id, err))
	}
}

// handleReadIndex obtains a read index, and writes it to w as the response to the request with the given ID.
func (s *Server) handleReadIndex(w *frameWriter, id uint64) {
	defer s.wg.Done()
	ctx, cancel := context.WithTimeout(context.Background(), s.leader.RequestTimeout())
	defer cancel()
	index, err := s.leader.ReadIndex(ctx)
	if err != nil {
		w.write(errorFrame(id, err))
		return
	}
	w.write(frame{kind: frameIndex, id: id, body: appendIndex(nil, index, s.leader.LastCommandTerm())})
}
