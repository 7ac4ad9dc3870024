package raftrpc

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// acceptLoop serves inbound connections until the listener is closed.
func (t *Transport) acceptLoop() {
	defer t.wg.Done()
	backoff := acceptBackoffMin
	for {
		c, err := t.cfg.Listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			// Retry after other errors, such as running out of file descriptors.
			timer := time.NewTimer(backoff)
			select {
			case <-timer.C:
				backoff = min(2*backoff, acceptBackoffMax)
				continue
			case <-t.ctx.Done():
				timer.Stop()
				return
			}
		}
		backoff = acceptBackoffMin
		if !t.trackConn(c, inboundConn) {
			t.counters.add(&t.counters.ClosedTooMany)
			c.Close()
			continue
		}
		t.wg.Add(1)
		go t.serve(c)
	}
}

// serve handles the requests on an inbound connection one at a time until an error occurs. It then reports the error
// and the disconnect, unless the transport is closing.
func (t *Transport) serve(c net.Conn) {
	defer t.wg.Done()
	defer t.closeConn(c, inboundConn)
	rc := newRPCConn(c)
	for {
		err := t.serveRequest(rc)
		if err == nil {
			continue
		}
		if !errors.Is(err, io.EOF) && t.ctx.Err() == nil {
			t.cfg.OnConnError(c.RemoteAddr(), err)
		}
		usedByLeader := rc.leader.ID != ""
		if usedByLeader && t.ctx.Err() == nil {
			t.cfg.OnDisconnect(rc.leader)
		}
		return
	}
}

// errCloseConn closes a connection after its last response. It wraps io.EOF so that it is not reported as a peer error.
var errCloseConn = fmt.Errorf("the connection will be closed after this response: %w", io.EOF)

// serveRequest reads one request, handles it and responds. After an error the connection is closed. io.EOF indicates a
// clean close.
func (t *Transport) serveRequest(rc *rpcConn) error {
	// The payload counts toward the memory limit of all inbound requests until this one has been handled.
	reserved := 0
	defer func() { t.inboundBytes.Add(-int64(reserved)) }()
	reserve := func(n int) error {
		if t.inboundBytes.Add(int64(n)) > maxInboundBytes {
			t.inboundBytes.Add(-int64(n))
			return fmt.Errorf("pending inbound requests are using %d bytes: %w", maxInboundBytes, ErrTooLarge)
		}
		reserved += n
		return nil
	}

	f, err := t.readRequest(rc, reserve)
	if err != nil {
		t.countReadError(err)
		return err
	}
	if f.kind == kindInstall {
		return t.serveInstall(rc, f)
	}
	rpc, err := decodeRequest(f)
	if err != nil {
		t.counters.add(&t.counters.ClosedBadFrame)
		return err
	}
	t.counters.received(rpc.class, f.bytes())
	return t.handleRequest(rc, f, rpc)
}

// handleRequest checks the target and the sender of a decoded request, passes it to raft and responds.
func (t *Transport) handleRequest(rc *rpcConn, f frame, rpc inboundRequest) error {
	peer, started := startedPeer(rpc.command)
	anyTarget := started && rpc.to.target == "" // the sender of an announcement may not have this server's ID
	if !anyTarget && rpc.to.target != t.cfg.LocalID {
		return t.respondError(rc, f, t.wrongServer(rpc.to))
	}
	sender := rpc.command.(raft.WithRPCHeader).GetRPCHeader()
	if err := t.cfg.Admit(rc.conn, rpc.class, sender); err != nil {
		return t.reject(rc, f, err)
	}
	if started {
		t.onPeerStarted(peer)
		return t.respond(rc, f, &raft.RequestPreVoteResponse{RPCHeader: t.header()}, nil)
	}
	t.latencies.setSenderLatency(f.latency)
	it := t.current.Load()
	if it == nil {
		return t.respondError(rc, f, ErrNoRaft)
	}
	switch r := rpc.command.(type) {
	case *raft.RequestVoteRequest:
		// raft records votes by address, and would otherwise grant the same vote to another server that reuses the
		// address.
		r.Addr = []byte(Qualify(raft.ServerAddress(r.Addr), raft.ServerID(r.ID)))
		r.ID = t.eligibleID(r.ID)
	case *raft.RequestPreVoteRequest:
		r.ID = t.eligibleID(r.ID)
	case *raft.AppendEntriesRequest:
		t.prepareAppend(rc, r)
	}
	resp, err := it.dispatch(raft.RPC{Command: rpc.command}, rpc.to.timeout)
	return t.respond(rc, f, resp, err)
}

