//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// install sends a snapshot over a dedicated connection. It never retries, so the peer sees each install at most once.
func (it *instanceTransport) install(
	id raft.ServerID,
	target raft.ServerAddress,
	args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	if it.waitInsteadOfInstall(id, target, args.Term, data) {
		return fmt.Errorf("raftrpc: install snapshot %d on %s at %s: %w", args.LastLogIndex, id, target, ErrUnresponsive)
	}
	err := it.closeCause(it.sendInstall(id, target, args, resp, data))
	if err != nil {
		return fmt.Errorf("raftrpc: install snapshot %d on %s at %s: %w", args.LastLogIndex, id, target, err)
	}
	return nil
}

// sendInstall opens a connection, sends the request and the snapshot data, and decodes the response into resp.
func (it *instanceTransport) sendInstall(
	id raft.ServerID,
	target raft.ServerAddress,
	args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	if args.Size < 0 || args.Size > MaxSnapshotBytes {
		return fmt.Errorf("snapshot size %d %w of %d bytes", args.Size, ErrTooLarge, int64(MaxSnapshotBytes))
	}
	stepTimeout := it.t.cfg.InstallProgressTimeout
	now := time.Now()
	rc, err := it.connect(ClassInstall, id, target, now, now.Add(stepTimeout))
	if err != nil {
		return err
	}
	defer it.t.closeConn(rc.conn, outboundConn)
	it.addInflight(rc)
	defer it.removeInflight(rc)

	request := startFrame(nil, kindInstall, 0)
	request = appendInstallRequest(request, envelope{target: id, timeout: stepTimeout}, args)
	if err := rc.finishRequest(request); err != nil {
		return err
	}
	if err := it.t.sendInstallFrame(rc, request); err != nil {
		return fmt.Errorf("send the request: %w", err)
	}
	if err := it.t.sendBody(rc, data, args.Size); err != nil {
		return err
	}

	// The peer responds after it has restored the snapshot, which takes longer for a large one.
	responseWait := it.t.cfg.InstallResponseTimeout + time.Duration(args.Size/bytesPerSecond)*time.Second
	if err := rc.conn.SetReadDeadline(time.Now().Add(responseWait)); err != nil {
		return err
	}
	response, err := rc.readResponse(kindInstall)
	if err != nil {
		return err
	}
	return decodeInstallResponse(response.payload, resp)
}

// sendInstallFrame writes one frame of an install, within InstallProgressTimeout.
func (t *Transport) sendInstallFrame(rc *rpcConn, b []byte) error {
	now := time.Now()
	if err := rc.conn.SetWriteDeadline(now.Add(t.cfg.InstallProgressTimeout)); err != nil {
		return err
	}

	// The first frame counts as a request. The chunks that follow only add to its bytes.
	if kind(b[kindOffset]) == kindInstall {
		t.counters.sent(ClassInstall, len(b), now)
	} else {
		t.counters.sentMore(ClassInstall, len(b))
	}
	_, err := rc.conn.Write(b)
	return err
}

// sendBody sends exactly size bytes of data in chunks. If data is shorter or longer, it withholds the last chunk so
// that the receiver detects the error.
func (t *Transport) sendBody(rc *rpcConn, data io.Reader, size int64) error {
	buf := make([]byte, 0, headerBytes+min(size, chunkBytes))
	for sent := int64(0); sent < size; {
		chunkSize := int(min(size-sent, chunkBytes))
		buf = startFrame(buf[:0], kindChunk, rc.lastRequest)
		buf = buf[:headerBytes+chunkSize] // make room for the chunk after the header
		bytesRead, err := io.ReadFull(data, buf[headerBytes:])
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("expected %d bytes, got %d: %w", size, sent+int64(bytesRead), ErrSnapshotBody)
		}
		if err != nil {
			return fmt.Errorf("read snapshot at offset %d: %w", sent, err)
		}
		sent += int64(chunkSize)
		if sent == size && hasMoreData(data) {
			return fmt.Errorf("snapshot exceeds its declared size of %d bytes: %w", size, ErrSnapshotBody)
		}

		if err := finishFrame(buf, 0); err != nil {
			return err
		}
		if err := t.sendInstallFrame(rc, buf); err != nil {
			return fmt.Errorf("send snapshot chunk (%d of %d bytes): %w", sent, size, err)
		}
	}
	return nil
}

// hasMoreData tries to read one byte from r, and reports whether there was one.
func hasMoreData(r io.Reader) bool {
	var extra [1]byte
	n, _ := io.ReadFull(r, extra[:]) // expected to fail with io.EOF
	return n > 0
}

// isInstallRejection reports whether err means that the transport, and not raft, has failed an inbound install.
func isInstallRejection(err error) bool {
	return errors.Is(err, ErrWrongServer) || errors.Is(err, ErrNoRaft) ||
		errors.Is(err, ErrBusy) || errors.Is(err, ErrClosed)
}

