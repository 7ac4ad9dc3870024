package httpd

import (
	"bytes"
	"io"
	"net"

	"github.com/valyala/fasthttp"
)

// bodyPieceBytes is how much memory is allocated for a request body before the data has arrived. It is small because all
// connections may allocate at the same moment, too late for [Server.Shed] to stop them.
const bodyPieceBytes = 16 << 10

// receiveBody reads the body of a request into memory. fasthttp would allocate the declared length at once, before the
// memory could be counted, so a few bytes of headers would cost megabytes. Here the buffer grows as the data arrives.
//
// After an error the connection must be closed. The error is fasthttp.ErrBodyTooLarge if the body exceeds the limit.
func (c *fasthttpConn) receiveBody(req *fasthttp.Request) error {
	if !hasBody(&req.Header) {
		return nil
	}
	limit := c.server.limits.MaxBodyBytes
	length := req.Header.ContentLength()
	if length > limit {
		return fasthttp.ErrBodyTooLarge
	}
	chunked := length == chunkedLength
	if chunked {
		length = limit + 1
		// fasthttp adds trailers to the headers, where they could supply credentials that a proxy has not seen.
		var original fasthttp.RequestHeader
		req.Header.CopyTo(&original)
		defer original.CopyTo(&req.Header)
	}

	body, err := c.readAtMost(req.BodyStream(), length)
	switch {
	case len(body) > limit:
		return fasthttp.ErrBodyTooLarge
	case c.readErr != nil: // fasthttp's stream reports some of these as the end of the body
		return c.readErr
	case err != nil:
		return err
	case !chunked && len(body) < length:
		return io.ErrUnexpectedEOF
	}
	req.SetBodyRaw(body)
	return nil
}

// readAtMost reads from r until it ends or has delivered limit bytes. It counts the buffer against the limit on client
// memory, and fails with net.ErrClosed if that closes the connection.
func (c *fasthttpConn) readAtMost(r io.Reader, limit int) ([]byte, error) {
	var full [][]byte
	var piece []byte
	c.allocated = 0
	defer c.unreported.Store(0)
	for received := 0; received < limit; {
		if len(piece) == cap(piece) {
			if piece != nil {
				full = append(full, piece)
			}
			piece = make([]byte, 0, min(bodyPieceBytes, limit-received))
			c.allocated += cap(piece)
		}
		// Count after every read, which shows that the connection is not idle.
		if c.allocated < minTrackedBytes {
			c.unreported.Store(int64(c.allocated))
		} else {
			c.unreported.Store(0)
			if !c.server.clientMemory.set(c.serverConn, c.allocated, nil, c.respondBy) {
				return nil, net.ErrClosed
			}
		}

		n, err := r.Read(piece[len(piece):cap(piece)])
		piece = piece[:len(piece)+n]
		received += n
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	if full == nil {
		return piece, nil
	}
	return bytes.Join(append(full, piece), nil), nil
}
