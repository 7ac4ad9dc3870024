package raftrpc

import (
	"io"
	"slices"

	"github.com/hashicorp/raft"
)

// delayedRequest is a request to an unresponsive peer: one that did not answer the last heartbeat. It
// waits until the peer answers a heartbeat again or announces its start ([Transport.AnnounceStart]).
//
// raft v1.8.0 backs off after each failed request, for twice as long each time and up to ten seconds,
// and nothing shortens that pause. A follower that comes back would get no entries for as long. So a
// request to an unresponsive peer does not fail: the call blocks, and the request is sent when the
// peer is back.
//
// raft never gets an answer that the peer did not give. It counts every answer as contact, and a
// leader without a quorum would not step down.
//
// The wait ends with the request's original error when raft no longer needs the request: when the
// term is over or the peer was removed ([Config.Replicates]), and when the raft instance is retired. raft
// tells only its own goroutines about the first two, so the transport has to ask.
//
// A delayed request keeps no entries and no snapshot in memory or open. An AppendEntries is sent
// without entries. Its answer says where the peer's log ends, and raft then reads from its log what
// the peer lacks. An InstallSnapshot is not sent at all: raft starts again with its newest snapshot.
//
// While a peer answers heartbeats nothing is delayed. A request that fails then fails for another
// reason, and raft's back-off is right for it. A leadership transfer to an unresponsive peer waits
// for the delayed request, until raft gives up after an election timeout.
type delayedRequest struct {
	peer  raft.ServerID
	retry chan struct{} // receives when the request may be sent, or may no longer be needed
}

// delayAppend is called with an AppendEntries that failed with err. If the peer is unresponsive it
// waits and sends the request again. It returns the error of the last attempt.
func (it *instanceTransport) delayAppend(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, err error) error {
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

// waitInsteadOfInstall returns false at once if the peer of an InstallSnapshot is responsive. Otherwise
// it waits until the peer is back, or raft no longer needs the request, and returns true. The caller
// then fails the install, and raft starts a new one.
//
// Before the wait it closes the snapshot. raft may replace the snapshot during the wait, and an open
// file would keep its disk space in use.
func (it *instanceTransport) waitInsteadOfInstall(id raft.ServerID, target raft.ServerAddress, term uint64, snapshot io.Reader) bool {
	d := it.t.delayIfUnresponsive(term, id, target)
	if d == nil {
		return false
	}
	defer it.t.removeDelayed(d)
	if c, ok := snapshot.(io.Closer); ok {
		_ = c.Close() // it was only read; raft closes it once more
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

// Recheck makes all delayed requests ask [Config.Replicates] again whether they are still needed. Call
// it after each change of raft's state or configuration.
func (t *Transport) Recheck() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.monitor.delayed {
		d.signalRetry()
	}
}

// delayIfUnresponsive registers a delayed request. It returns nil if the peer answered the last
// heartbeat, or if raft no longer needs the request.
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
	// Ask after d was added to the list: from then on Recheck signals every change to it.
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

// retryDelayed makes the delayed requests to a peer try again.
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
