//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// install sends a snapshot. It never retries, so the peer sees each install at most once.
func (it *instanceTransport) install(
	id raft.ServerID,
	target raft.ServerAddress,
	args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	var err error
	changed := it.t.cfg.Links.Changed()
	if it.t.linkTo(id, target) == nil && it.t.cfg.Replicates(args.Term, id, target) {
		// Wait here, as appendWithRetries does. An open file would keep using disk space after raft replaces the snapshot.
		if c, ok := data.(io.Closer); ok {
			_ = c.Close() // read-only; raft closes it again later
		}
		it.awaitLink(changed, args.Term, id, target)
		err = ErrUnresponsive
	} else {
		ended := it.t.cfg.OnSendSnapshot(id)
		err = it.sendInstall(id, target, args, resp, data)
		ended(err)
	}
	if err != nil {
		return fmt.Errorf("raftrpc: install snapshot %d on %s at %s: %w", args.LastLogIndex, id, target, it.closeCause(err))
	}
	return nil
}

// sendInstall sends the request and the snapshot data over one link, and decodes the response into resp.
func (it *instanceTransport) sendInstall(
	id raft.ServerID,
	target raft.ServerAddress,
	args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	t := it.t
	if args.Size < 0 || args.Size > MaxSnapshotBytes {
		return fmt.Errorf("snapshot size %d %w of %d bytes", args.Size, link.ErrTooLarge, int64(MaxSnapshotBytes))
	}
	l, err := it.connect(id, target)
	if err != nil {
		return err
	}

	transfer := binary.AppendUvarint(nil, t.lastTransfer.Add(1))
	request := appendInstallRequest(slices.Clone(transfer), t.cfg.InstallProgressTimeout, args)
	call, err := l.Start(link.KindInstall, request)
	if err != nil {
		return err
	}
	defer call.Cancel()
	t.counters.sent(ClassInstall, link.HeaderBytes+len(request), time.Now())

	// The peer rejects the chunks that it does not need, and its response to the request says why.
	if err := it.sendBody(l, transfer, data, args.Size); err != nil && !errors.Is(err, link.ErrRemote) {
		l.Notify(link.KindChunk, transfer) // an empty chunk aborts the install
		return err
	}

	// The peer responds after it has restored the snapshot, which takes longer for a large one.
	response, err := it.await(call, t.cfg.InstallResponseTimeout+time.Duration(args.Size/restoreBytesPerSecond)*time.Second)
	if err != nil {
		return err
	}
	return decodeInstallResponse(response, resp)
}

// sendBody sends exactly size bytes of data in chunks that start with the encoded number of the transfer, and waits until
// the peer has consumed them. If data is shorter or longer, it withholds the last chunk.
func (it *instanceTransport) sendBody(l *link.Link, transfer []byte, data io.Reader, size int64) error {
	var window []*link.Call
	defer func() {
		for _, call := range window {
			call.Cancel()
		}
	}()
	buf := append(slices.Clone(transfer), make([]byte, min(size, chunkBytes))...)
	for sent := int64(0); sent < size || len(window) > 0; {
		if sent == size || len(window) == chunkWindow {
			if _, err := it.await(window[0], it.t.cfg.InstallProgressTimeout); err != nil {
				return fmt.Errorf("send snapshot chunk (%d of %d bytes): %w", sent, size, err)
			}
			window = window[1:]
			continue
		}

		chunk := buf[len(transfer):][:min(size-sent, chunkBytes)]
		if err := readChunk(data, chunk, sent, size); err != nil {
			return err
		}
		payload := buf[:len(transfer)+len(chunk)]
		call, err := l.Start(link.KindChunk, payload)
		if err != nil {
			return err
		}
		it.t.counters.sentMore(ClassInstall, link.HeaderBytes+len(payload))
		window = append(window, call)
		sent += int64(len(chunk))
	}
	return nil
}

