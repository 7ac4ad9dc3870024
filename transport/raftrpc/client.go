package raftrpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"holdfast/internal/invariant"
	"holdfast/transport/latency"

	"github.com/hashicorp/raft"
)

// outboundRequest is a request to a peer. The request and its response are one frame each.
type outboundRequest struct {
	class  Class
	kind   kind
	target raft.ServerID
	addr   raft.ServerAddress
	// timeout bounds the request. It grows with Config.Latency.
	timeout time.Duration
	// overtime is how long to keep waiting for a response after the timeout.
	overtime   time.Duration
	hasEntries bool
	encode     func([]byte, envelope) []byte
	decode     func([]byte) error
}

// bufferPool holds buffers for outbound frames.
var bufferPool = sync.Pool{New: func() any { return new([]byte) }}

// releaseBuffer returns b to the pool through p, the pointer that the pool gave out, unless b has grown too large.
func releaseBuffer(p *[]byte, b []byte) {
	if cap(b) <= maxPooledBufferBytes {
		*p = b[:0]
		bufferPool.Put(p)
	}
}

// call sends a request and waits for the response. It returns the round-trip time, excluding dialing. It never retries,
// because only raft can determine whether the request is still needed.
func (it *instanceTransport) call(req outboundRequest) (time.Duration, error) {
	took, err := it.exchange(req)
	if err != nil {
		return took, fmt.Errorf("raftrpc: %v to %s at %s: %w", req.class, req.target, req.addr, err)
	}
	return took, nil
}

// exchange sends a request on an idle or new connection, decodes the response, and returns the round-trip time. The
// connection is then kept for reuse or closed.
func (it *instanceTransport) exchange(req outboundRequest) (time.Duration, error) {
	begin := time.Now()
	timeout := it.t.extendTimeout(req.timeout)
	pooled := bufferPool.Get().(*[]byte)
	encoded := startFrame((*pooled)[:0], req.kind, 0)
	encoded = req.encode(encoded, envelope{target: req.target, timeout: timeout})
	defer func() { releaseBuffer(pooled, encoded) }()

	transferTime := time.Duration(len(encoded)) * time.Second / bytesPerSecond
	deadline := begin.Add(timeout + transferTime)

	rc, err := it.connect(req.class, req.target, req.addr, begin, deadline)
	if err != nil {
		if req.class == ClassHeartbeat {
			it.t.monitor.onHeartbeatDone(req.target, time.Now(), err)
		}
		return 0, err
	}
	isNewConn := rc.lastRequest == 0
	if isNewConn {
		// On a slow network, the dial uses up most of the timeout. If the request then failed, the next one would have to
		// dial again, and no response would ever show that the timeout must grow.
		begin = time.Now()
		deadline = deadline.Add(rc.dialTook)
	}

	setLatency(encoded, it.t.reportedLatency(req.target, begin, rc.dialTook))
	rc.peer = req.target
	it.addInflight(rc)
	it.t.monitor.onRequest(rc, begin)
	response, err := it.t.roundTrip(rc, req, encoded, begin, deadline.Add(req.overtime))
	end := time.Now()
	took := end.Sub(begin)
	reusable := it.t.monitor.onRequestDone(rc, end, err)

	// Measure the peer's latency on rejections too, because they are all that a removed member receives. A rejection that
	// took the whole timeout, however, shows a stall and not latency.
	rejectedInTime := errors.Is(err, ErrRemote) && took < timeout
	if err == nil || rejectedInTime {
		it.t.latencies.recordResponse(req, begin, end, response.latency)
	}
	if err == nil {
		err = req.decode(response.payload)
	}

	active := it.removeInflight(rc)
	invariant.Check(func() error { return it.verifyReleased(rc) })
	// The peer closes the connection after some errors. Reusing a closed connection costs an append only a retry, but
	// a lost vote can cost an election round, so a vote connection is not reused after an error.
	harmlessErr := errors.Is(err, ErrRemote) && req.class != ClassVote
	staysOpen := err == nil || harmlessErr
	if active && reusable && staysOpen {
		it.t.putIdle(rc, end)
		return took, err
	}
	it.t.closeConn(rc.conn, outboundConn)
	if err != nil && !errors.Is(err, ErrRemote) {
		// The cause, usually a peer restart, has probably broken the other connections to the peer too.
		it.t.dropIdle(rc.addr)
	}
	return took, it.closeCause(err)
}

