package forward

import (
	"context"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/request"
	"holdfast/transport/link"
)

// Leader is the member for which a [Server] accepts requests. If it is not the leader, Submit and ReadIndex return
// request.ErrNoLeader.
type Leader interface {
	// Submit queues an encoded command. Unless it returns an error, it arranges for done to be called exactly once.
	Submit(id request.ID, command []byte, done func(request.Receipt, error)) error
	// ReadIndex returns a log index that includes every write that was acknowledged before the peer of a link read its
	// term.
	ReadIndex(ctx context.Context, from *link.Link, term uint64) (kernel.LogIndex, error)
	// LastCommandTerm returns the term of the last applied entry with commands.
	LastCommandTerm() uint64
	// RequestTimeout limits the wait for a read index.
	RequestTimeout() time.Duration
}

// Server serves the requests that followers forward to the leader. Its methods are safe for concurrent use.
type Server struct {
	leader Leader
	links  *link.Manager

	mu sync.Mutex
	// receipts holds the log index of the last receipt on each link since the last commit notice.
	receipts map[*link.Link]kernel.LogIndex
}

// NewServer returns a server that handles the requests on links, which must not have been started.
func NewServer(leader Leader, links *link.Manager) *Server {
	s := &Server{leader: leader, links: links, receipts: map[*link.Link]kernel.LogIndex{}}
	links.Handle(link.KindPropose, s.handlePropose)
	links.Handle(link.KindReadIndex, func(req *link.Request) {
		req.Go(func() { s.handleReadIndex(req) })
	})
	return s
}

// NotifyCommitted sends a commit notice to each connected member that has not already received the index in a response.
func (s *Server) NotifyCommitted(index kernel.LogIndex, term uint64) {
	notice := appendIndex(nil, index, term)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.links.All() {
		if s.receipts[l] < index {
			l.Notify(link.KindCommitNotice, notice)
		}
	}
	clear(s.receipts)
}

// handlePropose submits a command without waiting for it, and responds when the command completes. It must not call
// req.Fail after the submission, because the follower would then send the command again.
func (s *Server) handlePropose(req *link.Request) {
	id, command, err := decodeProposal(req.Payload)
	if err != nil {
		req.Respond(append([]byte{statusUnreadable}, err.Error()...))
		return
	}
	done := func(receipt request.Receipt, err error) {
		if err != nil {
			req.Respond(encodeError(err))
			return
		}
		req.Respond(appendReceipt(newResponse(), receipt))
		s.mu.Lock()
		defer s.mu.Unlock()
		s.receipts[req.Link] = receipt.LogIndex
	}
	if err := s.leader.Submit(id, command, done); err != nil {
		req.Respond(encodeError(err))
	}
}

// handleReadIndex responds with a read index.
func (s *Server) handleReadIndex(req *link.Request) {
	term, err := DecodeTerm(req.Payload)
	if err != nil {
		req.Respond(append([]byte{statusUnreadable}, err.Error()...))
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.leader.RequestTimeout())
	defer cancel()
	index, err := s.leader.ReadIndex(ctx, req.Link, term)
	if err != nil {
		req.Respond(encodeError(err))
		return
	}
	req.Respond(appendIndex(newResponse(), index, s.leader.LastCommandTerm()))
}
