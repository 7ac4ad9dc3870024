package raftrpc

import (
	"io"
	"slices"

	"github.com/hashicorp/raft"
)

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

// delayAppend handles an AppendEntries that failed with err. If the peer is unresponsive, it waits for the peer to
// recover and resends the request without entries. It returns the error of the last attempt.
func (it *instanceTransport) delayAppend(
	id raft.ServerID,
	target raft.ServerAddress,
	args *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse,
	err error,
) error {
	d := it.t.delayIfUnresponsive(args.Term, id, target)
	if d == nil {
		return err
	}
	defer it.t.removeDelayed(d)
	clear(args.Entries[:cap(args.Entries)])
	args.Entries = args.Entries[:0]
	for err != nil && it.awaitRetry(d, target, args.Term) {
		err = it.append(ClassAppend, id, target, args, resp)
	}
	return err
}

// waitInsteadOfInstall returns false immediately if the peer is responsive. Otherwise it waits until the peer recovers
// or the request is obsolete, and returns true. The caller then fails the install, and raft starts a new one.
//
// It closes the snapshot before waiting, because an open file would keep using disk space after raft replaces the
// snapshot.
func (it *instanceTransport) waitInsteadOfInstall(
	id raft.ServerID, target raft.ServerAddress, term uint64, snapshot io.Reader,
) bool {
	d := it.t.delayIfUnresponsive(term, id, target)
	if d == nil {
		return false
	}
	defer it.t.removeDelayed(d)
	if c, ok := snapshot.(io.Closer); ok {
		_ = c.Close() // read-only; raft closes it again later
	}
	it.awaitRetry(d, target, term)
	return true
}

// awaitRetry waits until the request may be sent again. It returns false if raft no longer needs it.
func (it *instanceTransport) awaitRetry(d *delayedRequest, target raft.ServerAddress, term uint64) bool {
	select {
	case <-d.retry:
		return it.t.cfg.Replicates(term, d.peer, target)
	case <-it.ctx.Done():
		return false
	}
}

// Recheck wakes all delayed requests so that they check [Config.Replicates] again. Call it after each change to raft's
// state or configuration.
func (t *Transport) Recheck() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.monitor.delayed {
		d.signalRetry()
	}
}

// delayIfUnresponsive registers a delayed request. It returns nil if the last heartbeat succeeded or the request is
// obsolete.
func (t *Transport) delayIfUnresponsive(term uint64, peer raft.ServerID, addr raft.ServerAddress) *delayedRequest {
	d := &delayedRequest{peer: peer, retry: make(chan struct{}, 1)}
	t.mu.Lock()
	unresponsive := !t.monitor.peers[peer].unresponsiveSince.IsZero()
	if unresponsive {
		t.monitor.delayed = append(t.monitor.delayed, d)
	}
	t.mu.Unlock()
	if !unresponsive {
		return nil
	}
	// Check after registering d, so that no call to Recheck is missed.
	if !t.cfg.Replicates(term, peer, addr) {
		t.removeDelayed(d)
		return nil
	}
	return d
}

func (t *Transport) removeDelayed(d *delayedRequest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.delayed = slices.DeleteFunc(t.monitor.delayed, func(v *delayedRequest) bool { return v == d })
}

// retryDelayed wakes the delayed requests for a peer.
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