// readChunk fills chunk with the data at offset, and checks that the data has the given size.
func readChunk(data io.Reader, chunk []byte, offset, size int64) error {
	n, err := io.ReadFull(data, chunk)
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("expected %d bytes, got %d: %w", size, offset+int64(n), ErrSnapshotBody)
	case err != nil:
		return fmt.Errorf("read snapshot at offset %d: %w", offset, err)
	case offset+int64(n) == size && hasMoreData(data):
		return fmt.Errorf("snapshot exceeds its declared size of %d bytes: %w", size, ErrSnapshotBody)
	}
	return nil
}

// hasMoreData tries to read one byte from r, and reports whether there was one.
func hasMoreData(r io.Reader) bool {
	var extra [1]byte
	n, _ := io.ReadFull(r, extra[:]) // expected to fail with io.EOF
	return n > 0
}

// receiveInstall passes an InstallSnapshot to raft unless the snapshot is stale: this server has applied its last entry, or
// has that entry in its log. raft v1.8.0 installs even stale snapshots, which would roll back the state machine. Because the
// log store is a raft.MonotonicLogStore, raft would also delete acknowledged entries.
//
// A snapshot can be stale because the request was delayed, or because the leader compacted entries that its pipeline had
// already sent. The check runs while raft is handling no other RPC.
func (it *instanceTransport) receiveInstall(
	req *raft.InstallSnapshotRequest, body *bodyReader, timeout time.Duration,
) (any, error) {
	timer := lazyTimer{timeout: timeout}
	defer timer.stop()
	if err := it.acquireTurn(&timer); err != nil {
		return nil, err
	}
	if !it.t.isStale(req) {
		defer it.releaseTurn()
		// raft v1.8.0 records the sender as its leader, but remains a candidate if it is one. A candidate never forgets its
		// leader, and would deny all votes if that leader failed before its next heartbeat.
		if _, err := it.callRaft(raft.RPC{Command: heartbeatOf(req)}, &timer); err != nil {
			return nil, err
		}
		it.t.installing.Add(1)
		defer it.t.installing.Add(-1)
		ended := it.t.cfg.OnReceiveSnapshot(raft.ServerID(req.ID))
		resp, err := it.callRaft(raft.RPC{Command: req, Reader: body}, &timer)
		ended(err)
		return resp, err
	}
	it.releaseTurn() // the snapshot's entries are committed, so it stays stale
	return it.respondToStale(req, timeout)
}

// isStale reports whether this server already has all entries of a snapshot.
func (t *Transport) isStale(req *raft.InstallSnapshotRequest) bool {
	// The log is read first, because the entry may be applied and compacted in between.
	var last raft.Log
	inLog := t.cfg.Log.GetLog(req.LastLogIndex, &last) == nil && last.Term == req.LastLogTerm
	return inLog || req.LastLogIndex <= t.cfg.AppliedIndex()
}

// heartbeatOf returns a heartbeat from the sender of req. It verifies no entry, so its previous index and commit index must
// be zero. clampCommit is not applied to it, so a commit index would make raft commit its entire log.
func heartbeatOf(req *raft.InstallSnapshotRequest) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term, Leader: req.Leader}
}

// respondToStale handles an InstallSnapshot for a stale snapshot. It passes raft an empty AppendEntries from the
// same term and leader, because reporting success unconditionally could confirm a deposed leader.
func (it *instanceTransport) respondToStale(req *raft.InstallSnapshotRequest, timeout time.Duration) (any, error) {
	it.t.counters.add(&it.t.counters.StaleInstalls)
	resp, err := it.dispatch(raft.RPC{Command: heartbeatOf(req)}, timeout)
	if err != nil {
		return nil, err
	}
	r, ok := resp.(*raft.AppendEntriesResponse)
	if !ok {
		return nil, fmt.Errorf("unexpected response type %T from raft", resp)
	}
	if err := it.t.awaitSynced(req.LastLogIndex, nil); err != nil {
		return nil, err
	}
	return &raft.InstallSnapshotResponse{RPCHeader: r.RPCHeader, Term: r.Term, Success: r.Success}, nil
}

