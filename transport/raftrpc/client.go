package raftrpc

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// timeoutLatencies is the minimum timeout of a request, in multiples of [link.Measurement.Latency]. It allows for a round trip,
// and for the writes of this request and of the ones that raft handles before it.
const timeoutLatencies = 7

// outboundRequest is a request to a peer.
type outboundRequest struct {
	class  Class
	kind   link.Kind
	target raft.ServerID
	addr   raft.ServerAddress
	// timeout bounds the request. It grows with the latency of the link.
	timeout time.Duration
	encode  func(b []byte, timeout time.Duration) []byte
	decode  func([]byte) error
}

// bufferPool holds buffers for outbound payloads.
var bufferPool = sync.Pool{New: func() any { return new([]byte) }}

// releaseBuffer returns b to the pool through p, the pointer that the pool gave out, unless b has grown too large.
func releaseBuffer(p *[]byte, b []byte) {
	if cap(b) <= maxPooledBufferBytes {
		*p = b[:0]
		bufferPool.Put(p)
	}
}

// call sends a request and waits for the response.
func (it *instanceTransport) call(req outboundRequest) error {
	sent, err := it.start(req)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(it.ctx, sent.timeout)
	defer cancel()
	return it.finish(ctx, sent)
}

// sentRequest is a request that awaits its response. Its timeout allows for its size and for the latency of its link.
type sentRequest struct {
	outboundRequest
	call   *link.Call
	bytes  int
	sentAt time.Time
}

// start sends a request. It blocks only if there is no link to the target.
func (it *instanceTransport) start(req outboundRequest) (sentRequest, error) {
	l, err := it.connect(req.target, req.addr)
	if err != nil {
		return sentRequest{}, it.describe(req, err)
	}

	sent := sentRequest{outboundRequest: req, sentAt: time.Now()}
	sent.timeout = max(req.timeout, timeoutLatencies*l.Latency())
	pooled := bufferPool.Get().(*[]byte)
	payload := req.encode((*pooled)[:0], sent.timeout)
	sent.bytes = link.HeaderBytes + len(payload)
	sent.call, err = l.Start(req.kind, payload)
	releaseBuffer(pooled, payload)
	if err != nil {
		return sentRequest{}, it.describe(req, err)
	}
	it.t.counters.sent(req.class, sent.bytes, sent.sentAt)
	sent.timeout += time.Duration(sent.bytes) * time.Second / minBytesPerSecond
	return sent, nil
}

// finish waits for the response to a request, and decodes it.
func (it *instanceTransport) finish(ctx context.Context, sent sentRequest) error {
	response, err := sent.call.Wait(ctx)
	if err == nil {
		err = sent.decode(response)
	}
	if err != nil {
		return it.describe(sent.outboundRequest, err)
	}
	return nil
}

// describe adds the class and the target of a request to its error.
func (it *instanceTransport) describe(req outboundRequest, err error) error {
	return fmt.Errorf("raftrpc: %v to %s at %s: %w", req.class, req.target, req.addr, it.closeCause(err))
}

// await waits for the response to a call.
func (it *instanceTransport) await(call *link.Call, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(it.ctx, timeout)
	defer cancel()
	return call.Wait(ctx)
}

// connect returns the link to a peer, if that peer may receive requests.
func (it *instanceTransport) connect(peer raft.ServerID, addr raft.ServerAddress) (*link.Link, error) {
	t := it.t
	if err := it.ctx.Err(); err != nil {
		return nil, err
	}
	l := t.linkTo(peer, addr)
	if l == nil {
		ctx, cancel := context.WithTimeout(it.ctx, t.cfg.HeartbeatTimeout)
		defer cancel()
		var err error
		if l, err = t.cfg.Links.Get(ctx, string(t.cfg.Locate(peer, addr))); err != nil {
			return nil, err
		}
	}
	if l.MemberID() != string(peer) {
		return nil, fmt.Errorf("%w: its ID is %s", ErrWrongServer, l.MemberID())
	}
	return l, t.cfg.CheckPeer(l)
}

// linkTo returns the link to a peer's address, or nil if there is none.
func (t *Transport) linkTo(peer raft.ServerID, addr raft.ServerAddress) *link.Link {
	return t.cfg.Links.Established(string(t.cfg.Locate(peer, addr)))
}

// closeCause returns ErrClosed in place of err if the Transport was closed, and ErrNoRaft if the raft
// instance was retired. Otherwise it returns err.
func (it *instanceTransport) closeCause(err error) error {
	switch {
	case err == nil:
		return nil
	case it.t.ctx.Err() != nil:
		return ErrClosed
	case it.ctx.Err() != nil:
		return ErrNoRaft
	}
	return err
}

// appendWithRetries sends an AppendEntries. After a failure, it sends the request again, without entries, until the peer
// responds or raft no longer needs it. It returns the error of the last attempt.
//
// raft v1.8.0 backs off exponentially after failed requests, for up to ten seconds, and the backoff cannot be
// interrupted. A follower that has recovered would receive no entries during that time. The response is never
// fabricated, because raft counts it as contact, and a leader without a quorum would not step down.
func (it *instanceTransport) appendWithRetries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	changed := it.t.cfg.Links.Changed() // before each attempt; see awaitLink
	err := it.replicate(id, target, args, resp)
	if err == nil {
		return nil
	}

	// The wait can be long, so release the entries, including any that were cut off to fit the request.
	clear(args.Entries[:cap(args.Entries)])
	args.Entries = args.Entries[:0]

	for err != nil && it.awaitLink(changed, args.Term, id, target) {
		changed = it.t.cfg.Links.Changed()
		err = it.newPipeline(ClassAppend, id, target).exchange(args, resp)
	}
	return err
}

// awaitLink pauses, and then waits until there is a link to a peer. It returns false once this server no longer
// replicates to the peer in term. raft does not report that, so it is polled.
//
// The pause ends early when changed is closed. The caller must get changed from [link.Manager.Changed] before checking
// for a link, so that a link that has become available since then is not missed.
func (it *instanceTransport) awaitLink(changed <-chan struct{}, term uint64, peer raft.ServerID, addr raft.ServerAddress) bool {
	t := it.t
	for t.cfg.Replicates(term, peer, addr) {
		select {
		case <-changed:
		case <-time.After(resendInterval):
		case <-it.ctx.Done():
			return false
		}
		changed = t.cfg.Links.Changed()
		if t.linkTo(peer, addr) != nil {
			return t.cfg.Replicates(term, peer, addr)
		}
	}
	return false
}
