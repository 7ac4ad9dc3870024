package forward

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/internal/request"
)

// A follower forwards requests to the leader in frames, which are much cheaper than the RPCs of package peer. A frame
// consists of the remaining length (4 bytes), a kind (1 byte), a request ID (8 bytes) and a body. Requests are
// pipelined, and responses may arrive in any order.
const (
	lengthBytes    = 4
	kindAndIDBytes = 1 + 8
	frameHeadBytes = lengthBytes + kindAndIDBytes
	maxFrameBytes  = kernel.MaxCommandBytes + 1024 // a result is smaller than the largest command
)

const (
	framePropose      = 1 // body: a command
	frameReadIndex    = 2 // no body
	frameResult       = 16
	frameRejected     = 17 // body: error message; the request had no effect
	frameUnknown      = 18 // body: error message; the outcome is unknown
	frameBusy         = 19 // body: error message; no effect, and an immediate retry would also fail
	frameIndex        = 20
	frameUnreadable   = 22 // body: error message; the request had no effect
	frameUnlogged     = 23 // body: the result of a command rejected without being logged
	frameCommitNotice = 25 // unsolicited; body: index and term of a committed entry
)

// Tags that follow the log index and the term in a result.
const (
	tagError = 'e'
	tagEvent = 'v'
	tagEmpty = '-'
)

// readBufferBytes is the size of the read buffer on each side of a connection.
const readBufferBytes = 64 << 10

var errFrame = errors.New("bad frame")

type frame struct {
	kind byte
	id   uint64
	body []byte
}

func appendFrame(dst []byte, f frame) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(kindAndIDBytes+len(f.body)))
	dst = append(dst, f.kind)
	dst = binary.BigEndian.AppendUint64(dst, f.id)
	return append(dst, f.body...)
}

// readFrame reads a frame into a new buffer. The buffer grows as data arrives, so a bogus length cannot force a large
// allocation.
func readFrame(r io.Reader) (frame, error) {
	var head [frameHeadBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return frame{}, err
	}
	length := binary.BigEndian.Uint32(head[:])
	if length < kindAndIDBytes || length > maxFrameBytes {
		return frame{}, fmt.Errorf("%w: length %d", errFrame, length)
	}
	f := frame{kind: head[lengthBytes], id: binary.BigEndian.Uint64(head[lengthBytes+1:])}
	const growBytes = 64 << 10
	remaining := int(length) - kindAndIDBytes
	f.body = make([]byte, 0, min(remaining, growBytes))
	for remaining > 0 {
		size := min(remaining, growBytes)
		offset := len(f.body)
		f.body = append(f.body, make([]byte, size)...)
		if _, err := io.ReadFull(r, f.body[offset:]); err != nil {
			return frame{}, fmt.Errorf("truncated frame: %w", err)
		}
		remaining -= size
	}
	return f, nil
}

// appendResult appends a result with its log index and term. The leader has applied the entry, so
// it is committed.
func appendResult(dst []byte, result request.Result) []byte {
	dst = binary.AppendUvarint(dst, uint64(result.LogIndex))
	dst = binary.AppendUvarint(dst, result.Term)
	switch {
	case result.Err != nil:
		dst = append(dst, tagError)
		dst = binary.AppendUvarint(dst, uint64(result.Err.Code))
		dst = binary.AppendUvarint(dst, uint64(result.Err.Index))
		return append(dst, result.Err.Cause...)
	case result.Event != nil:
		return tree.AppendEvent(append(dst, tagEvent), result.Event)
	}
	return append(dst, tagEmpty)
}

// decodeResult decodes a result that appendResult has encoded: a log index, a term, a tag, and the data that the tag
// announces.
func decodeResult(b []byte) (request.Result, error) {
	var result request.Result
	index, term, rest, err := decodeUvarintPair(b)
	if err != nil || len(rest) == 0 {
		return result, fmt.Errorf("%w: truncated response", errFrame)
	}
	result.LogIndex = kernel.LogIndex(index)
	result.Term = term

	tag, data := rest[0], rest[1:]
	switch tag {
	case tagError:
		code, storeIndex, cause, err := decodeUvarintPair(data)
		if err != nil {
			return result, err
		}
		result.Err = &kernel.Error{Code: kernel.Code(code), Index: tree.Index(storeIndex), Cause: string(cause)}
	case tagEvent:
		result.Event, err = tree.DecodeEvent(data)
		if err != nil {
			return result, fmt.Errorf("%w: %w", errFrame, err)
		}
	case tagEmpty:
		if len(data) > 0 {
			return result, fmt.Errorf("%w: trailing data after an empty response", errFrame)
		}
	default:
		return result, fmt.Errorf("%w: unexpected response type %q", errFrame, tag)
	}
	return result, nil
}

// decodeUvarintPair decodes two unsigned varints from the start of b, and returns the bytes that follow them.
func decodeUvarintPair(b []byte) (first, second uint64, rest []byte, err error) {
	first, size := binary.Uvarint(b)
	if size <= 0 {
		return 0, 0, nil, fmt.Errorf("%w: bad number", errFrame)
	}
	b = b[size:]
	second, size = binary.Uvarint(b)
	if size <= 0 {
		return 0, 0, nil, fmt.Errorf("%w: bad number", errFrame)
	}
	return first, second, b[size:], nil
}

// appendIndex appends the log index of a committed entry and its term. A read index is sent in the
// same form.
func appendIndex(dst []byte, index kernel.LogIndex, term uint64) []byte {
	dst = binary.AppendUvarint(dst, uint64(index))
	return binary.AppendUvarint(dst, term)
}

// decodeIndex decodes a log index and a term that appendIndex has encoded.
func decodeIndex(b []byte) (kernel.LogIndex, uint64, error) {
	index, term, rest, err := decodeUvarintPair(b)
	if err != nil {
		return 0, 0, err
	}
	if len(rest) > 0 {
		return 0, 0, fmt.Errorf("%w: unexpected trailing data after the log index", errFrame)
	}
	return kernel.LogIndex(index), term, nil
}

// errorFrame encodes the error of a request.
func errorFrame(id uint64, err error) frame {
	var kind byte
	switch {
	case errors.Is(err, request.ErrUnknown):
		// Checked first, because it may wrap an error below, which would make the follower retry.
		kind = frameUnknown
	case errors.Is(err, request.ErrNoLeader), errors.Is(err, request.ErrStopped):
		kind = frameRejected
	case errors.Is(err, request.ErrBusy):
		kind = frameBusy
	default: // an unrecognized error does not prove that the request had no effect
		kind = frameUnknown
	}
	return frame{kind: kind, id: id, body: []byte(err.Error())}
}

// rejection returns the error encoded in the frame, or nil if it is not an error frame.
func (f frame) rejection() error {
	switch f.kind {
	case frameRejected:
		return fmt.Errorf("%w (%.200s)", request.ErrNoLeader, f.body)
	case frameUnknown:
		return fmt.Errorf("%w (%.200s)", request.ErrUnknown, f.body)
	case frameBusy:
		return fmt.Errorf("%w (%.200s)", request.ErrBusy, f.body)
	case frameUnreadable:
		return fmt.Errorf("%w (%.200s)", request.ErrUnreadable, f.body)
	}
	return nil
}
