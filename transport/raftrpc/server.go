package raftrpc

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/internal/invariant"
	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// receive decodes a request, and handles it on another goroutine.
func (t *Transport) receive(req *link.Request) {
	rpc, err := decodeRequest(req.Kind, req.Payload)
	if err != nil {
		t.counters.add(&t.counters.RejectedMalformed)
		req.Fail(err)
		return
	}
	t.counters.received(rpc.class, link.HeaderBytes+len(req.Payload))

	release, ok := t.reserve(rpc)
	if !ok {
		req.Fail(ErrBusy)
		return
	}
	finish := func(resp any, err error) {
		if err == nil {
			invariant.Check(func() error { return t.verifyResponse(rpc.command, resp) })
		}
		respond(req, resp, err)
		release()
	}

	if rpc.class == ClassAppend {
		t.appends.unhandled.add(func() { t.handleAppend(req, rpc, finish) })
		req.Go(func() { // one goroutine usually does both steps, which saves CPU time
			t.appends.unhandled.run()
			t.appends.unsynced.run()
		})
		return
	}
	if install, ok := rpc.command.(*raft.InstallSnapshotRequest); ok {
		rpc.body = t.openBody(req.Link, rpc.transfer, install.Size) // before the first chunk is received
	}
	req.Go(func() {
		if rpc.body != nil {
			defer rpc.body.close()
		}
		finish(t.handle(req.Link, rpc))
	})
}

// reserve counts a request against the limit for its class until release is called. It returns false if the request would
// exceed that limit.
func (t *Transport) reserve(rpc inboundRequest) (release func(), ok bool) {
	used := &t.inbound
	var size, limit int32 = 1, maxInboundRequests
	if rpc.class == ClassAppend {
		used = &t.appends.entries
		size = int32(max(len(rpc.command.(*raft.AppendEntriesRequest).Entries), minRequestEntries))
		limit = maxInboundEntries
	}
	if used.Add(size) > limit {
		used.Add(-size)
		return nil, false
	}
	return func() { used.Add(-size) }, true
}

// inboundAppends holds the ClassAppend requests that have no response yet. Thousands of them accumulate during a slow sync,
// so they wait in queues instead of on their own goroutines.
type inboundAppends struct {
	entries atomic.Int32 // see maxInboundEntries
	// unhandled passes the requests to raft in order, because raft would reject one that overtakes another. unsynced
	// withholds each success until the entries are durable.
	unhandled, unsynced taskQueue

	// Only the tasks of unhandled use these fields.
	lastMatch uint64        // the matchIndex of the last request that raft has accepted
	resent    chan struct{} // closed when the leader has abandoned the requests in unsynced
}

// handleAppend passes a ClassAppend request to raft, and arranges for finish to be called with the outcome. It does not wait
// for the sync, so raft handles further requests meanwhile, and their entries share the next sync.
func (t *Transport) handleAppend(req *link.Request, rpc inboundRequest, finish func(resp any, err error)) {
	match := matchIndex(rpc.command.(*raft.AppendEntriesRequest)) // before skipSnapshotted changes the request
	resp, err := t.handle(req.Link, rpc)
	if r, ok := resp.(*raft.AppendEntriesResponse); !ok || !r.Success || err != nil {
		finish(resp, err)
		return
	}

	// The success also covers entries from earlier requests, or from this server's own term as the leader.
	resent := t.appends.noteAccepted(match)
	t.appends.unsynced.add(func() { finish(resp, t.awaitSynced(match, resent)) })
	if t.appends.unhandled.hasWaiting() { // the response must not wait until raft has handled those requests
		req.Go(t.appends.unsynced.run)
	}
}

// noteAccepted records that raft has accepted a request with the given matchIndex. It returns a channel that is closed once
// the leader no longer waits for the response.
//
// Each request in a window ends after the previous one, so a request that does not shows that the leader has started over.
// It does so after every timeout, and the abandoned windows would otherwise pile up behind a hung disk.
func (a *inboundAppends) noteAccepted(match uint64) <-chan struct{} {
	if match <= a.lastMatch {
		close(a.resent)
		a.resent = make(chan struct{})
	}
	a.lastMatch = match
	return a.resent
}

// awaitSynced waits until the entries up to index are durable. It fails if resent, which may be nil, is closed first.
func (t *Transport) awaitSynced(index uint64, resent <-chan struct{}) error {
	select {
	case <-t.cfg.Log.Synced(index):
		return nil
	case <-resent:
		return errResent
	case <-t.ctx.Done():
		return ErrClosed
	}
}