// serveInstall handles an InstallSnapshot. It always returns an error, so that the caller closes the connection.
func (t *Transport) serveInstall(rc *rpcConn, f frame) error {
	to, req, err := decodeInstallRequest(f.payload)
	if err != nil {
		t.counters.add(&t.counters.ClosedBadFrame)
		return fmt.Errorf("install request: %w", err)
	}
	t.counters.received(ClassInstall, f.bytes())
	if err := t.cfg.Admit(rc.conn, ClassInstall, req.RPCHeader); err != nil {
		return t.reject(rc, f, err) // the body is left unread
	}

	body := &bodyReader{t: t, rc: rc, request: f.request, left: req.Size}
	var resp any
	it := t.current.Load()
	switch {
	case to.target != t.cfg.LocalID:
		err = t.wrongServer(to)
	case it == nil:
		err = ErrNoRaft
	default:
		resp, err = it.receiveInstall(req, body, to.timeout)
	}
	if isInstallRejection(err) {
		// Either the body is not needed, or raft is still reading it and must be interrupted. Closing the
		// connection handles both cases, so do not drain the body.
		return errors.Join(err, t.respondError(rc, f, err))
	}

	// Drain the body, because the sender reads the response only after sending all of it. Normally raft has already
	// consumed it.
	if _, discardErr := io.Copy(io.Discard, body); discardErr != nil {
		t.countReadError(discardErr)
		return discardErr
	}
	if err := t.respond(rc, f, resp, err); err != nil {
		return err
	}
	return errCloseConn
}

// receiveInstall passes an InstallSnapshot to raft unless the snapshot has already been applied. raft v1.8.0 installs
// even stale snapshots, which would roll back the state machine. Because the log store is a raft.MonotonicLogStore,
// raft would also delete acknowledged entries.
//
// The snapshot's last index must be strictly greater than the state machine's applied index. After an install, a
// follower may have acknowledged entries that it has not applied yet, and repeating the install would delete them.
//
// The applied index is read while raft is handling no other RPC. A leader sends its requests in order, so the install
// is applied before any later request is handled.
func (it *instanceTransport) receiveInstall(
	req *raft.InstallSnapshotRequest, body *bodyReader, timeout time.Duration,
) (any, error) {
	timer := lazyTimer{timeout: timeout}
	defer timer.stop()
	if err := it.acquireTurn(&timer); err != nil {
		return nil, err
	}
	if req.LastLogIndex > it.t.cfg.AppliedIndex() {
		defer it.releaseTurn()
		it.t.installing.Add(1)
		defer it.t.installing.Add(-1)
		return it.callRaft(raft.RPC{Command: req, Reader: body}, &timer)
	}
	it.releaseTurn() // reading the body can be slow, and the applied index never decreases
	return it.respondToStale(req, body, timeout)
}

// respondToStale handles an InstallSnapshot for a stale snapshot. It passes raft an empty AppendEntries from the
// same term and leader, because reporting success unconditionally could confirm a deposed leader.
func (it *instanceTransport) respondToStale(
	req *raft.InstallSnapshotRequest, body *bodyReader, timeout time.Duration,
) (any, error) {
	it.t.counters.add(&it.t.counters.StaleInstalls)
	if _, err := io.Copy(io.Discard, body); err != nil {
		return nil, err
	}
	// The heartbeat verifies no entry, so its previous index and commit index must be zero. clampCommit is not applied
	// here, so a commit index would make raft commit its entire log.
	heartbeat := &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term, Leader: req.Leader}
	resp, err := it.dispatch(raft.RPC{Command: heartbeat}, timeout)
	if err != nil {
		return nil, err
	}
	r, ok := resp.(*raft.AppendEntriesResponse)
	if !ok {
		return nil, fmt.Errorf("unexpected response type %T from raft", resp)
	}
	return &raft.InstallSnapshotResponse{RPCHeader: r.RPCHeader, Term: r.Term, Success: r.Success}, nil
}

// bodyReader reads the snapshot chunks that follow an install request. It returns io.EOF only after the declared size,
// so that a truncated snapshot is never mistaken for a complete one.
type bodyReader struct {
	t       *Transport
	rc      *rpcConn
	request uint32
	left    int64  // bytes not yet received
	chunk   []byte // unread part of the current chunk
	buf     []byte
	err     error
}

// Read reads from the current chunk, waiting for the next chunk if necessary.
func (r *bodyReader) Read(p []byte) (int, error) {
	for len(r.chunk) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		if r.left == 0 {
			return 0, io.EOF
		}
		if err := r.nextChunk(); err != nil {
			r.err = fmt.Errorf("read snapshot body (%d bytes remaining): %w: %w", r.left, ErrSnapshotBody, unexpected(err))
		}
	}
	n := copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

// nextChunk reads one chunk within InstallProgressTimeout. All chunks but the last must be full size, so a very slow
// sender times out.
func (r *bodyReader) nextChunk() error {
	if err := r.rc.conn.SetReadDeadline(time.Now().Add(r.t.cfg.InstallProgressTimeout)); err != nil {
		return err
	}
	var raw [headerBytes]byte
	h, err := r.rc.readHeader(&raw)
	if err != nil {
		return err
	}
	chunkSize := int(min(r.left, chunkBytes))
	if h.kind != kindChunk || h.request != r.request || h.length != chunkSize {
		return fmt.Errorf(
			"unexpected frame (kind %d, %d bytes, request %d), expected a snapshot chunk (%d bytes, request %d): %w",
			h.kind, h.length, h.request, chunkSize, r.request, ErrFrame)
	}
	if r.buf == nil {
		r.buf = make([]byte, chunkSize) // no later chunk is larger than the first
	}
	chunk := r.buf[:chunkSize]
	if _, err := io.ReadFull(r.rc.br, chunk); err != nil {
		return err
	}
	if err := verifyChecksum(&raw, h, chunk); err != nil {
		return err
	}
	r.t.counters.receivedMore(ClassInstall, headerBytes+chunkSize)
	r.chunk = chunk
	r.left -= int64(chunkSize)
	return nil
}
