package httpd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/archive"
	"holdfast/node/replica"
)

// Consul's headers, spelled as Consul's server spells them.
var (
	headerConsulIndex       = []byte("X-Consul-Index")
	headerConsulKnownLeader = []byte("X-Consul-Knownleader")
	headerConsulLastContact = []byte("X-Consul-Lastcontact")
)

// Our headers. They say what is in a snapshot, before all of it has come.
var (
	headerNodes   = []byte("X-Holdfast-Nodes")
	headerSecrets = []byte("X-Holdfast-Secrets")
	headerAccess  = []byte("X-Holdfast-Access")
)

const typeGzip = "application/x-gzip"

// serveSnapshot serves Consul's /v1/snapshot: a GET of the whole state in one archive, and the PUT that
// restores one.
func (s *Server) serveSnapshot(ctx *fasthttp.RequestCtx, x *requestState) {
	if ctx.IsPut() {
		s.serveRestore(ctx, x)
		return
	}
	if !ctx.IsGet() {
		methodNotAllowed(ctx, "GET,PUT")
		return
	}
	query := ctx.QueryArgs()
	stale := query.Has("stale")
	switch {
	case !ctx.Request.Header.IsHTTP11():
		// Without chunks a truncated archive looks like a complete one.
		plainError(ctx, fasthttp.StatusHTTPVersionNotSupported, "505 snapshot downloads require chunked encoding; use HTTP/1.1")
		return
	case stale && query.Has("consistent"):
		plainError(ctx, fasthttp.StatusBadRequest, "Cannot specify ?stale with ?consistent, conflicting semantics.")
		return
	case s.consul.Load().OtherDatacenter(query):
		plainError(ctx, fasthttp.StatusInternalServerError, "No path to datacenter")
		return
	}
	var since kernel.LogIndex
	if !stale {
		// Before acquiring a slot: requests that wait for a leader must not keep out ?stale, which
		// needs none.
		view, err := s.replica.Linearizable(context.Background())
		if err != nil {
			noSnapshot(ctx, err, "try again, or add ?stale to download a snapshot that may be out of date")
			return
		}
		since = view.AppliedIndex
	}
	s.sendSnapshot(ctx, x, since)
}

// sendSnapshot sends the state of this member, which must include the log index since. It answers 503 if MaxSnapshots are being sent already.
func (s *Server) sendSnapshot(ctx *fasthttp.RequestCtx, x *requestState, since kernel.LogIndex) {
	release, ok := s.snapshots.acquire()
	if !ok {
		plainError(ctx, fasthttp.StatusServiceUnavailable, fmt.Sprintf("503 %d snapshot downloads are already in progress; try again later, or use another member", MaxSnapshots))
		return
	}
	body := &snapshotBody{release: release, renew: s.deadlineRenewer(ctx.Conn(), streamedResponseTimeout), stop: s.replica.Done()}
	// From here on fasthttp closes the body, whatever the response is.
	ctx.Response.SetBodyStream(body, -1)
	c, err := s.replica.Backup(since)
	if err != nil {
		noSnapshot(ctx, err, "try again, or use another member")
		return
	}
	// Without a leader the snapshot includes entries that are not applied yet, so it may have newer permissions.
	if d := s.decide(c.Access(), rootOnly, newCaller(&ctx.Request.Header, x)); d != allowed {
		s.deny(ctx, x, d)
		return
	}
	body.state = c
	body.about = archive.NewMeta(c.Snapshot, c.Term, s.replica.Status().ClusterID, time.Now())
	body.about.Committed = c.Committed
	h := &ctx.Response.Header
	h.SetContentType(typeGzip)
	setUint(h, headerConsulIndex, uint64(c.AppliedIndex()))
	h.SetCanonical(headerConsulKnownLeader, strconv.AppendBool(nil, c.KnownLeader))
	setUint(h, headerConsulLastContact, uint64(c.LastContact.Milliseconds()))
	contents := c.Contents()
	setUint(h, headerNodes, contents.Nodes)
	setUint(h, headerSecrets, contents.Secrets)
	setUint(h, headerAccess, contents.Access)
	// Counting the size of the state takes a while. The client gets the head before that.
	ctx.Response.ImmediateHeaderFlush = true
}

// noSnapshot answers 503 for an error that is probably temporary.
func noSnapshot(ctx *fasthttp.RequestCtx, err error, advice string) {
	plainError(ctx, fasthttp.StatusServiceUnavailable, fmt.Sprintf("503 %s; %s", errorOf(err).Cause, advice))
}

// snapshotSlots limits the snapshots that are sent at the same time.
type snapshotSlots struct {
	mu           sync.Mutex
	now, refused uint64
}

// acquire takes a slot if one is free. release may be called more than once.
func (s *snapshotSlots) acquire() (release func(), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.now >= MaxSnapshots {
		s.refused++
		return nil, false
	}
	s.now++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		s.now--
		s.mu.Unlock()
	}), true
}

func (s *snapshotSlots) load() replica.Gauge {
	s.mu.Lock()
	defer s.mu.Unlock()
	return replica.Gauge{Now: s.now, Limit: MaxSnapshots, Refused: s.refused}
}

// snapshotBody is an archive that is encoded while it is written, by the connection's goroutine.
type snapshotBody struct {
	state   *replica.Backup
	about   archive.Meta
	release func()
	// renew sets a new write deadline before each piece.
	renew func() error
	stop  <-chan struct{}
}

// WriteTo implements io.WriterTo, which fasthttp calls because of SupportsBodyWriteTo. After an
// error fasthttp closes the connection, and the client sees that the last chunk is missing.
func (b *snapshotBody) WriteTo(to io.Writer) (int64, error) {
	out := &deadlineWriter{w: to, renew: b.renew}
	err := archive.Write(out, b.state.Snapshot, b.about, b.stop)
	return out.n, err
}

// SupportsBodyWriteTo implements fasthttp.BodyWriterTo.
func (b *snapshotBody) SupportsBodyWriteTo() bool { return true }

// Read implements io.Reader. It is never called.
func (b *snapshotBody) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

// Close implements io.Closer. fasthttp calls it when the response was sent.
func (b *snapshotBody) Close() error {
	b.state = nil
	b.release()
	return nil
}

// deadlineWriter sets a new deadline before each write.
type deadlineWriter struct {
	w     io.Writer
	renew func() error
	n     int64
}

// Write implements io.Writer.
func (w *deadlineWriter) Write(p []byte) (int, error) {
	if err := w.renew(); err != nil {
		return 0, err
	}
	n, err := w.w.Write(p)
	w.n += int64(n)
	return n, err
}
