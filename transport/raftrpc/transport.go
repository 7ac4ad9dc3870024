package raftrpc

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// Transport sends and receives raft RPCs for one server. It can serve successive raft instances; [Transport.Raft]
// returns a new raft.Transport for each. It is safe for concurrent use.
type Transport struct {
	cfg    Config
	ctx    context.Context // canceled when the transport is closed
	cancel context.CancelFunc

	lastNumber  atomic.Uint64
	forcedAfter atomic.Uint64                     // requests up to this number suppress no heartbeats
	current     atomic.Pointer[instanceTransport] // the raft instance that gets inbound RPCs; nil if there is none
	attachMu    sync.Mutex                        // held while current changes

	progress     progressTable
	addressGuard addressGuard

	counters   counters
	peerStats  peerTable
	appends    inboundAppends
	inbound    atomic.Int32                // number of other requests that wait for raft or for a sync
	installing atomic.Int32                // number of snapshots being installed
	lastLeader atomic.Pointer[raft.Server] // see LastLeader

	lastTransfer atomic.Uint64 // number of the last snapshot that was sent
	bodies       bodyTable
}

// New returns a transport. Inbound RPCs fail until [Transport.Raft] is first called.
func New(cfg Config) (*Transport, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	t := &Transport{cfg: cfg}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.appends.resent = make(chan struct{})
	t.lastLeader.Store(&raft.Server{})
	for _, kind := range []link.Kind{
		link.KindHeartbeat, link.KindAppend, link.KindVote, link.KindPreVote, link.KindTimeoutNow, link.KindInstall,
	} {
		cfg.Links.Handle(kind, t.receive)
	}
	cfg.Links.Handle(link.KindChunk, t.receiveChunk)
	return t, nil
}

// Raft returns the transport for a new raft instance. Pass it to raft.NewRaft once. The new instance receives all
// further inbound RPCs, and the previous instance is retired: its calls fail with [ErrNoRaft], its Consumer channel
// receives nothing more, and its pending RPCs fail.
//
// The returned value implements raft.WithPreVote. It does not implement raft.WithClose, so that shutting down one
// instance does not close the transport for the next.
func (t *Transport) Raft() raft.Transport {
	it := newInstanceTransport(t)
	t.attach(it)
	return it
}

// Retire detaches the current raft instance and immediately fails its inbound and outbound RPCs. Call it before
// shutting down the instance, which would otherwise wait for those RPCs to time out.
func (t *Transport) Retire() { t.attach(nil) }

func (t *Transport) attach(it *instanceTransport) {
	t.attachMu.Lock()
	defer t.attachMu.Unlock()
	if old := t.current.Swap(it); old != nil {
		old.cancel()
	}
}

// LastRequestNumber returns the number of the latest AppendEntries, or 0 if there was none. Numbers increase across all
// peers and raft instances, and are assigned before a request is written.
//
// A [Progress.Number] above the result therefore belongs to a request that was sent after the call.
func (t *Transport) LastRequestNumber() uint64 { return t.lastNumber.Load() }

// Progress returns a follower's replication progress. It is zero if the follower has never accepted
// this server as the leader.
func (t *Transport) Progress(id raft.ServerID) Progress {
	return t.progress.get(id)
}

// Ahead returns how long a follower has kept up since it acknowledged an entry that this leader has not synced yet, or 0 if
// there is no such entry. The time ends at the last heartbeat that the follower has accepted, or at the first request that
// it has not responded to, because its disk may have stalled just after the leader's.
func (t *Transport) Ahead(id raft.ServerID) time.Duration { return t.progress.ahead(id) }

// LastLeader returns the ID and the host:port of the sender of the last AppendEntries of a current term, or zero values.
// Unlike raft, the transport does not forget a leader during an election.
func (t *Transport) LastLeader() raft.Server { return *t.lastLeader.Load() }

// Close fails all current and later RPCs. It neither shuts down raft nor closes the links.
func (t *Transport) Close() {
	t.cancel()
	t.Retire()
}

// ChangeAddress calls change, which must set a peer's address in raft's configuration to peer.Address and wait for the
// result. Meanwhile, appends to the old address fail, to avoid a data race in raft (see [addressGuard]). Calls must not
// overlap.
//
// It may first wait for raft's next request to the peer, which follows within twice raft's CommitTimeout unless the leader
// steps down. If ctx is done before that, it returns an error without calling change.
func (t *Transport) ChangeAddress(ctx context.Context, peer raft.Server, change func() error) error {
	ready := t.addressGuard.beginChange(peer)
	defer t.addressGuard.endChange()
	select {
	case <-ready:
		return change()
	case <-ctx.Done():
		return fmt.Errorf("raftrpc: wait for raft to handle a response from %s: %w", peer.ID, ctx.Err())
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
	if err := it.acquireTurn(&timer); err != nil {
		return fmt.Errorf("raftrpc: start election: %w", err)
	}
	defer it.releaseTurn()
	if !condition() {
		return nil
	}
	rpc := raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: t.header()}}
	if _, err := it.callRaft(rpc, &timer); err != nil {
		return fmt.Errorf("raftrpc: start election: %w", err)
	}
	return nil
}

// header returns the header for requests and responses that this package creates itself.
func (t *Transport) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(t.cfg.LocalID),
		Addr:            []byte(t.cfg.Links.Addr()),
	}
}

// Installing reports whether raft is installing a snapshot from the leader.
func (t *Transport) Installing() bool { return t.installing.Load() > 0 }

// Stats returns the current statistics.
func (t *Transport) Stats() Stats { return t.counters.read(time.Now()) }

// PeerStats returns statistics for each server that has been sent a non-heartbeat AppendEntries, sorted by ID.
func (t *Transport) PeerStats() []PeerStats { return t.peerStats.read() }