var errResent = errors.New("a later request has replaced this one before its entries were synced")

// verifyResponse checks that a response acknowledges only durable entries.
func (t *Transport) verifyResponse(command, resp any) error {
	response, ok := resp.(*raft.AppendEntriesResponse)
	if !ok || !response.Success {
		return nil
	}
	r := command.(*raft.AppendEntriesRequest)
	// The log is checked before the term, because a later leader may replace the entries.
	if err := t.cfg.Log.VerifySynced(matchIndex(r)); err != nil && t.cfg.CurrentTerm() == r.Term {
		return fmt.Errorf("raftrpc: the leader would receive an acknowledgment: %w", err)
	}
	return nil
}

// handle checks the sender of a request, and passes the request to raft.
func (t *Transport) handle(from *link.Link, rpc inboundRequest) (any, error) {
	if err := t.admit(from, rpc); err != nil {
		t.counters.add(&t.counters.RejectedNotAdmitted)
		return nil, err
	}
	it := t.current.Load()
	if it == nil {
		return nil, ErrNoRaft
	}
	switch r := rpc.command.(type) {
	case *raft.RequestVoteRequest:
		// raft records votes by address, and would otherwise grant the same vote to another server that reuses the
		// address.
		r.Addr = []byte(Qualify(raft.ServerAddress(r.Addr), raft.ServerID(r.ID)))
		r.ID = t.eligibleID(r.ID)
	case *raft.RequestPreVoteRequest:
		r.ID = t.eligibleID(r.ID)
	case *raft.TimeoutNowRequest:
		if err := it.endCampaign(rpc.timeout); err != nil {
			return nil, err
		}
	case *raft.InstallSnapshotRequest:
		return it.receiveInstall(r, rpc.body, rpc.timeout)
	case *raft.AppendEntriesRequest:
		return it.receiveAppend(from, r, rpc.timeout)
	}
	return it.dispatch(raft.RPC{Command: rpc.command}, rpc.timeout)
}

// admit returns an error if a request must not reach raft.
func (t *Transport) admit(from *link.Link, rpc inboundRequest) error {
	sender := rpc.command.(raft.WithRPCHeader).GetRPCHeader()
	if string(sender.ID) != from.MemberID() {
		return fmt.Errorf("%w: a request from %.64s arrived over the link to %s", ErrWrongServer, sender.ID, from.MemberID())
	}
	ctx := t.ctx
	if rpc.class == ClassVote { // other requests are too frequent to afford a timer, and Admit does not wait for them
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, rpc.timeout)
		defer cancel()
	}
	return t.cfg.Admit(ctx, from, rpc.class, sender)
}

// eligibleID returns the ID under which raft receives a candidate's request: its own if the configuration lists it as a
// voter, and otherwise the ID of any voter.
//
// raft v1.8.0 denies its vote to learners and unknown servers, and uses the ID for nothing else. But this server may have
// missed the addition or the promotion, and the candidate may be the only one whose log can win (Raft dissertation, section
// 4.1). A candidate that has missed its own demotion or removal is still denied, because its log is behind.
func (t *Transport) eligibleID(candidate []byte) []byte {
	eligible := candidate
	for _, s := range t.cfg.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		if s.ID == raft.ServerID(candidate) {
			return candidate
		}
		eligible = []byte(s.ID)
	}
	return eligible
}

// endCampaign makes a candidate a follower, with a heartbeat that names no leader. raft v1.8.0 ignores a TimeoutNow
// while it is a candidate, and the successor of a slow leader is likely to have timed out already.
func (it *instanceTransport) endCampaign(timeout time.Duration) error {
	heartbeat := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
		Term:      it.t.cfg.CurrentTerm(),
	}
	_, err := it.dispatch(raft.RPC{Command: heartbeat}, timeout)
	return err
}

// receiveAppend passes an AppendEntries to raft, without the entries that a snapshot covers.
func (it *instanceTransport) receiveAppend(from *link.Link, r *raft.AppendEntriesRequest, timeout time.Duration) (any, error) {
	t := it.t
	if r.Term >= t.cfg.CurrentTerm() {
		from.Trust(string(r.Addr))
		if last := t.LastLeader(); string(last.ID) != string(r.ID) || string(last.Address) != string(r.Addr) {
			t.lastLeader.Store(&raft.Server{ID: raft.ServerID(r.ID), Address: HostPort(raft.ServerAddress(r.Addr))})
		}
	}
	if r.PrevLogEntry < t.cfg.AppliedIndex() {
		skipSnapshotted(r, t.cfg.LastSnapshot)
	}
	return it.dispatch(raft.RPC{Command: r}, timeout)
}

