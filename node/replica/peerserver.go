package replica

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"holdfast/kernel"
)

// peerServerEnv holds the dependencies of a peerServer.
type peerServerEnv struct {
	submit          func(proposal) error
	readIndex       func(context.Context) (kernel.LogIndex, error)
	lastCommandTerm func() uint64
	requestTimeout  func() time.Duration
	// isMember reports whether a peer has identified itself as a member of this cluster.
	isMember func(net.Conn) bool
	counters *counters
	logf     func(format string, args ...any)
}

// peerServer serves the writes and read indexes that followers forward to the leader.
type peerServer struct {
	peerServerEnv
	ln net.Listener

	mu     sync.Mutex
	conns  map[net.Conn]*frameWriter
	closed bool
	wg     sync.WaitGroup
}

// maxPeerConns limits the number of forwarding connections that a member accepts.
const maxPeerConns = 4 * kernel.MaxMembers

func newPeerServer(env peerServerEnv, ln net.Listener) *peerServer {
	s := &peerServer{peerServerEnv: env, ln: ln, conns: map[net.Conn]*frameWriter{}}
	s.wg.Add(1)
	go s.accept()
	return s
}

func (s *peerServer) accept() {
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
			s.counters.peerConnsRejected.Add(1)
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
func (s *peerServer) writer(nc net.Conn) *frameWriter {
	var once sync.Once
	return newFrameWriter(nc, func(err error) {
		_ = nc.Close()
		if errors.Is(err, ErrBusy) {
			once.Do(func() { s.counters.responseOverflows.Add(1) })
		}
	})
}

// load returns the number of connections and the largest per-connection backlog in bytes.
func (s *peerServer) load() (conns, unsent uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.conns {
		unsent = max(unsent, w.unsentBytes())
	}
	return uint64(len(s.conns)), unsent
}

func (s *peerServer) close() {
	_ = s.ln.Close()
	s.mu.Lock()
	s.closed = true
	for nc := range s.conns {
		_ = nc.Close()
	}
	s.mu.Unlock()
	s.wg.Wait()
}

func (s *peerServer) serve(nc net.Conn, w *frameWriter) {
	defer s.wg.Done()
	defer func() {
		w.close()
		_ = nc.Close()
		s.mu.Lock()
		delete(s.conns, nc)
		s.mu.Unlock()
	}()
	br := bufio.NewReaderSize(nc, 64<<10)
	for {
		f, err := readFrame(br)
		if err != nil {
			return
		}
		if !s.isMember(nc) {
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
			s.logf("forward: closing connection after unknown request type %d; the peer may be running a newer version",
				f.kind)
			return
		}
	}
}

// notifyCommitted sends a commit notice to each connected member that has not already received the index in a response.
func (s *peerServer) notifyCommitted(index kernel.LogIndex, term uint64) {
	f := frame{kind: frameCommitNotice, body: appendIndex(nil, index, term)}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.conns {
		if w.notified.Load() < uint64(index) {
			w.write(f)
		}
	}
}

func (s *peerServer) handlePropose(w *frameWriter, f frame) {
	// Validate the command first: a malformed command in the log would stop every member.
	if _, err := kernel.DecodeCommand(f.body); err != nil {
		w.write(frame{kind: frameUnreadable, id: f.id, body: []byte(err.Error())})
		return
	}
	done := func(result ProposeResult, err error) {
		if err != nil {
			w.write(errorFrame(f.id, err))
			return
		}
		kind := byte(frameResult)
		if result.Unlogged {
			kind = frameUnlogged
		}
		w.write(frame{kind: kind, id: f.id, body: appendResult(nil, result)})
		w.notified.Store(uint64(result.LogIndex))
	}
	if err := s.submit(proposal{command: f.body, done: done}); err != nil {
		w.write(errorFrame(f.id, err))
	}
}

func errorFrame(id uint64, err error) frame {
	kind := byte(frameUnknown)
	switch {
	case errors.Is(err, ErrUnknown): // check first: ErrUnknown may wrap an error below, which would make the follower retry
	case errors.Is(err, ErrNoLeader), errors.Is(err, ErrStopped):
		kind = frameRejected
	case errors.Is(err, ErrBusy):
		kind = frameBusy
	}
	return frame{kind: kind, id: id, body: []byte(err.Error())}
}

func (s *peerServer) handleReadIndex(w *frameWriter, id uint64) {
	defer s.wg.Done()
	ctx, cancel := context.WithTimeout(context.Background(), s.requestTimeout())
	defer cancel()
	index, err := s.readIndex(ctx)
	if err != nil {
		w.write(errorFrame(id, err))
		return
	}
	w.write(frame{kind: frameIndex, id: id, body: appendIndex(nil, index, s.lastCommandTerm())})
}
