package consul

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup/archive"
	"holdfast/node/health"

	"github.com/valyala/fasthttp"
)

// serveSnapshot serves /v1/snapshot. A GET downloads the whole state as an archive, and a PUT restores one.
func (h handler) serveSnapshot(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "PUT") {
		return
	}
	stale := ctx.QueryArgs().Has("stale")
	switch {
	case ctx.IsPut() && stale:
		httpd.Error(ctx, fasthttp.StatusBadRequest, "stale not allowed for restore")
	case ctx.IsGet() && !ctx.Request.Header.IsHTTP11(): // without chunks, a truncated archive looks complete
		httpd.Error(ctx, fasthttp.StatusHTTPVersionNotSupported,
			"505 snapshot downloads require chunked encoding; use HTTP/1.1")
	case stale && ctx.QueryArgs().Has("consistent"):
		httpd.Error(ctx, fasthttp.StatusBadRequest, "Cannot specify ?stale with ?consistent, conflicting semantics.")
	case h.isForOtherDatacenter(ctx):
		httpd.Error(ctx, fasthttp.StatusInternalServerError, noDatacenter)
	case ctx.IsPut():
		restoreSnapshot(ctx, r)
	default:
		downloadSnapshot(ctx, r, stale)
	}
}

// isConsistentRead reports whether a request for /v1/snapshot is a download without the stale parameter, which any
// member can serve.
func isConsistentRead(ctx *fasthttp.RequestCtx) bool {
	return ctx.IsGet() && !ctx.QueryArgs().Has("stale")
}

// downloadSnapshot streams an archive of the state. Unless stale is set, it includes all acknowledged writes.
func downloadSnapshot(ctx *fasthttp.RequestCtx, r *httpd.Request, stale bool) {
	var minIndex kernel.LogIndex
	if !stale { // wait before Snapshot, so that requests blocked on a leader do not hold download slots
		view, err := r.Member.Linearizable(context.Background())
		if err != nil {
			sendUnavailable(ctx, err, "try again, or add ?stale to download a snapshot that may be out of date")
			return
		}
		minIndex = view.AppliedIndex
	}

	snapshot, err := r.Member.Snapshot(r.Caller(), minIndex)
	switch {
	case httpd.IsDenial(err):
		r.Deny(ctx, err)
		return
	case errors.Is(err, node.ErrTooManySnapshots):
		sendUnavailable(ctx, err, "try again later, or use another member")
		return
	case err != nil:
		sendUnavailable(ctx, err, "try again, or use another member")
		return
	}

	contents := snapshot.Contents()
	header := &ctx.Response.Header
	header.SetContentType("application/x-gzip")
	httpd.SetUint(header, []byte("X-Consul-Index"), uint64(snapshot.AppliedIndex()))
	header.Set("X-Consul-Knownleader", strconv.FormatBool(snapshot.KnownLeader))
	httpd.SetUint(header, []byte("X-Consul-Lastcontact"), uint64(snapshot.LastContact.Milliseconds()))
	// These extensions let a client describe the snapshot before it has received all of it.
	httpd.SetUint(header, []byte("X-Holdfast-Nodes"), contents.Nodes)
	httpd.SetUint(header, []byte("X-Holdfast-Secrets"), contents.Secrets)
	httpd.SetUint(header, []byte("X-Holdfast-Access"), contents.Access)

	ctx.Response.ImmediateHeaderFlush = true // computing the size of the state takes a while
	r.Stream(ctx, httpd.Body{Write: snapshot.WriteArchive, Closer: snapshot})
}

// sendUnavailable responds with status 503, the cause of err, and advice for the client.
func sendUnavailable(ctx *fasthttp.RequestCtx, err error, advice string) {
	cause := cmp.Or(node.Temporary(err), err)
	httpd.Error(ctx, fasthttp.StatusServiceUnavailable, fmt.Sprintf("503 %v; %s", cause, advice))
}

// restoreSnapshot replaces the state with the archive in the request body.
func restoreSnapshot(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	upload, err := r.Member.BeginRestore(r.Caller())
	if err != nil {
		ctx.Response.Header.Set(fasthttp.HeaderRetryAfter, "10")
		httpd.Error(ctx, fasthttp.StatusServiceUnavailable, fmt.Sprintf("503 %v; try again later", err))
		return
	}
	member := r.Member // r is reused before the upload ends
	r.Receive(ctx, upload, func(body io.Reader) (int, string) {
		return restoreStatus(member, upload.Run(context.Background(), body))
	})
}

// restoreStatus maps the result of a restore to a status and a body.
func restoreStatus(member *node.Member, err error) (status int, text string) {
	const unchanged = "nothing was changed"
	rejected, isRejected := errors.AsType[*kernel.Error](err)
	outcome := node.OutcomeOf(err)
	switch {
	case outcome == node.Applied:
		return fasthttp.StatusOK, ""
	case outcome == node.Unknown:
		return fasthttp.StatusInternalServerError, fmt.Sprintf("%v; check the contents of the store before retrying", err)
	case errors.Is(err, node.ErrForbidden):
		return fasthttp.StatusForbidden, permissionDenied
	case errors.Is(err, httpd.ErrSlowUpload):
		return fasthttp.StatusRequestTimeout, fmt.Sprintf("%v; %s", err, unchanged)
	case errors.Is(err, node.ErrNoLeader) || errors.Is(err, node.ErrTimeout):
		return fasthttp.StatusServiceUnavailable, "the cluster has no leader or has lost quorum; " + unchanged +
			"; try again when 'holdfast status' shows a leader"
	case errors.Is(err, archive.ErrDamaged) || errors.Is(err, kernel.ErrNewerVersion):
		return fasthttp.StatusBadRequest, fmt.Sprintf("%v; %s", err, unchanged)
	case errors.Is(err, node.ErrNoSpace):
		return fasthttp.StatusInsufficientStorage, fmt.Sprintf("%v; %s", err, unchanged)
	case isRejected && rejected.Code == kernel.CodeQuotaExceeded:
		return fasthttp.StatusInsufficientStorage, fmt.Sprintf("%s; %s; holdfast snapshot inspect shows its size; %s",
			rejected.Cause, unchanged, health.QuotaAdvice(member.Applied()))
	case isRejected && rejected.Code == kernel.CodeRestoreTooLarge:
		return fasthttp.StatusInsufficientStorage, fmt.Sprintf("%s; %s", rejected.Cause, unchanged)
	case isRejected && rejected.Code == kernel.CodeInvalidField:
		return fasthttp.StatusBadRequest, fmt.Sprintf("%s: %s; %s", archive.ErrDamaged, rejected.Cause, unchanged)
	case isRejected:
		return fasthttp.StatusServiceUnavailable, fmt.Sprintf("%s; %s; try again later", rejected.Code.Message(), unchanged)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fasthttp.StatusBadRequest, "the archive is truncated; " + unchanged
	}
	return fasthttp.StatusServiceUnavailable, fmt.Sprintf("%v; %s", err, unchanged)
}