// inboundRequest is a decoded request.
type inboundRequest struct {
	timeout time.Duration // the sender's
	class   Class
	command any
	// These fields are set only for an InstallSnapshot.
	transfer uint64
	body     *bodyReader
}

// decodeRequest decodes the payload of a request.
func decodeRequest(kind link.Kind, payload []byte) (inboundRequest, error) {
	switch kind {
	case link.KindVote:
		timeout, r, err := decodeVoteRequest(payload)
		return inboundRequest{timeout: timeout, class: ClassVote, command: r}, wrapDecode("vote request", err)
	case link.KindPreVote:
		timeout, r, err := decodePreVoteRequest(payload)
		return inboundRequest{timeout: timeout, class: ClassVote, command: r}, wrapDecode("pre-vote request", err)
	case link.KindTimeoutNow:
		timeout, r, err := decodeTimeoutNowRequest(payload)
		return inboundRequest{timeout: timeout, class: ClassVote, command: r}, wrapDecode("leadership transfer", err)
	case link.KindInstall:
		d := &decoder{b: payload}
		transfer := d.uvarint("transfer")
		timeout, r, err := decodeInstallRequest(d.b) // empty after an error
		return inboundRequest{timeout: timeout, class: ClassInstall, command: r, transfer: transfer}, wrapDecode("install request", err)
	}

	timeout, r, err := decodeAppendRequest(payload)
	if err != nil {
		return inboundRequest{}, fmt.Errorf("append request: %w", err)
	}
	class := ClassAppend
	if isHeartbeat(r) {
		class = ClassHeartbeat
	}
	clampCommit(r)
	return inboundRequest{timeout: timeout, class: class, command: r}, nil
}

func wrapDecode(what string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// matchIndex returns the index up to which a follower's log matches the leader's after accepting r. This is the index
// of r's last entry, or the previous index if r has no entries.
func matchIndex(r *raft.AppendEntriesRequest) uint64 {
	return r.PrevLogEntry + uint64(len(r.Entries))
}

// clampCommit limits the commit index to the entries that r verifies, as the Raft paper requires: min(leaderCommit,
// index of last new entry). raft v1.8.0 uses the end of its log instead, and could commit later entries left by another
// leader. Subsequent requests advance the commit index further.
func clampCommit(r *raft.AppendEntriesRequest) {
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, matchIndex(r))
}

// skipSnapshotted trims the entries covered by this server's latest snapshot from r. These entries are committed, so
// they match the leader's (Leader Completeness). raft v1.8.0 looks for the previous entry only in its log, and rejects
// r if that entry was compacted. The leader would then back up and eventually send its own snapshot, and the cycle
// would repeat forever if that snapshot is older than this server's.
func skipSnapshotted(r *raft.AppendEntriesRequest, lastSnapshot func() (snapshotIndex, snapshotTerm uint64)) {
	if r.PrevLogEntry == 0 && len(r.Entries) == 0 {
		return // a heartbeat has no position in the log
	}
	snapshotIndex, snapshotTerm := lastSnapshot()
	if r.PrevLogEntry >= snapshotIndex {
		return
	}
	remaining := r.Entries
	for len(remaining) > 0 && remaining[0].Index <= snapshotIndex {
		if remaining[0].Index == snapshotIndex && remaining[0].Term != snapshotTerm {
			return // no valid leader sends this; let raft reject it
		}
		remaining = remaining[1:]
	}
	if len(remaining) > 0 && remaining[0].Term < snapshotTerm {
		return // terms never decrease along a log, so this request is invalid too
	}
	r.Entries = remaining
	r.PrevLogEntry = snapshotIndex
	r.PrevLogTerm = snapshotTerm
}

// respond responds to a request with resp, one of the response types of raft, or with err if it is not nil.
func respond(req *link.Request, resp any, err error) {
	if err != nil {
		req.Fail(err)
		return
	}
	b := make([]byte, 0, 128)
	switch r := resp.(type) {
	case *raft.AppendEntriesResponse:
		req.Respond(appendAppendResponse(b, r))
	case *raft.RequestVoteResponse:
		req.Respond(appendVoteResponse(b, r))
	case *raft.RequestPreVoteResponse:
		req.Respond(appendPreVoteResponse(b, r))
	case *raft.InstallSnapshotResponse:
		req.Respond(appendInstallResponse(b, r))
	case *raft.TimeoutNowResponse:
		req.Respond(appendTimeoutNowResponse(b, r))
	default:
		req.Fail(fmt.Errorf("unexpected response type %T from raft", resp))
	}
}
