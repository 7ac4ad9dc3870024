//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"bytes"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// dispatch passes an inbound RPC to raft and returns the response. It waits at most timeout for raft to receive the
// RPC, because the sender gives up after that. It then waits for the response without a timeout.
func (it *instanceTransport) dispatch(rpc raft.RPC, timeout time.Duration) (any, error) {
	timer := lazyTimer{timeout: timeout}
	defer timer.stop()
	if err := it.takeTurn(&timer); err != nil {
		return nil, err
	}
	defer it.endTurn()
	return it.callRaft(rpc, &timer)
}

// lazyTimer creates its timer on first use. raft is usually idle and receives an RPC immediately, so the timer is
// rarely needed.
type lazyTimer struct {
	timeout time.Duration
	timer   *time.Timer
}

func (t *lazyTimer) expired() <-chan time.Time {
	if t.timer == nil {
		t.timer = time.NewTimer(t.timeout)
	}
	return t.timer.C
}

func (t *lazyTimer) stop() {
	if t.timer != nil {
		t.timer.Stop()
	}
}

// takeTurn waits until raft is not handling another RPC.
func (it *instanceTransport) takeTurn(timer *lazyTimer) error {
	select {
	case it.turn <- struct{}{}:
		return nil
	default:
	}
	select {
	case it.turn <- struct{}{}:
		return nil
	case <-timer.expired():
		return ErrBusy
	case <-it.ctx.Done():
		return it.closeCause(it.ctx.Err())
	}
}

func (it *instanceTransport) endTurn() { <-it.turn }

// callRaft passes an RPC to raft and waits for the response. The caller must have called takeTurn.
func (it *instanceTransport) callRaft(rpc raft.RPC, timer *lazyTimer) (any, error) {
	respCh := make(chan raft.RPCResponse, 1) // buffered so that raft never blocks
	rpc.RespChan = respCh
	if err := it.ctx.Err(); err != nil { // check first, so that select cannot deliver to a retired instance
		return nil, it.closeCause(err)
	}
	if err := it.sendToRaft(rpc, timer); err != nil {
		return nil, err
	}
	select {
	case r := <-respCh:
		return r.Response, r.Error
	case <-it.ctx.Done():
		return nil, it.closeCause(it.ctx.Err())
	}
}

// sendToRaft waits until raft receives an RPC.
func (it *instanceTransport) sendToRaft(rpc raft.RPC, timer *lazyTimer) error {
	select {
	case it.consumer <- rpc:
		return nil
	default:
	}
	select {
	case it.consumer <- rpc:
		return nil
	case <-timer.expired():
		return ErrBusy
	case <-it.ctx.Done():
		return it.closeCause(it.ctx.Err())
	}
}

// HandleLocally passes a copy of req to the local raft instance as if the leader had sent it, and returns nil on
// success. It waits up to a minute for raft to receive the request, and then waits for the response. The request's
// header must identify the leader.
//
// A follower uses it to apply a commit index learned out of band, for example from the response to a forwarded request.
// In that case req has no entries, and its previous index and term identify the committed entry. A commit index beyond
// the entries that req verifies is rejected with [ErrUnverifiedCommit]. Other errors are [ErrNoRaft], [ErrBusy],
// [ErrRejected] (for a stale term or a short log) and errors from raft.
func (t *Transport) HandleLocally(req *raft.AppendEntriesRequest) error {
	if req.LeaderCommitIndex > matchIndex(req) {
		return fmt.Errorf("raftrpc: local append (commit index %d, verified index %d): %w; use the committed entry's index and term as PrevLogEntry and PrevLogTerm",
			req.LeaderCommitIndex, matchIndex(req), ErrUnverifiedCommit)
	}
	it := t.current.Load()
	if it == nil {
		return fmt.Errorf("raftrpc: local append: %w", ErrNoRaft)
	}
	resp, err := it.dispatch(raft.RPC{Command: copyRequest(req)}, maxRaftWait)
	if err != nil {
		return fmt.Errorf("raftrpc: local append: %w", err)
	}
	r, ok := resp.(*raft.AppendEntriesResponse)
	if !ok {
		return fmt.Errorf("raftrpc: local append: unexpected response type %T from raft", resp)
	}
	if !r.Success {
		return fmt.Errorf("raftrpc: local append failed (term %d, last index %d): %w", r.Term, r.LastLog, ErrRejected)
	}
	return nil
}

// StartElection makes the local raft instance campaign immediately, as in a leadership transfer, so other servers vote
// even if they have a leader. condition is called after raft has handled all pending RPCs, which may include a vote for
// another server; if it returns false, no election starts. StartElection returns [ErrNoRaft], [ErrBusy] after
// [Config.VoteTimeout], or an error from raft.
func (t *Transport) StartElection(condition func() bool) error {
	it := t.current.Load()
	if it == nil {
		return fmt.Errorf("raftrpc: start election: %w", ErrNoRaft)
	}
	timer := lazyTimer{timeout: t.cfg.VoteTimeout}
	defer timer.stop()
	if err := it.takeTurn(&timer); err != nil {
		return fmt.Errorf("raftrpc: start election: %w", err)
	}
	defer it.endTurn()
	if !condition() {
		return nil
	}
	if _, err := it.callRaft(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: t.header()}}, &timer); err != nil {
		return fmt.Errorf("raftrpc: start election: %w", err)
	}
	return nil
}

// header returns the header for requests and responses that this package creates itself.
func (t *Transport) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(t.cfg.LocalID),
		Addr:            []byte(t.cfg.LocalAddr),
	}
}

// copyRequest returns a deep copy of r, because raft keeps the entries that it is given.
func copyRequest(r *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	c := *r
	c.ID = bytes.Clone(r.ID)
	c.Addr = bytes.Clone(r.Addr)
	c.Leader = bytes.Clone(r.Leader)
	c.Entries = nil
	for _, l := range r.Entries {
		e := *l
		e.Data = bytes.Clone(l.Data)
		e.Extensions = bytes.Clone(l.Extensions)
		c.Entries = append(c.Entries, &e)
	}
	return &c
}
