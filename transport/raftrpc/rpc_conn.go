package raftrpc

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// rpcConn is a buffered connection between two servers. It is not safe for concurrent use, but any goroutine can close
// it.
type rpcConn struct {
	conn net.Conn
	br   *bufio.Reader

	// For inbound connections: the sender of the last AppendEntries.
	leader raft.Server

	// For outbound connections:
	class       Class
	addr        raft.ServerAddress
	peer        raft.ServerID // the target of the last request
	dialTook    time.Duration // including the handshake
	lastRequest uint32        // number of the last request
	idleSince   time.Time     // when the connection became idle
	sentAt      time.Time     // when the last request was sent; guarded by the transport's mu
}

func newRPCConn(c net.Conn) *rpcConn { return &rpcConn{conn: c, br: bufio.NewReader(c)} }

// frame is a frame whose checksum has been verified.
type frame struct {
	header
	payload []byte
}

// bytes returns the frame's size on the wire.
func (f frame) bytes() int { return headerBytes + len(f.payload) }

// readHeader reads and validates a header. If the read fails before the first byte, it returns the reader's error
// unwrapped.
func (rc *rpcConn) readHeader(raw *[headerBytes]byte) (header, error) {
	if n, err := io.ReadFull(rc.br, raw[:]); err != nil {
		if n > 0 {
			err = fmt.Errorf("header truncated after %d bytes: %w", n, unexpected(err))
		}
		return header{}, err
	}
	return parseHeader(raw)
}

// readRest reads the payload described by h and verifies the checksum. raw is the encoded header.
func (rc *rpcConn) readRest(raw *[headerBytes]byte, h header, reserve func(int) error) (frame, error) {
	payload, err := readPayload(rc.br, h.length, reserve)
	if err != nil {
		return frame{}, fmt.Errorf("read frame payload (kind %d, %d bytes): %w", h.kind, h.length, err)
	}
	return frame{header: h, payload: payload}, verifyChecksum(raw, h, payload)
}

// readResponse reads the response to the last request, which was of requestKind. The caller sets the deadline. With
// ErrRemote, the frame is still valid. After any other error the connection must be closed.
func (rc *rpcConn) readResponse(requestKind kind) (frame, error) {
	var raw [headerBytes]byte
	h, err := rc.readHeader(&raw)
	if err != nil {
		return frame{}, fmt.Errorf("wait for response: %w", unexpected(err))
	}
	expectedKind := h.kind == requestKind|responseBit || h.kind == kindError
	if h.request != rc.lastRequest || !expectedKind {
		return frame{}, fmt.Errorf("unexpected response (kind %d, request %d), expected request %d with kind %d: %w",
			h.kind, h.request, rc.lastRequest, requestKind, ErrFrame)
	}
	// Responses are small, so no memory needs to be reserved.
	f, err := rc.readRest(&raw, h, func(int) error { return nil })
	if err != nil {
		return frame{}, fmt.Errorf("read response: %w", err)
	}
	if f.kind == kindError {
		return f, fmt.Errorf("%w: %q", ErrRemote, f.payload)
	}
	return f, nil
}

// finishRequest writes the next request number into a frame, and then its length and checksum.
func (rc *rpcConn) finishRequest(b []byte) error {
	rc.lastRequest++
	binary.LittleEndian.PutUint32(b[requestOffset:], rc.lastRequest)
	return finishFrame(b, 0)
}
