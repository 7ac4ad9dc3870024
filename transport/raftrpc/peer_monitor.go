package raftrpc

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// peerMonitor tracks which peers respond to heartbeats and which AppendEntries requests are in flight.
//
// It speeds up recovery after a peer loses power. The restarted peer has no record of its old connections, so a sender
// awaiting a response on one would block for the full timeout without sending entries. Heartbeats detect the peer's
// return sooner. The monitor then closes the stale connections, and raft retries.
//
// Pending dials for AppendEntries and InstallSnapshot are canceled too, because TCP retransmits a SYN only after one
// second, then two, then four.
//
// An in-flight InstallSnapshot is aborted only when its peer announces its start (see [Transport.AnnounceStart]),
// because a peer can be unresponsive while it restores a large snapshot.
//
// All fields are guarded by the transport's mu.
type peerMonitor struct {
	appends []*rpcConn // in-flight AppendEntries requests, excluding heartbeats
	dials   []*dial
	peers   map[raft.ServerID]peerStatus
	delayed []*delayedRequest
}

// dial is a pending connection attempt for an AppendEntries or InstallSnapshot.
type dial struct {
	peer   raft.ServerID
	began  time.Time
	cancel context.CancelFunc
}

// onDial registers a pending dial. The caller must call done when the dial completes.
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

// cancelDials cancels the dials to peer that started before the given time.
func (m *peerMonitor) cancelDials(peer raft.ServerID, before time.Time) (cancelled bool) {
	for _, d := range m.dials {
		if d.peer == peer && d.began.Before(before) {
			d.cancel()
			cancelled = true
		}
	}
	return cancelled
}

// peerStatus describes a peer that is, or recently was, unresponsive.
type peerStatus struct {
	unresponsiveSince time.Time // when the last heartbeat failed; zero if it succeeded
	// aborted is set if an AppendEntries was canceled early and no non-heartbeat AppendEntries has succeeded since. The
	// next request then gets its full timeout, so that requests on a slow network are not canceled repeatedly.
	aborted bool
}

// onRequest registers a non-heartbeat AppendEntries as in flight. Call it just before sending any request.
func (t *Transport) onRequest(rc *rpcConn, now time.Time) {
	if rc.class != ClassAppend {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	rc.sentAt = now
	t.monitor.appends = append(t.monitor.appends, rc)
}

// onRequestDone records the result of a request and reports whether the connection can be reused.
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
			return false // onPeerResponse closed the connection, possibly after the response
		}
		t.monitor.appends = slices.Delete(t.monitor.appends, i, i+1)
	case ClassHeartbeat:
		t.onHeartbeatDone(rc.peer, now, err)
	}
	return true
}

// onHeartbeatDone records the result of a heartbeat.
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

// onPeerResponse is called when a peer responds to a heartbeat or announces its start. If the peer was unresponsive,
// requests sent before the last failed heartbeat are aborted. raft resends them, which is harmless if the peer was only
// slow.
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

// setPeerStatus stores a peer's status, or deletes it if the peer is healthy. At maxTrackedPeers it first clears the
// table, because some peers may have left the cluster.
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