// roundTrip completes the header of the encoded request, writes it to rc, and reads the response by deadline.
func (t *Transport) roundTrip(
	rc *rpcConn, req outboundRequest, encoded []byte, now, deadline time.Time,
) (frame, error) {
	if err := rc.finishRequest(encoded); err != nil {
		return frame{}, err
	}
	if err := rc.conn.SetDeadline(deadline); err != nil {
		return frame{}, err
	}
	t.counters.sent(req.class, len(encoded), now)
	if _, err := rc.conn.Write(encoded); err != nil {
		return frame{}, fmt.Errorf("send: %w", err)
	}
	return rc.readResponse(req.kind)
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

// connect returns an idle connection to addr, or dials a new one and waits for it until deadline.
//
// A dial that misses the deadline continues, and its connection is kept for the next request. Otherwise a cluster whose
// TLS handshakes take longer than an election round would restart them forever and never elect a leader.
func (it *instanceTransport) connect(
	class Class, peer raft.ServerID, addr raft.ServerAddress, now, deadline time.Time,
) (*rpcConn, error) {
	if it.ctx.Err() != nil {
		return nil, it.closeCause(it.ctx.Err())
	}
	addr = it.t.cfg.Locate(peer, addr)
	if class != ClassInstall { // each snapshot uses a new connection
		if rc := it.t.takeIdle(class, addr, now); rc != nil {
			return rc, nil
		}
	}

	waitCtx, cancel := context.WithDeadline(it.ctx, deadline)
	defer cancel()
	type dialResult struct {
		rc  *rpcConn
		err error
	}
	dialed := make(chan dialResult)
	it.t.goTracked(func() {
		rc, err := it.dial(class, peer, addr, now)
		select {
		case dialed <- dialResult{rc: rc, err: err}:
		case <-waitCtx.Done():
			if err == nil { // the request has given up, so keep the connection for the next one
				it.t.replaceIdle(rc)
			}
		}
	})
	select {
	case r := <-dialed:
		return r.rc, it.closeCause(r.err)
	case <-waitCtx.Done():
		return nil, it.closeCause(fmt.Errorf("dial: %w", os.ErrDeadlineExceeded))
	}
}

// replaceIdle keeps rc as the only idle connection of its class to its address. Several late dials can complete
// together, but one connection is enough.
func (t *Transport) replaceIdle(rc *rpcConn) {
	t.dropIdleIf(func(other *rpcConn) bool { return other.class == rc.class && other.addr == rc.addr })
	t.putIdle(rc, time.Now())
}

// dial opens and registers a connection. It gives up on an unresponsive peer after dialTimeout.
func (it *instanceTransport) dial(
	class Class, peer raft.ServerID, addr raft.ServerAddress, now time.Time,
) (*rpcConn, error) {
	ctx, cancel := latency.WithTimeout(it.ctx, dialTimeout)
	defer cancel()
	if class == ClassAppend || class == ClassInstall {
		// Let the monitor cancel the dial if the peer restarts, instead of waiting for TCP to retransmit.
		done := it.t.monitor.onDial(&dial{peer: peer, began: now, cancel: cancel})
		defer done()
	}
	c, err := it.t.cfg.Dial(ctx, string(addr))
	if err != nil {
		return nil, err
	}
	if !it.t.trackConn(c, outboundConn) {
		c.Close()
		return nil, ErrClosed
	}
	rc := newRPCConn(c)
	rc.class = class
	rc.addr = addr
	rc.peer = peer
	rc.dialTook = time.Since(now)
	return rc, nil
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
	delayed := it.delayIfUnresponsive(args.Term, id, target)
	if delayed == nil {
		return err
	}
	defer it.t.monitor.removeDelayed(delayed)

	// The wait can be long, so release the entries, including any that were cut off to fit the request.
	clear(args.Entries[:cap(args.Entries)])
	args.Entries = args.Entries[:0]

	for err != nil && it.awaitRetry(delayed, target, args.Term) {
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
	delayed := it.delayIfUnresponsive(term, id, target)
	if delayed == nil {
		return false
	}
	defer it.t.monitor.removeDelayed(delayed)
	if c, ok := snapshot.(io.Closer); ok {
		_ = c.Close() // read-only; raft closes it again later
	}
	it.awaitRetry(delayed, target, term)
	return true
}

// awaitRetry waits until the request may be sent again. It returns false if raft no longer needs it.
func (it *instanceTransport) awaitRetry(delayed *delayedRequest, target raft.ServerAddress, term uint64) bool {
	select {
	case <-delayed.retry:
		return it.t.cfg.Replicates(term, delayed.peer, target)
	case <-it.ctx.Done():
		return false
	}
}

// delayIfUnresponsive registers a delayed request. It returns nil if the last heartbeat succeeded or the request is
// obsolete.
func (it *instanceTransport) delayIfUnresponsive(
	term uint64, peer raft.ServerID, addr raft.ServerAddress,
) *delayedRequest {
	delayed := it.t.monitor.addDelayed(peer)
	if delayed == nil {
		return nil
	}
	// Check after registering the request, so that no call to Recheck is missed.
	if !it.t.cfg.Replicates(term, peer, addr) {
		it.t.monitor.removeDelayed(delayed)
		return nil
	}
	return delayed
}
