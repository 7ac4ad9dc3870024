package forward

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"holdfast/kernel"
	"holdfast/node/internal/request"
)

// A follower forwards requests to the leader in frames, which are much cheaper than the RPCs of package peer. A frame
// consists of the remaining length (4 bytes), a kind (1 byte), a frame ID (8 bytes) and a body. Requests are
// pipelined, and responses may arrive in any order.
const (
	lengthBytes    = 4
	kindAndIDBytes = 1 + 8
	frameHeadBytes = lengthBytes + kindAndIDBytes
	maxFrameBytes  = kernel.MaxCommandBytes + 1024 // the largest frame is a proposal
)

const (
	framePropose      = 1 // body: a request ID and a command
	frameReadIndex    = 2 // no body
	frameReceipt      = 16
	frameRejected     = 17 // body: error message; the request had no effect
	frameUnknown      = 18 // body: error message; the outcome is unknown
	frameBusy         = 19 // body: error message; no effect, and an immediate retry would also fail
	frameIndex        = 20
	frameUnreadable   = 22 // body: error message; the request had no effect
	frameFailedCheck  = 23 // body: code and cause of the leader's kernel.Error; the request had no effect
	frameCommitNotice = 25 // unsolicited; body: index and term of a committed entry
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

func encodeProposal(id request.ID, command []byte) []byte {
	b := make([]byte, 0, request.IDBytes+len(command))
	b = binary.BigEndian.AppendUint64(b, uint64(id))
	return append(b, command...)
}

// decodeProposal decodes the result of encodeProposal. It validates the command, because a malformed command in the log
// would stop every member.
func decodeProposal(b []byte) (request.ID, []byte, error) {
	if len(b) < request.IDBytes {
		return 0, nil, fmt.Errorf("%w: truncated request ID", errFrame)
	}
	command := b[request.IDBytes:]
	if _, err := kernel.DecodeCommand(command); err != nil {
		return 0, nil, err
	}
	return request.ID(binary.BigEndian.Uint64(b)), command, nil
}

func appendReceipt(dst []byte, receipt request.Receipt) []byte {
	dst = appendIndex(dst, receipt.LogIndex, receipt.Term)
	if receipt.Accepted {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func decodeReceipt(b []byte) (request.Receipt, error) {
	index, term, rest, err := decodeUvarintPair(b)
	if err != nil {
		return request.Receipt{}, err
	}
	if index == 0 || len(rest) != 1 || rest[0] > 1 {
		return request.Receipt{}, fmt.Errorf("%w: invalid receipt", errFrame)
	}
	return request.Receipt{LogIndex: kernel.LogIndex(index), Term: term, Accepted: rest[0] == 1}, nil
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
	var failedCheck *kernel.Error
	switch {
	case errors.Is(err, request.ErrUnknown):
		// Checked first, because it may wrap an error below, which would make the follower retry.
		kind = frameUnknown
	case errors.Is(err, request.ErrNoLeader), errors.Is(err, request.ErrStopped):
		kind = frameRejected
	case errors.Is(err, request.ErrBusy):
		kind = frameBusy
	case errors.As(err, &failedCheck):
		code := binary.AppendUvarint(nil, uint64(failedCheck.Code))
		return frame{kind: frameFailedCheck, id: id, body: append(code, failedCheck.Cause...)}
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
	case frameFailedCheck:
		code, size := binary.Uvarint(f.body)
		if size <= 0 {
			return fmt.Errorf("%w (%w: bad error code)", request.ErrUnknown, errFrame)
		}
		return &kernel.Error{Code: kernel.Code(code), Cause: string(f.body[size:])}
	}
	return nil
}
