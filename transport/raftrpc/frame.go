package raftrpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"time"
)

// A frame consists of a header and a payload; see doc.go for the layout. A checksum covers both, because TCP's 16-bit
// checksum can miss corruption that a follower would then store permanently.
const (
	frameVersion = 1
	headerBytes  = 16
)

// The offsets of the header's fields. The checksum is the last field, and covers the others.
const (
	versionOffset  = 0
	kindOffset     = 1
	latencyOffset  = 2
	requestOffset  = 4
	lengthOffset   = 8
	checksumOffset = 12
)

// kind is the type of a payload.
type kind byte

const (
	kindAppend     kind = 1
	kindVote       kind = 2
	kindPreVote    kind = 3
	kindInstall    kind = 4
	kindTimeoutNow kind = 5
	kindChunk      kind = 6

	// responseBit is set in the kind of a response.
	responseBit kind = 0x80
	// kindError is the response to a request that failed.
	kindError = responseBit
)

// maxPayload returns the maximum payload size for k, and false if k is unknown.
func (k kind) maxPayload() (int, bool) {
	switch k {
	case kindAppend:
		return MaxFrameBytes, true
	case kindInstall:
		return maxConfigurationBytes + maxPeersBytes + maxSmallBytes, true
	case kindChunk:
		return chunkBytes, true
	case kindVote, kindPreVote, kindTimeoutNow, kindError,
		kindAppend | responseBit, kindVote | responseBit, kindPreVote | responseBit,
		kindInstall | responseBit, kindTimeoutNow | responseBit:
		return maxSmallBytes, true
	}
	return 0, false
}

// header is a decoded frame header.
type header struct {
	kind    kind
	latency time.Duration // reported by the sender
	request uint32        // request number, echoed in the response
	length  int           // payload length, at most the kind's limit
	sum     uint32        // CRC-32C of the header's first 12 bytes and the payload
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// startFrame appends a header with a zero length and checksum. After appending the payload, call finishFrame with the
// header's offset to fill them in.
func startFrame(b []byte, k kind, request uint32) []byte {
	b = append(b, frameVersion, byte(k), 0, 0)
	b = binary.LittleEndian.AppendUint32(b, request)
	return append(b, 0, 0, 0, 0, 0, 0, 0, 0)
}

// setLatency writes the sender's latency into the header at the start of b. Call it before finishFrame.
func setLatency(b []byte, d time.Duration) {
	binary.LittleEndian.PutUint16(b[latencyOffset:], uint16(min(d.Milliseconds(), math.MaxUint16)))
}

// finishFrame fills in the length and the checksum of the frame at b[start:]. It fails if the payload exceeds the limit
// for its kind.
func finishFrame(b []byte, start int) error {
	encoded := b[start:]
	k := kind(encoded[kindOffset])
	length := len(encoded) - headerBytes
	if limit, _ := k.maxPayload(); length > limit {
		return fmt.Errorf("raftrpc: frame (kind %d, %d bytes) %w of %d bytes", k, length, ErrTooLarge, limit)
	}
	binary.LittleEndian.PutUint32(encoded[lengthOffset:], uint32(length))
	sum := checksum(encoded[:checksumOffset], encoded[headerBytes:])
	binary.LittleEndian.PutUint32(encoded[checksumOffset:], sum)
	return nil
}

// parseHeader decodes and validates a header. It does not verify the checksum, which also covers the payload.
func parseHeader(b *[headerBytes]byte) (header, error) {
	h := header{
		kind:    kind(b[kindOffset]),
		request: binary.LittleEndian.Uint32(b[requestOffset:]),
		sum:     binary.LittleEndian.Uint32(b[checksumOffset:]),
	}
	length := binary.LittleEndian.Uint32(b[lengthOffset:])
	limit, known := h.kind.maxPayload()
	switch {
	case b[versionOffset] != frameVersion:
		return h, fmt.Errorf("header: unsupported version %d: %w; this build supports version %d",
			b[versionOffset], ErrFrame, frameVersion)
	case !known:
		return h, fmt.Errorf("header: kind %d: %w", b[kindOffset], ErrFrame)
	case uint64(length) > uint64(limit):
		return h, fmt.Errorf("header: payload is too large (kind %d, %d bytes, limit %d): %w",
			b[kindOffset], length, limit, ErrFrame)
	}
	h.length = int(length)
	h.latency = time.Duration(binary.LittleEndian.Uint16(b[latencyOffset:])) * time.Millisecond
	return h, nil
}

// checksum returns the CRC-32C of a frame's header fields followed by its payload.
func checksum(fields, payload []byte) uint32 {
	return crc32.Update(crc32.Checksum(fields, castagnoli), castagnoli, payload)
}

// verifyChecksum verifies the frame's checksum.
func verifyChecksum(b *[headerBytes]byte, h header, payload []byte) error {
	if checksum(b[:checksumOffset], payload) != h.sum {
		return fmt.Errorf("checksum mismatch (frame kind %d, %d bytes): %w", h.kind, h.length, ErrFrame)
	}
	return nil
}

// readPayload reads n bytes into a new buffer. The buffer never exceeds firstReadBytes or twice the bytes received,
// whichever is larger. Before each allocation it calls reserve with the number of additional bytes.
func readPayload(r io.Reader, n int, reserve func(int) error) ([]byte, error) {
	var buf []byte
	for len(buf) < n {
		size := min(n, max(firstReadBytes, 2*len(buf)))
		if err := reserve(size - len(buf)); err != nil {
			return nil, err
		}
		grown := make([]byte, size)
		have := copy(grown, buf)
		if _, err := io.ReadFull(r, grown[have:]); err != nil {
			return nil, unexpected(err)
		}
		buf = grown
	}
	return buf, nil
}

// unexpected converts io.EOF to io.ErrUnexpectedEOF and returns other errors unchanged.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
