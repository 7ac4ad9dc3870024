package httpd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"holdfast/node/replica"

	"github.com/valyala/fasthttp"
)

// An upload is a PUT of /v1/snapshot. Its body can be larger than memory, so fasthttp must not read it:
// hideBody makes fasthttp believe that there is none, and the handler takes the connection over.

const snapshotPath = "/v1/snapshot"

// headerUpload contains the framing of a hidden body: its length, or "chunked". A client's header of this
// name is replaced.
const headerUpload = "X-Holdfast-Upload"

const chunkedUpload = "chunked"

// isUpload reports whether the body of a request is not for fasthttp.
func isUpload(h *fasthttp.RequestHeader) bool {
	if !h.IsPut() {
		return false
	}
	path, _, _ := bytes.Cut(h.RequestURI(), []byte{'?'})
	return string(path) == snapshotPath
}

func hideBody(h *fasthttp.RequestHeader) {
	framing := chunkedUpload
	if n := h.ContentLength(); n != -1 { // which stands for chunks
		framing = strconv.Itoa(max(n, 0))
	}
	h.Set(headerUpload, framing)
	h.SetContentLength(0)
}

// uploadBody returns the body that hideBody has hidden.
func uploadBody(framing string, from io.Reader) io.Reader {
	if framing == chunkedUpload {
		return httputil.NewChunkedReader(from)
	}
	n, _ := strconv.ParseInt(framing, 10, 64) // hideBody made it
	return io.LimitReader(from, n)            // the archive itself shows whether it is whole
}

const (
	// minUploadRate is the lowest average rate of an upload, in bytes per second.
	minUploadRate = 16 << 10
	// uploadCheckInterval is how often a stalled upload checks that its sender is still permitted.
	uploadCheckInterval = time.Second
)

var errSlowUpload = errors.New("the upload timed out")

// uploadReader reads an upload from a hijacked connection. A member accepts one upload at a time, so a client must not
// be able to hold it open: it may pause for BodyTimeout, must sustain minUploadRate, and has streamedResponseTimeout in
// total.
type uploadReader struct {
	c *hijackedConn
	// permitted reports whether the sender may continue.
	permitted     func() bool
	timeout       time.Duration
	deadline, end time.Time // deadline advances with the bytes received, up to end
}

func (s *Server) newUploadReader(c *hijackedConn) *uploadReader {
	now, timeout := time.Now(), s.limits.BodyTimeout
	return &uploadReader{c, func() bool { return true }, timeout, now.Add(timeout), now.Add(streamedResponseTimeout)}
}

// Read implements io.Reader.
func (r *uploadReader) Read(p []byte) (int, error) {
	if len(r.c.buffered) > 0 {
		n := copy(p, r.c.buffered)
		r.c.buffered = r.c.buffered[n:]
		return n, nil
	}
	for began := time.Now(); ; {
		left := min(time.Until(r.deadline), time.Until(r.end), r.timeout-time.Since(began))
		switch {
		case !r.permitted():
			return 0, replica.ErrForbidden
		case left <= 0:
			return 0, errSlowUpload
		}
		until := time.Now().Add(min(left, uploadCheckInterval))
		if err := r.c.serverConn.SetReadDeadline(until); err != nil {
			return 0, err
		}
		n, err := r.c.serverConn.Read(p)
		r.deadline = r.deadline.Add(time.Duration(n) * time.Second / minUploadRate)
		// A timeout before until is another goroutine's request to stop reading.
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) || time.Now().Before(until) {
			return n, err
		}
	}
}

// uploads keeps the one file to which an upload is written before it is used.
type uploads struct {
	path string // "" if there is no directory for it
	busy sync.Mutex
}

// open removes what an earlier process has left.
func (u *uploads) open(dir string) {
	if dir == "" {
		return
	}
	u.path = filepath.Join(dir, "restore")
	_ = os.Remove(u.path) // there is none, or the next upload overwrites it
}

// minFreeBytes is what an upload leaves free on the disk. The log of the member is probably on it, and a
// member whose log finds no room stops.
const minFreeBytes = 512 << 20

// errNoRoom says that the disk has no room for an upload.
var errNoRoom = errors.New("not enough disk space on this member")

// receive writes an upload to the file, and returns it at its start.
func (u *uploads) receive(from io.Reader) (file *os.File, err error) {
	file, err = os.OpenFile(u.path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create temporary file for the archive: %w", err)
	}
	const each = 16 << 20
	for n := int64(each); err == nil && n == each; {
		if free, known := freeBytes(filepath.Dir(u.path)); known && free < minFreeBytes+each {
			err = fmt.Errorf("%w: %d MiB is free, and at least %d MiB must remain free", errNoRoom, free>>20, minFreeBytes>>20)
			break
		}
		if n, err = io.CopyN(file, from, each); errors.Is(err, io.EOF) {
			err = nil
		}
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		u.discard(file)
		return nil, err
	}
	return file, nil
}

func (u *uploads) discard(file *os.File) {
	_ = file.Close()
	_ = os.Remove(u.path) // what remains is overwritten by the next upload, or removed by the next start
}