// eligibleID returns the ID under which raft receives a candidate's request: the ID of any voter if the configuration lists
// the candidate as a learner, and otherwise the candidate's own.
//
// raft v1.8.0 denies its vote to a learner, and uses the ID for nothing else. But this server may have missed the
// promotion, and the candidate may be the only one whose log can win (Raft dissertation, section 4.1). A candidate that has
// missed its own demotion is still denied, because its log is behind. So is one that the configuration does not list at
// all, because Config.Admit cannot verify its address.
func (t *Transport) eligibleID(candidate []byte) []byte {
	servers := t.cfg.Servers()
	isLearner := func(s raft.Server) bool { return s.ID == raft.ServerID(candidate) && s.Suffrage != raft.Voter }
	voter := slices.IndexFunc(servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	if voter < 0 || !slices.ContainsFunc(servers, isLearner) {
		return candidate
	}
	return []byte(servers[voter].ID)
}

// prepareAppend records the sender of r as the connection's leader, and trims the entries that a snapshot covers.
func (t *Transport) prepareAppend(rc *rpcConn, r *raft.AppendEntriesRequest) {
	// A request from a current leader means that this server is a follower, which does not measure its peers.
	if r.Term >= t.cfg.CurrentTerm() {
		t.latencies.forgetPeers()
	}
	if string(r.ID) != string(rc.leader.ID) { // convert the sender only if it has changed, because that allocates
		rc.leader = raft.Server{ID: raft.ServerID(r.ID), Address: HostPort(raft.ServerAddress(r.Addr))}
	}
	if r.PrevLogEntry < t.cfg.AppliedIndex() {
		skipSnapshotted(r, t.cfg.LastSnapshot)
	}
}

// readRequest reads one frame. The header must arrive within IdleTimeout; the payload's deadline depends on its length.
// It returns io.EOF if the connection is closed or times out between frames.
func (t *Transport) readRequest(rc *rpcConn, reserve func(int) error) (frame, error) {
	if err := rc.conn.SetReadDeadline(time.Now().Add(t.cfg.IdleTimeout)); err != nil {
		return frame{}, err
	}
	if _, err := rc.br.Peek(1); err != nil {
		if isTimeout(err) {
			t.counters.add(&t.counters.ClosedTimeout)
		}
		return frame{}, io.EOF
	}
	var raw [headerBytes]byte
	h, err := rc.readHeader(&raw)
	if err != nil {
		return frame{}, err
	}
	if rc.br.Buffered() < int(h.length) { // no deadline is needed if the payload is already buffered
		limit := t.cfg.AppendTimeout + time.Duration(h.length)*time.Second/bytesPerSecond
		if err := rc.conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
			return frame{}, err
		}
	}
	return rc.readRest(&raw, h, reserve)
}

