package raftrpc

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// peerMonitor knows which peers answer heartbeats, and which AppendEntries requests are inflight.
//
// It shortens the wait for a peer that lost its power and came back. Such a peer knows nothing of its
// old connections. A sender that only waits for an answer on one of them never finds that out, and
// would wait for the whole timeout without sending the peer any entries. Heartbeats notice the
// peer's return sooner: the monitor then closes the connections of the old requests, and raft sends
// new ones.
//
// The same holds for a connection that is being opened for an AppendEntries or an InstallSnapshot. If the
// peer was not there at first, TCP sends its first segment again only after one second, then two, then four.
//
// An inflight InstallSnapshot is closed early only when its peer announces its start (see
// [Transport.AnnounceStart]). A peer that restores a large snapshot may not answer for a long time.
//
// All fields are guarded by the transport's mu.
type peerMonitor struct {
	appends []*rpcConn // of inflight AppendEntries requests, heartbeats excluded
	dials   []*dial
	peers   map[raft.ServerID]peerStatus
	delayed []*delayedRequest
}

// dial is a connection to a peer that is being opened for an AppendEntries or an InstallSnapshot.
type dial struct {
	peer   raft.ServerID
	began  time.Time
	cancel context.CancelFunc
}

// onDial is called before a connection is opened. The caller calls done afterwards.
func (t *Transport) onDial(d *dial) (done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.dials = append(t.monitor.dials, d)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.monitor.dials = slices.DeleteFunc(t.monitor.dials, func(other *dial) bool { return other == d })
	}
}

// cancelDials cancels the dials to a peer that began before a time.
func (m *peerMonitor) cancelDials(peer raft.ServerID, before time.Time) (cancelled bool) {
	for _, d := range m.dials {
		if d.peer == peer && d.began.Before(before) {
			d.cancel()
			cancelled = true
		}
	}
	return cancelled
}

// peerStatus describes a peer that does not answer heartbeats, or did not until recently.
type peerStatus struct {
	unresponsiveSince time.Time // when the last heartbeat failed; zero if the last one was answered
	// aborted says that an AppendEntries to the peer was cancelled early, and that the peer has
	// answered no AppendEntries since (heartbeats do not count). The next one gets its whole timeout:
	// on a slow but working network requests must not be cancelled early again and again.
	aborted bool
}

// onRequest is called when a request is about to be sent on a connection.
func (t *Transport) onRequest(rc *rpcConn, now time.Time) {
	if rc.class != ClassAppend {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	rc.sentAt = now
	t.monitor.appends = append(t.monitor.appends, rc)
}

// onRequestDone is called when the request on a connection has ended, with its error. It reports
// whether the connection can be used again.
func (t *Transport) onRequestDone(rc *rpcConn, now time.Time, err error) (reusable bool) {
	switch rc.class {
	case ClassAppend:
		t.mu.Lock()
		defer t.mu.Unlock()
		if p, known := t.monitor.peers[rc.peer]; known && err == nil && p.aborted {
			p.aborted = false
			t.setPeerStatus(rc.peer, p)
		}
		i := slices.Index(t.monitor.appends, rc)
		if i < 0 {
			return false // onPeerResponse closed it, perhaps after its answer
		}
		t.monitor.appends = slices.Delete(t.monitor.appends, i, i+1)
	case ClassHeartbeat:
		t.onHeartbeatDone(rc.peer, now, err)
	}
	return true
}

// onHeartbeatDone is called when a heartbeat to a peer has ended, with its error.
func (t *Transport) onHeartbeatDone(peer raft.ServerID, now time.Time, err error) {
	if err == nil {
		t.onPeerResponse(peer)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.monitor.peers[peer]
	p.unresponsiveSince = now
	t.setPeerStatus(peer, p)
}

// onPeerResponse is called when a peer has answered a heartbeat or announced its start. If the peer was
// unresponsive until now, requests from before that time are closed. raft sends them again, which
// does no harm if the peer was merely slow.
func (t *Transport) onPeerResponse(peer raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.retryDelayed(peer)
	p := t.monitor.peers[peer]
	since := p.unresponsiveSince
	if since.IsZero() {
		return
	}
	p.unresponsiveSince = time.Time{}
	if !p.aborted {
		p.aborted = t.monitor.cancelDials(peer, since)
		t.monitor.appends = slices.DeleteFunc(t.monitor.appends, func(rc *rpcConn) bool {
			stale := rc.peer == peer && rc.sentAt.Before(since)
			if stale {
				p.aborted = true
				rc.conn.Close()
			}
			return stale
		})
	}
	t.setPeerStatus(peer, p)
}

// setPeerStatus stores the status of a peer, and nothing for a peer without problems. At
// maxTrackedPeers it first forgets all peers, because some may have been removed from the cluster.
func (t *Transport) setPeerStatus(peer raft.ServerID, p peerStatus) {
	if t.monitor.peers == nil || len(t.monitor.peers) >= maxTrackedPeers {
		t.monitor.peers = map[raft.ServerID]peerStatus{}
	}
	if p == (peerStatus{}) {
		delete(t.monitor.peers, peer)
		return
	}
	t.monitor.peers[peer] = p
}
