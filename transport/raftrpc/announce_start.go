package raftrpc

import (
	"time"

	"github.com/hashicorp/raft"
)

// AnnounceStart notifies peers that this server has started. The leader then sends its delayed requests (see
// [delayedRequest]) before this server can start an election. Call it as soon as raft is handling requests. It does not
// block. A leader that misses the announcement still sends heartbeats. A peer's ID can be empty if it is unknown.
//
// The announcement is a RequestPreVote for term 0, which every version of raft rejects without side effects. This
// package responds to it without involving raft.
func (t *Transport) AnnounceStart(peers []raft.Server) {
	it := t.current.Load()
	if it == nil {
		return
	}
	for _, p := range peers {
		if p.ID == t.cfg.LocalID {
			continue
		}
		t.run(func() {
			// Ignore errors: an unreachable peer has no delayed requests to send.
			_ = it.RequestPreVote(p.ID, p.Address, &raft.RequestPreVoteRequest{RPCHeader: t.header()},
				new(raft.RequestPreVoteResponse))
		})
	}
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
	t.mu.Lock()
	t.monitor.cancelDials(peer, time.Now())
	t.mu.Unlock()
	t.dropIdleIf(func(rc *rpcConn) bool { return rc.class == ClassVote && rc.peer == peer })
	t.onPeerResponse(peer)
}

// abandonRequests closes the connections of in-flight AppendEntries and InstallSnapshot requests to a peer, except for
// heartbeats.
func (it *instanceTransport) abandonRequests(peer raft.ServerID) {
	it.mu.Lock()
	defer it.mu.Unlock()
	for _, rc := range it.inflight {
		if rc.peer == peer && (rc.class == ClassAppend || rc.class == ClassInstall) {
			rc.conn.Close()
		}
	}
}
