//go:build linux

package hostile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
)

// An httpConn sends one call repeatedly over raw HTTP/1.1, or as the messages of a WebSocket.
type httpConn struct {
	call   *call
	socket net.Conn
	in     *bufio.Reader
	// head is the request line and the headers, without Content-Length and the final empty line.
	head     string
	upgraded bool // the WebSocket handshake is complete
}

func newHTTPConn(socket net.Conn, request *call, client string) *httpConn {
	head := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nX-Holdfast-Client: %s\r\n",
		request.Verb, cmp.Or(request.payload.uri, request.uri()), request.address, client)
	if request.authorization != "" {
		head += "Authorization: " + request.authorization + "\r\n"
	}
	switch {
	case request.Protocol == overWebSocket:
		head += "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" +
			"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
	case request.Protocol == overProxy:
		head += "Content-Type: application/grpc\r\nGrpc-Encoding: " + request.Encoding + "\r\n"
	case request.Path == v2Keys:
		head += "Content-Type: application/x-www-form-urlencoded\r\n"
	default:
		head += "Content-Type: application/json\r\n"
	}
	return &httpConn{call: request, socket: socket, in: bufio.NewReader(socket), head: head}
}

// upgrade performs the handshake if the call uses a WebSocket that is not open yet.
func (c *httpConn) upgrade() error {
	if c.call.Protocol != overWebSocket || c.upgraded {
		return nil
	}
	if _, err := io.WriteString(c.socket, c.head+"\r\n"); err != nil {
		return err
	}
	status, err := c.readResponse()
	if err != nil {
		return err
	}
	if status != http.StatusSwitchingProtocols {
		return fmt.Errorf("open a WebSocket: status %d", status)
	}
	c.upgraded = true
	return nil
}

// framing returns the bytes that precede a body of the given size.
func (c *httpConn) framing(size int) []byte {
	if c.call.Protocol != overWebSocket {
		return fmt.Appendf(nil, "%sContent-Length: %d\r\n\r\n", c.head, size)
	}
	// A text frame whose mask is zero, so that the body is sent unchanged; see RFC 6455, section 5.2.
	const finalText, masked = 0x81, 0x80
	var frame []byte
	switch {
	case size < 126:
		frame = []byte{finalText, masked | byte(size)}
	case size < 1<<16:
		frame = binary.BigEndian.AppendUint16([]byte{finalText, masked | 126}, uint16(size))
	default:
		frame = binary.BigEndian.AppendUint64([]byte{finalText, masked | 127}, uint64(size))
	}
	return append(frame, 0, 0, 0, 0)
}

// sendRequests sends the request n times, without waiting for responses.
func (c *httpConn) sendRequests(n int) error {
	c.call.tally.add(requestsSent)
	if err := c.upgrade(); err != nil {
		return err
	}
	body := c.call.payload.text
	repeat := max(c.call.payload.repeat, 1)
	var request net.Buffers
	switch {
	case c.upgraded:
		request = slices.Repeat(net.Buffers{c.framing(len(body)), body}, repeat)
	case len(body) > smallRequestBytes: // too large to copy
		request = append(net.Buffers{c.framing(repeat * len(body))}, slices.Repeat(net.Buffers{body}, repeat)...)
	default:
		request = net.Buffers{c.framing(repeat * len(body)), bytes.Repeat(body, repeat)}
	}
	all := slices.Repeat(request, n)
	_, err := all.WriteTo(c.socket)
	return err
}

// sendIncomplete sends the request without the end of its headers, or with a body that is one byte too short.
func (c *httpConn) sendIncomplete(headersOnly bool) error {
	c.call.tally.add(requestsSent)
	if headersOnly {
		_, err := io.WriteString(c.socket, c.head)
		return err
	}
	if err := c.upgrade(); err != nil {
		return err
	}
	body := c.call.payload.text
	request := net.Buffers{c.framing(len(body) + 1), body}
	_, err := request.WriteTo(c.socket)
	return err
}

// readResponses discards n responses, or all messages of a WebSocket until it is closed.
func (c *httpConn) readResponses(n int) error {
	if c.upgraded {
		_, err := io.Copy(io.Discard, c.in)
		return cmp.Or(err, io.EOF)
	}
	for range n {
		if _, err := c.readResponse(); err != nil {
			return err
		}
	}
	return nil
}

// readResponse counts a response, discards its body and returns its status.
func (c *httpConn) readResponse() (int, error) {
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return 0, err
	}
	c.call.tally.add("status " + strconv.Itoa(response.StatusCode))
	_, err = io.Copy(io.Discard, response.Body)
	if code := response.Trailer.Get("Grpc-Status"); code != "" {
		c.call.tally.add("status " + code)
	}
	return response.StatusCode, err
}
