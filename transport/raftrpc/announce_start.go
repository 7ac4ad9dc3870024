package raftrpc

import (
	"time"

	"github.com/hashicorp/raft"
)

// AnnounceStart tells peers that this server has started. A leader among them then sends the requests
// that it delayed for this server (see [delayedRequest]). So this server hears from its leader at
// once, and does not start an election. Call it as soon as raft handles requests. It returns at once.
// A leader that misses the announcement sends heartbeats anyway. A peer whose ID is not known has an empty one.
//
// The announcement is a RequestPreVote for term 0. There is no such term: every version of raft
// rejects the request and does nothing else. This version answers it without asking raft.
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
			// After an error there is nobody who could have delayed requests.
			_ = it.RequestPreVote(p.ID, p.Address, &raft.RequestPreVoteRequest{RPCHeader: t.header()}, new(raft.RequestPreVoteResponse))
		})
	}
}

// startedPeer returns the peer that announces its start with a request, and false if the request is
// no such announcement.
func startedPeer(command any) (raft.ServerID, bool) {
	r, ok := command.(*raft.RequestPreVoteRequest)
	if !ok || r.Term != 0 {
		return "", false
	}
	return raft.ServerID(r.ID), true
}

// onPeerStarted is called when a peer has announced its start. All requests sent to it before are
// lost, an InstallSnapshot included. After a power cut nothing else would tell this server so.
func (t *Transport) onPeerStarted(peer raft.ServerID) {
	if it := t.current.Load(); it != nil {
		it.abandonRequests(peer)
	}
	t.mu.Lock()
	t.monitor.cancelDials(peer, time.Now())
	t.mu.Unlock()
	t.onPeerResponse(peer)
}

// abandonRequests closes the connections of the inflight AppendEntries and InstallSnapshot requests
// to a peer, heartbeats excluded.
func (it *instanceTransport) abandonRequests(peer raft.ServerID) {
	it.mu.Lock()
	defer it.mu.Unlock()
	for _, rc := range it.inflight {
		if rc.peer == peer && (rc.class == ClassAppend || rc.class == ClassInstall) {
			rc.conn.Close()
		}
	}
}