// countReadError counts a connection that is closed because of err, by cause. A clean close is not counted.
func (t *Transport) countReadError(err error) {
	switch {
	case errors.Is(err, ErrFrame), errors.Is(err, ErrTooLarge):
		t.counters.add(&t.counters.ClosedBadFrame)
	case errors.Is(err, io.ErrUnexpectedEOF):
		t.counters.add(&t.counters.ClosedTruncated)
	case isTimeout(err):
		t.counters.add(&t.counters.ClosedTimeout)
	}
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// inboundRequest is a decoded request.
type inboundRequest struct {
	to      envelope
	class   Class
	command any
}

// decodeRequest decodes all requests but InstallSnapshot, which has a body.
func decodeRequest(f frame) (inboundRequest, error) {
	switch f.kind {
	case kindAppend:
		to, r, err := decodeAppendRequest(f.payload)
		if err != nil {
			return inboundRequest{}, fmt.Errorf("append request: %w", err)
		}
		class := ClassAppend
		if isHeartbeat(r) {
			class = ClassHeartbeat
		}
		clampCommit(r)
		return inboundRequest{to: to, class: class, command: r}, nil
	case kindVote:
		to, r, err := decodeVoteRequest(f.payload)
		return inboundRequest{to: to, class: ClassVote, command: r}, wrapDecode("vote request", err)
	case kindPreVote:
		to, r, err := decodePreVoteRequest(f.payload)
		return inboundRequest{to: to, class: ClassVote, command: r}, wrapDecode("pre-vote request", err)
	case kindTimeoutNow:
		to, r, err := decodeTimeoutNowRequest(f.payload)
		return inboundRequest{to: to, class: ClassVote, command: r}, wrapDecode("leadership transfer", err)
	}
	return inboundRequest{}, fmt.Errorf("frame kind %d is not a valid request type: %w", f.kind, ErrFrame)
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

// reject responds with cause to a request that was not admitted, and closes the connection. The peer may be admitted on
// a new connection.
func (t *Transport) reject(rc *rpcConn, f frame, cause error) error {
	t.counters.add(&t.counters.RejectedNotAdmitted)
	if err := t.respondError(rc, f, cause); err != nil {
		return err
	}
	return errCloseConn
}

func (t *Transport) wrongServer(to envelope) error {
	t.counters.add(&t.counters.RejectedWrongServer)
	return fmt.Errorf("%w: target ID is %s, local ID is %s", ErrWrongServer, to.target, t.cfg.LocalID)
}

// respond responds to the request in f with resp, one of the response types of raft, or with err if it is not nil.
func (t *Transport) respond(rc *rpcConn, f frame, resp any, err error) error {
	if err != nil {
		return t.respondError(rc, f, err)
	}
	b := startFrame(nil, f.kind|responseBit, f.request)
	switch r := resp.(type) {
	case *raft.AppendEntriesResponse:
		b = appendAppendResponse(b, r)
	case *raft.RequestVoteResponse:
		b = appendVoteResponse(b, r)
	case *raft.RequestPreVoteResponse:
		b = appendPreVoteResponse(b, r)
	case *raft.InstallSnapshotResponse:
		b = appendInstallResponse(b, r)
	case *raft.TimeoutNowResponse:
		b = appendTimeoutNowResponse(b, r)
	default:
		return t.respondError(rc, f, fmt.Errorf("unexpected response type %T from raft", resp))
	}
	return t.send(rc, b)
}

func (t *Transport) respondError(rc *rpcConn, f frame, err error) error {
	text := err.Error()
	text = text[:min(len(text), maxErrorBytes)]
	return t.send(rc, append(startFrame(nil, kindError, f.request), text...))
}

// send completes the header of the response frame in b, including this server's latency, and writes the frame.
func (t *Transport) send(rc *rpcConn, b []byte) error {
	setLatency(b, t.cfg.LocalLatency())
	if err := finishFrame(b, 0); err != nil {
		return err
	}
	if err := rc.conn.SetWriteDeadline(time.Now().Add(responseTimeout)); err != nil {
		return err
	}
	if _, err := rc.conn.Write(b); err != nil {
		return fmt.Errorf("send response: %w", err)
	}
	return nil
}

// startedPeer reports whether command is a start announcement and, if so, returns its sender.
func startedPeer(command any) (raft.ServerID, bool) {
	r, ok := command.(*raft.RequestPreVoteRequest)
	if !ok || r.Term != 0 {
		return "", false
	}
	return raft.ServerID(r.ID), true
}

// onPeerStarted abandons all earlier requests to a peer that has announced its start, including InstallSnapshot. A peer
// that loses power does not close its connections, so those requests would otherwise wait until they time out. It also
// closes idle vote connections, because raft does not retry a vote.
func (t *Transport) onPeerStarted(peer raft.ServerID) {
	if it := t.current.Load(); it != nil {
		it.abandonRequests(peer)
	}
	t.monitor.onPeerStarted(peer, time.Now())
	t.dropIdleIf(func(rc *rpcConn) bool { return rc.class == ClassVote && rc.peer == peer })
	t.monitor.onPeerResponse(peer)
}
