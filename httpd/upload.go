package httpd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http/httputil"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/node"
)

// An upload is a PUT to a route that sets Route.Upload. Its body can be larger than memory, so fasthttp must not read
// it. hideBody sets the content length to 0, and the handler reads the body from the hijacked connection.

// headerUpload holds the original framing of an upload's body: its length, or "chunked". Any value sent by the client
// is overwritten.
const headerUpload = "X-Holdfast-Upload"

const chunkedUpload = "chunked"

// isUpload reports whether the request body must be streamed instead of being read by fasthttp.
func (s *Server) isUpload(h *fasthttp.RequestHeader) bool {
	if !h.IsPut() {
		return false
	}
	path, _, _ := bytes.Cut(h.RequestURI(), []byte{'?'})
	return slices.Contains(s.uploadPaths, string(path))
}

// streamsBody reports whether the handler of a request reads the body from the hijacked connection.
func (s *Server) streamsBody(h *fasthttp.RequestHeader) bool { return s.isUpload(h) || s.isGRPCCall(h) }

func hideBody(h *fasthttp.RequestHeader) {
	framing := chunkedUpload
	if n := h.ContentLength(); n != chunkedLength {
		framing = strconv.Itoa(max(n, 0))
	}
	h.Set(headerUpload, framing)
	h.SetContentLength(0)
}

// uploadBody returns a reader for the body that hideBody hid from fasthttp.
func uploadBody(framing string, from io.Reader) io.Reader {
	if framing == chunkedUpload {
		return httputil.NewChunkedReader(from)
	}
	n, _ := strconv.ParseInt(framing, 10, 64) // written by hideBody, so always valid
	return io.LimitReader(from, n)            // truncation is detected when the archive is verified
}

const (
	// minUploadRate is the lowest average rate of an upload, in bytes per second.
	minUploadRate = 16 << 10
	// uploadCheckInterval is how often a stalled upload checks that its sender is still permitted.
	uploadCheckInterval = time.Second
)

// ErrSlowUpload is the read error of an upload that stalls or is too slow.
var ErrSlowUpload = errors.New("the upload timed out")

// uploadReader reads an upload from a hijacked connection. A member accepts one upload at a time, so a client must not
// be able to hold it open: it may pause for BodyTimeout, must sustain minUploadRate, and has StreamedResponseTimeout in
// total.
type uploadReader struct {
	c             *hijackedConn
	upload        Upload
	timeout       time.Duration
	deadline, end time.Time // deadline advances with the bytes received, up to end
}

func newUploadReader(c *hijackedConn, upload Upload) *uploadReader {
	now := time.Now()
	timeout := c.server.limits.BodyTimeout
	return &uploadReader{
		c:        c,
		upload:   upload,
		timeout:  timeout,
		deadline: now.Add(timeout),
		end:      now.Add(StreamedResponseTimeout),
	}
}

// Read implements io.Reader.
func (r *uploadReader) Read(p []byte) (int, error) {
	if len(r.c.buffered) > 0 {
		n := copy(p, r.c.buffered)
		r.c.buffered = r.c.buffered[n:]
		return n, nil
	}

	// Read in short intervals, so that a stalled upload notices when its sender loses the permission.
	began := time.Now()
	for {
		timeLeft := min(time.Until(r.deadline), time.Until(r.end), r.timeout-time.Since(began))
		switch {
		case !r.upload.Permitted():
			return 0, node.ErrForbidden
		case timeLeft <= 0:
			return 0, ErrSlowUpload
		}
		intervalEnd := time.Now().Add(min(timeLeft, uploadCheckInterval))
		if err := r.c.serverConn.SetDeadline(intervalEnd); err != nil { // with TLS, a read may also write
			return 0, err
		}
		n, err := r.c.serverConn.Read(p)
		r.deadline = r.deadline.Add(time.Duration(n) * time.Second / minUploadRate)
		// An earlier timeout means that another goroutine has interrupted the read.
		intervalElapsed := errors.Is(err, os.ErrDeadlineExceeded) && !time.Now().Before(intervalEnd)
		if n > 0 || !intervalElapsed {
			return n, err
		}
	}
}

// Upload is the destination of a request body.
type Upload interface {
	// Permitted reports whether the client may continue to send. If not, a read fails with node.ErrForbidden.
	Permitted() bool
	// Close is called once, when the upload has ended or was abandoned.
	Close()
}

// Receive calls read with the body of an upload, usually after the handler has returned, and responds with the status
// and text that read returns. It closes upload before the response is sent.
func (r *Request) Receive(ctx *fasthttp.RequestCtx, upload Upload, read func(io.Reader) (status int, text string)) {
	s := r.server
	if !s.isUpload(r.Header) { // the path was escaped, so fasthttp has read the body
		defer upload.Close()
		status, text := read(bytes.NewReader(ctx.Request.Body()))
		SendText(ctx, status, text)
		return
	}
	framing := string(r.Header.Peek(headerUpload))
	line := newAuditLine(ctx, r)
	readAndClose := func(c *hijackedConn) (status int, text string) {
		defer upload.Close() // before the response, which allows the client to start another upload
		return read(uploadBody(framing, newUploadReader(c, upload)))
	}
	serveUpload := func(c *hijackedConn) (again bool) {
		status, text := readAndClose(c)
		if status == fasthttp.StatusForbidden { // the request is already logged as allowed
			line.Time = time.Now()
			line.Allowed = false
			s.audit.add(line)
		}
		c.sendFinalText(status, text)
		return false
	}
	s.hijack(ctx, serveUpload, upload.Close)
}

// sendFinalText writes a plain text response, which tells the client that the connection will be closed.
func (c *hijackedConn) sendFinalText(status int, text string) {
	response := fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nDate: ", status, fasthttp.StatusMessage(status))
	response = fasthttp.AppendHTTPDate(response, time.Now())
	response = fmt.Appendf(response, "\r\nContent-Type: %s\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s",
		typeText, len(text), text)

	_ = c.send(response) // fails only if the client has disconnected
}