var (
	errUnexpectedChunk = errors.New("no install is waiting for this snapshot chunk")
	errInstallEnded    = errors.New("the install has ended")
)

// bodyTable holds the snapshots that are being received.
type bodyTable struct {
	mu      sync.Mutex
	readers []*bodyReader
}

// openBody returns a reader for the chunks of a transfer. The caller must close it.
func (t *Transport) openBody(from *link.Link, transfer uint64, size int64) *bodyReader {
	r := &bodyReader{
		t:        t,
		from:     from,
		transfer: transfer,
		left:     size,
		chunks:   make(chan *link.Request, chunkWindow+1), // an empty chunk can follow a full window
		closed:   make(chan struct{}),
	}
	t.bodies.mu.Lock()
	defer t.bodies.mu.Unlock()
	t.bodies.readers = append(t.bodies.readers, r)
	return r
}

// receiveChunk queues a chunk for the reader of its transfer, which responds when it takes the chunk.
func (t *Transport) receiveChunk(req *link.Request) {
	t.counters.receivedMore(ClassInstall, link.HeaderBytes+len(req.Payload))
	d := &decoder{b: req.Payload}
	transfer := d.uvarint("transfer")
	req.Payload = d.b

	t.bodies.mu.Lock()
	defer t.bodies.mu.Unlock()
	i := slices.IndexFunc(t.bodies.readers, func(r *bodyReader) bool { return r.from == req.Link && r.transfer == transfer })
	if i < 0 {
		req.Fail(errUnexpectedChunk)
		return
	}
	select {
	case t.bodies.readers[i].chunks <- req:
	default:
		req.Fail(errUnexpectedChunk)
		t.bodies.readers = slices.Delete(t.bodies.readers, i, i+1) // no later chunk may fill the gap
	}
}

// bodyReader reads the snapshot chunks that follow an install request. It returns io.EOF only after the declared size,
// so that a truncated snapshot is never mistaken for a complete one.
type bodyReader struct {
	t        *Transport
	from     *link.Link
	transfer uint64
	chunks   chan *link.Request
	closed   chan struct{}

	left  int64  // bytes not yet received
	chunk []byte // unread part of the current chunk
	err   error
}

// close rejects the remaining chunks, and interrupts Read, which a retired raft instance may still be calling.
func (r *bodyReader) close() {
	table := &r.t.bodies
	table.mu.Lock()
	table.readers = slices.DeleteFunc(table.readers, func(other *bodyReader) bool { return other == r })
	table.mu.Unlock()
	close(r.closed)
	for {
		select {
		case req := <-r.chunks:
			req.Fail(errInstallEnded)
		default:
			return
		}
	}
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
			r.err = fmt.Errorf("read snapshot body (%d bytes remaining): %w: %w", r.left, ErrSnapshotBody, err)
		}
	}
	n := copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

// nextChunk waits for one chunk, for up to InstallProgressTimeout. All chunks but the last must be full size, so a very
// slow sender times out. It gives up sooner if the link has stalled, because raft cannot vote during an install.
func (r *bodyReader) nextChunk() error {
	const checks = 3
	ticker := time.NewTicker(r.t.cfg.InstallProgressTimeout / checks)
	defer ticker.Stop()
	for range checks {
		select {
		case req := <-r.chunks:
			return r.takeChunk(req)
		case <-r.closed:
			return errInstallEnded
		case <-r.from.Done():
			return link.ErrClosed
		case <-ticker.C:
			if r.from.IsStalled() {
				return link.ErrStalled
			}
		}
	}
	return os.ErrDeadlineExceeded
}

// takeChunk makes a chunk the current one, and responds to its request.
func (r *bodyReader) takeChunk(req *link.Request) error {
	if size := min(r.left, chunkBytes); int64(len(req.Payload)) != size {
		req.Fail(ErrSnapshotBody)
		return fmt.Errorf("received a chunk of %d bytes, expected %d", len(req.Payload), size)
	}
	r.chunk = req.Payload
	r.left -= int64(len(r.chunk))
	req.Respond(nil)
	return nil
}
