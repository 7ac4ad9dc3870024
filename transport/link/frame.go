package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Kind is the type of a message. The package that handles a kind defines its payload.
type Kind byte

// The kinds of requests. The numbers are part of the wire format: never reuse one.
const (
	KindAppend     Kind = 1 // see package raftrpc
	KindVote       Kind = 2
	KindPreVote    Kind = 3
	KindInstall    Kind = 4
	KindTimeoutNow Kind = 5
	KindChunk      Kind = 6
	KindHeartbeat  Kind = 7

	KindPropose      Kind = 8 // see node/internal/forward
	KindReadIndex    Kind = 9
	KindCommitNotice Kind = 10

	KindCall Kind = 11 // see package peer

	kindHello Kind = 12
	kindPing  Kind = 13
	kindEcho  Kind = 14

	KindTerm Kind = 15 // see node/internal/replica

	kindEnd Kind = 16

	// responseBit is set in the kind of a response.
	responseBit Kind = 0x80
	// kindError is the response to a request that failed. Its payload is the error's text.
	kindError = responseBit
)

// isBulk reports whether messages of this kind use the bulk lane even if they are small, which keeps them in order. A
// follower's acknowledgments do not, because they must not wait behind the commands that it forwards.
func (k Kind) isBulk() bool {
	switch k {
	case KindAppend, KindInstall, KindChunk, KindPropose, KindPropose | responseBit, KindCommitNotice:
		return true
	}
	return false
}

// HeaderBytes is the size of a frame without its payload.
const HeaderBytes = 17

// The offsets of the header's fields after the kind.
const (
	numberOffset     = 1
	lengthOffset     = 5
	payloadSumOffset = 9
	headerSumOffset  = 13
)

// ErrFrame means that the received bytes are corrupt, or are not a frame that this build accepts.
var ErrFrame = errors.New("invalid frame")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frame is a message on a connection.
type frame struct {
	kind    Kind
	number  uint32
	payload []byte
}

// append appends the encoding of the frame to b.
func (f frame) append(b []byte) []byte {
	start := len(b)
	b = append(b, byte(f.kind))
	b = binary.LittleEndian.AppendUint32(b, f.number)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(f.payload)))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(f.payload, castagnoli))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
	return append(b, f.payload...)
}

// readFrame reads exactly one frame with at most maxBytes of payload, into a new buffer. The buffer never exceeds
// firstReadBytes or twice the bytes received, whichever is larger. Before each allocation, readFrame calls reserve with
// the number of additional bytes. It returns io.EOF only between frames.
func readFrame(r io.Reader, maxBytes int, reserve func(int) error) (frame, error) {
	var header [HeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return frame{}, err
	}
	field := func(offset int) uint32 { return binary.LittleEndian.Uint32(header[offset:]) }
	if crc32.Checksum(header[:headerSumOffset], castagnoli) != field(headerSumOffset) {
		return frame{}, fmt.Errorf("%w: checksum mismatch in the header", ErrFrame)
	}
	f := frame{kind: Kind(header[0]), number: field(numberOffset)}
	if uint64(field(lengthOffset)) > uint64(maxBytes) {
		return frame{}, fmt.Errorf("%w: %d bytes exceed the limit of %d", ErrFrame, field(lengthOffset), maxBytes)
	}

	for length := int(field(lengthOffset)); len(f.payload) < length; {
		size := min(length, max(firstReadBytes, 2*len(f.payload)))
		if err := reserve(size - len(f.payload)); err != nil {
			return frame{}, err
		}
		grown := make([]byte, size)
		have := copy(grown, f.payload)
		if _, err := io.ReadFull(r, grown[have:]); errors.Is(err, io.EOF) {
			return frame{}, io.ErrUnexpectedEOF
		} else if err != nil {
			return frame{}, err
		}
		f.payload = grown
	}
	if crc32.Checksum(f.payload, castagnoli) != field(payloadSumOffset) {
		return frame{}, fmt.Errorf("%w: checksum mismatch in a payload of %d bytes", ErrFrame, len(f.payload))
	}
	return f, nil
}

// WriteMessage writes one frame to a connection that is not part of a link.
func WriteMessage(w io.Writer, kind Kind, payload []byte) error {
	_, err := w.Write(frame{kind: kind, payload: payload}.append(nil))
	return err
}

// ReadMessage reads the payload of one frame that [WriteMessage] wrote. The error wraps [ErrFrame] if the frame is
// corrupt, has another kind, or has more than maxBytes of payload.
func ReadMessage(r io.Reader, kind Kind, maxBytes int) ([]byte, error) {
	f, err := readFrame(r, maxBytes, func(int) error { return nil })
	if err != nil {
		return nil, err
	}
	if f.kind != kind {
		return nil, fmt.Errorf("%w: kind %d, expected %d", ErrFrame, f.kind, kind)
	}
	return f.payload, nil
}
