package httpd

import (
	"cmp"
	"io"
	"net"

	"github.com/valyala/fasthttp"
)

// bodyGrowth is the factor by which the buffer for a request body grows once it is full.
const bodyGrowth = 4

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
	var data []byte
	for len(data) < limit {
		c.allocated = cap(data)
		if len(data) == cap(data) {
			c.allocated = min(cmp.Or(bodyGrowth*len(data), MaxHeadBytes), limit)
		}
		// Count after every read, which shows that the connection is not idle.
		if c.allocated >= minTrackedBytes && !c.server.clientMemory.set(c.serverConn, c.allocated, nil, c.respondBy) {
			return nil, net.ErrClosed
		}
		if c.allocated > cap(data) {
			data = append(make([]byte, 0, c.allocated), data...)
		}

		n, err := r.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return data, nil
}
