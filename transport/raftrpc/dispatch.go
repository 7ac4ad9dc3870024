//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"bytes"
	"time"

	"github.com/hashicorp/raft"
)

// dispatch passes an inbound RPC to raft and returns the response. It waits at most timeout for raft to receive the
// RPC, because the sender gives up after that. It then waits for the response without a timeout.
func (it *instanceTransport) dispatch(rpc raft.RPC, timeout time.Duration) (any, error) {
	timer := lazyTimer{timeout: timeout}
	defer timer.stop()
	if err := it.acquireTurn(&timer); err != nil {
		return nil, err
	}
	defer it.releaseTurn()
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

// acquireTurn waits until raft is not handling another RPC, or returns ErrBusy when the timer expires. After a success,
// the caller must call releaseTurn.
func (it *instanceTransport) acquireTurn(timer *lazyTimer) error {
	// Try without waiting first, which avoids creating the timer.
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

func (it *instanceTransport) releaseTurn() { <-it.turn }

// callRaft passes an RPC to raft and waits for the response. The caller must have called acquireTurn.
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
	// Try without waiting first, which avoids creating the timer.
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

// copyRequest returns a deep copy of r, because raft keeps the entries that it is given.
func copyRequest(r *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	clone := *r
	clone.ID = bytes.Clone(r.ID)
	clone.Addr = bytes.Clone(r.Addr)
	clone.Leader = bytes.Clone(r.Leader)
	clone.Entries = nil
	for _, entry := range r.Entries {
		entryClone := *entry
		entryClone.Data = bytes.Clone(entry.Data)
		entryClone.Extensions = bytes.Clone(entry.Extensions)
		clone.Entries = append(clone.Entries, &entryClone)
	}
	return &clone
}
