package httpd

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/consul"
	"holdfast/kernel"
	"holdfast/node/archive"
	"holdfast/node/replica"
)

// serveRestore serves the PUT of /v1/snapshot: it replaces the whole store by that of an archive. Nothing
// changes before the archive was checked to its end.
func (s *Server) serveRestore(ctx *fasthttp.RequestCtx, x *requestState) {
	query := ctx.QueryArgs()
	switch {
	case query.Has("stale"):
		plainError(ctx, fasthttp.StatusBadRequest, "stale not allowed for restore")
		return
	case s.consul.Load().OtherDatacenter(query):
		plainError(ctx, fasthttp.StatusInternalServerError, "No path to datacenter")
		return
	case s.uploads.path == "":
		plainError(ctx, fasthttp.StatusServiceUnavailable, "503 this member has no upload directory configured; try another member")
		return
	case !s.uploads.busy.TryLock():
		ctx.Response.Header.Set("Retry-After", "10")
		plainError(ctx, fasthttp.StatusServiceUnavailable, "503 this member is already restoring another archive; try again later")
		return
	}
	work := s.onBehalf(context.Background(), &ctx.Request.Header, x)
	if !isUpload(&ctx.Request.Header) { // the path was spelled in another way, and fasthttp has read the body
		defer s.uploads.busy.Unlock()
		status, text := s.restoreFrom(work, bytes.NewReader(ctx.Request.Body()))
		ctx.SetStatusCode(status)
		ctx.Response.Header.SetContentType(typeText)
		ctx.Response.SetBodyString(text)
		return
	}
	framing := string(ctx.Request.Header.Peek(headerUpload))
	line := s.auditLine(ctx, x)
	s.hijack(ctx, func(c *hijackedConn) (again bool) {
		defer s.uploads.busy.Unlock()
		body := s.newUploadReader(c)
		body.permitted = func() bool { return replica.Permitted(work, s.replica.Access()) }
		status, text := s.restoreFrom(work, uploadBody(framing, body))
		if status == fasthttp.StatusForbidden { // the request is already logged as allowed
			line.Time, line.Allowed = time.Now(), false
			s.writeAudit(&line)
		}
		answer := fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nDate: ", status, fasthttp.StatusMessage(status))
		answer = fasthttp.AppendHTTPDate(answer, time.Now())
		answer = fmt.Appendf(answer, "\r\nContent-Type: %s\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", typeText, len(text), text)
		_, _ = c.writeUntil(answer, time.Now().Add(s.limits.WriteTimeout), true) // the client has left
		return false
	}, s.uploads.busy.Unlock)
}

// restoreFrom restores an archive, and returns status and body of the answer.
func (s *Server) restoreFrom(ctx context.Context, body io.Reader) (status int, text string) {
	began := time.Now()
	file, err := s.uploads.receive(body)
	if err != nil {
		return refuseRestore(err)
	}
	defer s.uploads.discard(file)
	meta, err := s.restoreFile(ctx, file)
	if err != nil {
		s.log.Warnf("restore: %v", err)
		return refuseRestore(err)
	}
	s.log.Infof("restore: restored the store from archive %s (%d bytes) in %v", meta.ID, meta.Size, time.Since(began).Round(time.Millisecond))
	return fasthttp.StatusOK, ""
}

func (s *Server) restoreFile(ctx context.Context, file *os.File) (archive.Meta, error) {
	meta, _, err := archive.Verify(file)
	if err != nil {
		return meta, err
	}
	if limit := s.limits.MaxRestoreBytes; limit > 0 && uint64(meta.Size) > limit {
		return meta, fmt.Errorf("%w: it contains %d MiB of data, and the limit is %d MiB", errTooLarge, meta.Size>>20, limit>>20)
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return meta, err
	}
	return meta, s.replica.Restore(ctx, rand.Text(), func(to *kernel.Stager) (w kernel.Swap, err error) {
		_, err = archive.Read(file, func(_ archive.Meta, state io.Reader) (err error) {
			w, err = to.Snapshot(state)
			return err
		})
		return w, err
	})
}

// errTooLarge says that a state does not fit into memory beside the present one.
var errTooLarge = errors.New("the archive is too large for this member's memory")

// refuseRestore returns the answer for an error. All but an unknown outcome leave the store as it was.
func refuseRestore(err error) (status int, text string) {
	const unchanged = "nothing was changed"
	var refusal *kernel.Error
	switch {
	case errors.Is(err, replica.ErrUnknown):
		return fasthttp.StatusInternalServerError, fmt.Sprintf("%v; check the contents of the store before retrying", err)
	case errors.Is(err, replica.ErrForbidden):
		return fasthttp.StatusForbidden, consul.PermissionDenied
	case errors.Is(err, errSlowUpload):
		return fasthttp.StatusRequestTimeout, fmt.Sprintf("%v; %s", err, unchanged)
	case errors.Is(err, replica.ErrNoLeader) || errors.Is(err, replica.ErrTimeout):
		return fasthttp.StatusServiceUnavailable, "the cluster has no leader or has lost quorum; " + unchanged + "; try again when 'holdfast status' shows a leader"
	case errors.Is(err, archive.ErrDamaged) || errors.Is(err, kernel.ErrNewerVersion):
		return fasthttp.StatusBadRequest, fmt.Sprintf("%v; %s", err, unchanged)
	case errors.Is(err, errTooLarge) || errors.Is(err, errNoRoom):
		return fasthttp.StatusInsufficientStorage, fmt.Sprintf("%v; %s", err, unchanged)
	case errors.As(err, &refusal) && refusal.Code == kernel.CodeQuotaExceeded:
		return fasthttp.StatusInsufficientStorage, fmt.Sprintf("%s; %s; raise the quota with: holdfast quota set SIZE", refusal.Cause, unchanged)
	case errors.As(err, &refusal) && refusal.Code == kernel.CodeInvalidField:
		return fasthttp.StatusBadRequest, fmt.Sprintf("%s: %s; %s", archive.ErrDamaged, refusal.Cause, unchanged)
	case errors.As(err, &refusal):
		return fasthttp.StatusServiceUnavailable, fmt.Sprintf("%s; %s; try again later", refusal.Code.Message(), unchanged)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fasthttp.StatusBadRequest, "the archive is truncated; " + unchanged
	}
	return fasthttp.StatusServiceUnavailable, fmt.Sprintf("%v; %s", err, unchanged)
}
