package raftrpc

import (
	"context"
	"slices"
	"sync"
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
type peerMonitor struct {
	mu      sync.Mutex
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
func (m *peerMonitor) onDial(d *dial) (done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dials = append(m.dials, d)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.dials = slices.DeleteFunc(m.dials, func(other *dial) bool { return other == d })
	}
}

// cancelDials cancels the dials to peer that started before the given time. The caller holds mu.
func (m *peerMonitor) cancelDials(peer raft.ServerID, before time.Time) (canceled bool) {
	for _, d := range m.dials {
		if d.peer == peer && d.began.Before(before) {
			d.cancel()
			canceled = true
		}
	}
	return canceled
}

// onPeerStarted cancels all pending dials to a peer that has announced its start.
func (m *peerMonitor) onPeerStarted(peer raft.ServerID, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cancelDials(peer, now)
}

// peerStatus describes a peer that is, or recently was, unresponsive.
type peerStatus struct {
	unresponsiveSince time.Time // when the last heartbeat failed; zero if it succeeded
	// aborted is set if an AppendEntries was canceled early and no non-heartbeat AppendEntries has succeeded since. The
	// next request then gets its full timeout, so that requests on a slow network are not canceled repeatedly.
	aborted bool
}

// isUnresponsive reports whether the last heartbeat to the peer failed.
func (s peerStatus) isUnresponsive() bool { return !s.unresponsiveSince.IsZero() }

// isHealthy reports whether there is nothing to remember about the peer.
func (s peerStatus) isHealthy() bool { return !s.isUnresponsive() && !s.aborted }

// onRequest must be called just before any request is sent. If it is an AppendEntries other than a heartbeat, it is
// registered as in flight, so that it can be aborted if the peer turns out to have restarted.
func (m *peerMonitor) onRequest(rc *rpcConn, now time.Time) {
	if rc.class != ClassAppend {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	rc.sentAt = now
	m.appends = append(m.appends, rc)
}

// onRequestDone records the result of a request and reports whether the connection can be reused.
func (m *peerMonitor) onRequestDone(rc *rpcConn, now time.Time, err error) (reusable bool) {
	switch rc.class {
	case ClassAppend:
		return m.onAppendDone(rc, err)
	case ClassHeartbeat:
		m.onHeartbeatDone(rc.peer, now, err)
		return true
	default: // other requests are not monitored
		return true
	}
}

// onAppendDone unregisters an in-flight AppendEntries, and reports whether its connection can be reused.
func (m *peerMonitor) onAppendDone(rc *rpcConn, err error) (reusable bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	// Once an append has succeeded, requests to the peer may be aborted again.
	status := m.peers[rc.peer]
	if err == nil && status.aborted {
		status.aborted = false
		m.setPeerStatus(rc.peer, status)
	}

	i := slices.Index(m.appends, rc)
	if i < 0 {
		return false // the request was aborted, which closed its connection, possibly after the response
	}
	m.appends = slices.Delete(m.appends, i, i+1)
	return true
}

// onHeartbeatDone records the result of a heartbeat. A peer is unresponsive from a failed heartbeat until it responds
// to a heartbeat or announces its start.
func (m *peerMonitor) onHeartbeatDone(peer raft.ServerID, now time.Time, err error) {
	if err == nil {
		m.onPeerResponse(peer)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	status := m.peers[peer]
	status.unresponsiveSince = now
	m.setPeerStatus(peer, status)
}

// onPeerResponse is called when a peer responds to a heartbeat or announces its start. If the peer was unresponsive,
// requests sent before the last failed heartbeat are aborted. raft resends them, which is harmless if the peer was only
// slow.
func (m *peerMonitor) onPeerResponse(peer raft.ServerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retryDelayed(peer)

	status := m.peers[peer]
	if !status.isUnresponsive() {
		return
	}

	// Do not abort twice in a row, or requests on a slow network would never complete.
	if !status.aborted {
		canceledDial := m.cancelDials(peer, status.unresponsiveSince)
		abortedAppend := m.abortAppends(peer, status.unresponsiveSince)
		status.aborted = canceledDial || abortedAppend
	}
	status.unresponsiveSince = time.Time{}
	m.setPeerStatus(peer, status)
}

// abortAppends closes and unregisters the connections of the AppendEntries requests that were sent to peer before the
// given time. It reports whether there were any. The caller holds mu.
func (m *peerMonitor) abortAppends(peer raft.ServerID, before time.Time) (aborted bool) {
	isStale := func(rc *rpcConn) bool { return rc.peer == peer && rc.sentAt.Before(before) }
	for _, rc := range m.appends {
		if isStale(rc) {
			rc.conn.Close()
			aborted = true
		}
	}
	m.appends = slices.DeleteFunc(m.appends, isStale)
	return aborted
}

// setPeerStatus stores the status of a peer. Only peers with a problem have an entry, so the entry of a healthy peer is
// deleted. The caller holds mu.
func (m *peerMonitor) setPeerStatus(peer raft.ServerID, status peerStatus) {
	m.resetPeersIfFull()
	if status.isHealthy() {
		delete(m.peers, peer)
		return
	}
	if m.peers == nil {
		m.peers = map[raft.ServerID]peerStatus{}
	}
	m.peers[peer] = status
}

// resetPeersIfFull bounds the status table, which would otherwise keep the peers that have left the cluster forever. A
// peer that is still unresponsive is added again by its next failed heartbeat. The caller holds mu.
func (m *peerMonitor) resetPeersIfFull() {
	if len(m.peers) >= maxTrackedPeers {
		clear(m.peers)
	}
}

// delayedRequest is a request to an unresponsive peer, meaning one whose last heartbeat failed. It waits until the peer
// responds to a heartbeat or announces its start ([Transport.AnnounceStart]).
//
// raft v1.8.0 backs off exponentially after failed requests, for up to ten seconds, and the backoff cannot be
// interrupted. A recovered follower would receive no entries during that time. Instead of failing, the call therefore
// blocks and sends the request when the peer recovers.
//
// The transport never fabricates a response, because raft counts every response as contact and a leader without a
// quorum would not step down.
//
// The call returns the original error if the term ends, the peer is removed or the raft instance is retired. raft does
// not notify the transport of the first two events, so the transport checks [Config.Replicates].
//
// A delayed request retains no entries or snapshot. An AppendEntries is resent without entries, and raft uses the
// response to determine which entries the peer needs. An InstallSnapshot fails instead, and raft retries with its
// latest snapshot.
//
// Requests are not delayed while the peer responds to heartbeats, because raft's backoff is appropriate for other
// failures. A leadership transfer to an unresponsive peer waits for the delayed request until raft aborts it after an
// election timeout.
type delayedRequest struct {
	peer  raft.ServerID
	retry chan struct{} // signaled when the request can be resent or may be obsolete
}

// addDelayed registers a delayed request for a peer. It returns nil if the peer's last heartbeat succeeded.
func (m *peerMonitor) addDelayed(peer raft.ServerID) *delayedRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.peers[peer].isUnresponsive() {
		return nil
	}
	d := &delayedRequest{peer: peer, retry: make(chan struct{}, 1)}
	m.delayed = append(m.delayed, d)
	return d
}

func (m *peerMonitor) removeDelayed(d *delayedRequest) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.delayed = slices.DeleteFunc(m.delayed, func(other *delayedRequest) bool { return other == d })
}

// retryAll wakes all delayed requests.
func (m *peerMonitor) retryAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.delayed {
		d.signalRetry()
	}
}

// retryDelayed wakes the delayed requests for a peer. The caller holds mu.
func (m *peerMonitor) retryDelayed(peer raft.ServerID) {
	for _, d := range m.delayed {
		if d.peer == peer {
			d.signalRetry()
		}
	}
}

func (d *delayedRequest) signalRetry() {
	select {
	case d.retry <- struct{}{}:
	default:
	}
}
