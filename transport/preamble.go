package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"time"

	"holdfast/transport/latency"
)

// Proto is a protocol of the peer port.
type Proto byte

// The protocols of the peer port. The numbers are part of the wire format: never reuse one.
const (
	ProtoLink    Proto = 1 // one of the two connections of a link between members: see package link
	ProtoControl Proto = 3 // RPCs to a member from a node that has no link to it: see package peer
	ProtoGossip  Proto = 4 // gossip streams; gossip packets use UDP
	ProtoNode    Proto = 5 // RPCs that also serve nodes without a cluster: see package peer

	protoEnd Proto = 6
)

// String returns the name of the protocol.
func (p Proto) String() string {
	switch p {
	case ProtoLink:
		return "link"
	case ProtoControl:
		return "control"
	case ProtoGossip:
		return "gossip"
	case ProtoNode:
		return "node"
	}
	return fmt.Sprintf("protocol %d", byte(p))
}

const (
	preambleMagic = "HFST"
	// headBytes is the length of the prefix common to all preamble versions.
	headBytes = 8
	// The offsets of the fields that follow the magic number.
	protoOffset        = 4
	versionOffset      = 5
	featureLevelOffset = 6
	checksumOffset     = headBytes + identityBytes
	preambleBytes      = checksumOffset + crc32.Size
	// preambleVersion covers the preamble and the formats of all protocols. Version 3 is secretHead, and the other
	// lower versions were used only by development builds.
	preambleVersion = 8

	// Status codes, which replace the protocol in a response.
	statusAccepted      = 0
	statusForeign       = 1
	statusNeedsTLS      = 2
	statusNeedsSecret   = 3
	statusWithoutSecret = 4
	statusOtherSecret   = 5
	statusWithoutTLS    = 7
	statusMembersOnly   = 8
)

// rejections maps status codes to errors. It covers the rejections that are sent before the cluster identity is
// checked.
var rejections = map[Proto]error{
	statusNeedsTLS:      ErrNeedsTLS,
	statusWithoutTLS:    ErrWithoutTLS,
	statusNeedsSecret:   ErrNeedsSecret,
	statusWithoutSecret: ErrWithoutSecret,
	statusOtherSecret:   ErrOtherSecret,
	statusMembersOnly:   ErrAgentCertificate,
}

// rejectionOf returns the error for the rejection that starts with head, or nil if head is not a rejection. head must
// be at least five bytes long.
func rejectionOf(head []byte) error {
	if string(head[:protoOffset]) != preambleMagic {
		return nil
	}
	return rejections[Proto(head[protoOffset])]
}

// appendPreamble appends the preamble for protocol p. If p is a status code, the result is a response.
func appendPreamble(b []byte, p Proto, self ClusterIdentity) []byte {
	start := len(b)
	b = append(b, preambleMagic...)
	b = append(b, byte(p), preambleVersion)
	b = binary.LittleEndian.AppendUint16(b, self.FeatureLevel)
	b = self.append(b)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var errPeerVersion = errors.New("incompatible version")

// preamble holds the protocol and cluster identity that a peer sent.
type preamble struct {
	proto Proto
	peer  ClusterIdentity
}

// readPreamble reads exactly the preamble, so that the connection can be handed off without buffering. The error wraps
// [ErrPreamble] if the preamble is invalid. It does not validate the protocol.
func readPreamble(r io.Reader) (preamble, error) {
	var b [preambleBytes]byte
	head, rest := b[:headBytes], b[headBytes:]
	if _, err := io.ReadFull(r, head); err != nil {
		return preamble{}, err
	}
	magic := head[:protoOffset]
	version := head[versionOffset]
	p := preamble{proto: Proto(head[protoOffset])}
	switch {
	case string(magic) != preambleMagic:
		return p, fmt.Errorf("preamble: invalid magic number % x: %w; check that the address is a peer port",
			magic, ErrPreamble)
	case version != preambleVersion:
		return p, fmt.Errorf("%w: %w: the peer uses protocol version %d, and this build uses %d; run the same release of holdfast on both nodes",
			ErrPreamble, errPeerVersion, version, preambleVersion)
	}
	if _, err := io.ReadFull(r, rest); err != nil {
		return p, err
	}
	if crc32.Checksum(b[:checksumOffset], castagnoli) != binary.LittleEndian.Uint32(b[checksumOffset:]) {
		return p, fmt.Errorf("preamble: checksum mismatch: %w", ErrPreamble)
	}
	p.peer = parseIdentity(binary.LittleEndian.Uint16(head[featureLevelOffset:]), rest)
	return p, nil
}

// DialProto opens a proto connection to the peer port at addr and returns the peer's identity. If the peer rejects self
// as belonging to another cluster, the error wraps [ErrForeign]. If the peer does not serve proto, it closes the
// connection and the first read returns io.EOF. A peer with an agent certificate can serve only gossip; for other
// protocols the error wraps [ErrAgentCertificate].
func DialProto(
	ctx context.Context, nw Network, addr string, proto Proto, self ClusterIdentity,
) (net.Conn, ClusterIdentity, error) {
	var peer ClusterIdentity
	exchangePreambles := func(c net.Conn) error {
		if proto != ProtoGossip && IsAgent(c) {
			return ErrAgentCertificate
		}
		_, err := c.Write(appendPreamble(nil, proto, self))
		if err != nil {
			return err
		}
		peer, err = readPreambleResponse(c, self)
		return err
	}

	conn, err := dialAndHandshake(ctx, nw, addr, exchangePreambles)
	if err != nil {
		return nil, peer, fmt.Errorf("transport: dial %s for %v: %w", addr, proto, err)
	}
	return conn, peer, nil
}

// dialAndHandshake opens a connection and runs handshake within PreambleTimeout.
func dialAndHandshake(ctx context.Context, nw Network, addr string, handshake func(net.Conn) error) (net.Conn, error) {
	began := time.Now()
	c, err := nw.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	latency.ObserveDial(ctx, time.Since(began))
	// Close the connection to interrupt the handshake if ctx is canceled.
	stop := context.AfterFunc(ctx, func() { c.Close() })
	deadline := time.Now().Add(PreambleTimeout)
	ctxDeadline, hasDeadline := ctx.Deadline()
	ctxEndsFirst := hasDeadline && ctxDeadline.Before(deadline)
	if ctxEndsFirst {
		deadline = ctxDeadline
	}
	err = runWithDeadline(c, deadline, handshake)

	// If ctx has ended the handshake, report that instead of the resulting I/O error.
	closedByCtx := !stop()
	if closedByCtx {
		err = ctx.Err()
	} else if ctxEndsFirst && errors.Is(err, os.ErrDeadlineExceeded) {
		err = context.DeadlineExceeded
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	latency.ObserveDial(ctx, time.Since(began))
	return c, nil
}

// runWithDeadline runs handshake with a deadline on c, and clears the deadline if it succeeds.
func runWithDeadline(c net.Conn, deadline time.Time, handshake func(net.Conn) error) error {
	if err := c.SetDeadline(deadline); err != nil {
		return err
	}
	if err := handshake(c); err != nil {
		return err
	}
	return c.SetDeadline(time.Time{})
}

// readPreambleResponse reads the listener's response to a preamble, and returns the listener's identity. If the
// connection was rejected, the error says why. self is only used to describe a listener from another cluster.
func readPreambleResponse(c net.Conn, self ClusterIdentity) (ClusterIdentity, error) {
	response, err := readPreamble(c)
	if err != nil {
		return ClusterIdentity{}, err
	}

	status := response.proto // a response has a status code in place of the protocol
	if err := rejections[status]; err != nil {
		return ClusterIdentity{}, err
	}
	switch status {
	case statusAccepted:
		return response.peer, nil
	case statusForeign:
		return response.peer, self.ForeignError(response.peer)
	default:
		return ClusterIdentity{}, fmt.Errorf("unexpected response %d: %w", status, ErrPreamble)
	}
}
