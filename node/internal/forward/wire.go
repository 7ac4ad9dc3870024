package forward

import (
	"encoding/binary"
	"errors"
	"fmt"

	"holdfast/kernel"
	"holdfast/node/internal/request"
)

// A proposal consists of a request ID (8 bytes) and a command, a read-index request holds the sender's term, and a
// commit notice holds an index and a term. A response consists of one of these status codes and a body.
const (
	statusOK          = 0 // body: a receipt, or an index and a term
	statusRejected    = 1 // body: error message; the request had no effect
	statusUnknown     = 2 // body: error message; the outcome is unknown
	statusBusy        = 3 // body: error message; no effect, and an immediate retry would also fail
	statusUnreadable  = 4 // body: error message; the request had no effect
	statusFailedCheck = 5 // body: code and cause of the leader's kernel.Error; the request had no effect
)

var errMalformed = errors.New("malformed message")

// newResponse returns the start of a successful response, with capacity for its body.
func newResponse() []byte { return append(make([]byte, 0, 2+2*binary.MaxVarintLen64), statusOK) }

func encodeProposal(id request.ID, command []byte) []byte {
	b := make([]byte, 0, request.IDBytes+len(command))
	b = binary.BigEndian.AppendUint64(b, uint64(id))
	return append(b, command...)
}

// decodeProposal decodes the result of encodeProposal. It validates the command, because a malformed command in the log
// would stop every member.
func decodeProposal(b []byte) (request.ID, []byte, error) {
	if len(b) < request.IDBytes {
		return 0, nil, fmt.Errorf("%w: truncated request ID", errMalformed)
	}
	command := b[request.IDBytes:]
	if _, err := kernel.DecodeCommand(command); err != nil {
		return 0, nil, err
	}
	return request.ID(binary.BigEndian.Uint64(b)), command, nil
}

// appendReceipt appends the index, the term and a byte that is 1 if the command was accepted. For a renewal, the revision and
// the TTLs follow as signed varints.
func appendReceipt(dst []byte, receipt request.Receipt) []byte {
	dst = appendIndex(dst, receipt.LogIndex, receipt.Term)
	if !receipt.Accepted {
		return append(dst, 0)
	}
	dst = append(dst, 1)
	if renewal := receipt.Renewal; renewal != nil {
		dst = binary.AppendVarint(dst, renewal.Revision)
		for _, ttl := range renewal.TTLs {
			dst = binary.AppendVarint(dst, ttl)
		}
	}
	return dst
}

func decodeReceipt(b []byte) (request.Receipt, error) {
	index, term, rest, err := decodeUvarintPair(b)
	if err != nil {
		return request.Receipt{}, err
	}
	receipt := request.Receipt{LogIndex: kernel.LogIndex(index), Term: term, Accepted: len(rest) > 0 && rest[0] == 1}
	isRejection := len(rest) == 1 && rest[0] == 0
	if index == 0 || !receipt.Accepted && !isRejection {
		return request.Receipt{}, fmt.Errorf("%w: invalid receipt", errMalformed)
	}
	if len(rest) > 1 {
		receipt.Renewal, err = decodeRenewal(rest[1:])
	}
	return receipt, err
}

// decodeRenewal decodes the end of a receipt. b must not be empty.
func decodeRenewal(b []byte) (*request.Renewal, error) {
	var numbers []int64
	for len(b) > 0 {
		number, size := binary.Varint(b)
		if size <= 0 || len(numbers) > kernel.MaxRenewals {
			return nil, fmt.Errorf("%w: invalid result of a renewal", errMalformed)
		}
		numbers = append(numbers, number)
		b = b[size:]
	}
	renewal := &request.Renewal{Revision: numbers[0]}
	renewal.TTLs = append(renewal.TTLs, numbers[1:]...) // nil if there are none, as on the leader
	return renewal, nil
}

// decodeUvarintPair decodes two unsigned varints from the start of b, and returns the bytes that follow them.
func decodeUvarintPair(b []byte) (first, second uint64, rest []byte, err error) {
	first, size := binary.Uvarint(b)
	if size <= 0 {
		return 0, 0, nil, fmt.Errorf("%w: bad number", errMalformed)
	}
	b = b[size:]
	second, size = binary.Uvarint(b)
	if size <= 0 {
		return 0, 0, nil, fmt.Errorf("%w: bad number", errMalformed)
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
		return 0, 0, fmt.Errorf("%w: unexpected trailing data after the log index", errMalformed)
	}
	return kernel.LogIndex(index), term, nil
}

// EncodeTerm returns a payload that consists of a term as an unsigned varint.
func EncodeTerm(term uint64) []byte { return binary.AppendUvarint(nil, term) }

// DecodeTerm decodes the result of [EncodeTerm].
func DecodeTerm(b []byte) (uint64, error) {
	term, size := binary.Uvarint(b)
	if size <= 0 || size != len(b) {
		return 0, fmt.Errorf("%w: bad term", errMalformed)
	}
	return term, nil
}

// encodeError returns the response for a request that failed.
func encodeError(err error) []byte {
	var status byte
	var failedCheck *kernel.Error
	switch {
	case errors.Is(err, request.ErrUnknown):
		// Checked first, because it may wrap an error below, which would make the follower retry.
		status = statusUnknown
	case errors.Is(err, request.ErrNoLeader), errors.Is(err, request.ErrStopped):
		status = statusRejected
	case errors.Is(err, request.ErrBusy):
		status = statusBusy
	case errors.As(err, &failedCheck):
		code := binary.AppendUvarint([]byte{statusFailedCheck}, uint64(failedCheck.Code))
		return append(code, failedCheck.Cause...)
	default: // an unrecognized error does not prove that the request had no effect
		status = statusUnknown
	}
	return append([]byte{status}, err.Error()...)
}

// decodeResponse returns the body of a successful response, or the error that the response encodes.
func decodeResponse(response []byte) ([]byte, error) {
	if len(response) == 0 {
		return nil, fmt.Errorf("%w (%w: empty response)", request.ErrUnknown, errMalformed)
	}
	body := response[1:]
	switch response[0] {
	case statusOK:
		return body, nil
	case statusRejected:
		return nil, fmt.Errorf("%w (%.200s)", request.ErrNoLeader, body)
	case statusBusy:
		return nil, fmt.Errorf("%w (%.200s)", request.ErrBusy, body)
	case statusUnreadable:
		return nil, fmt.Errorf("%w (%.200s)", request.ErrUnreadable, body)
	case statusFailedCheck:
		code, size := binary.Uvarint(body)
		if size <= 0 {
			return nil, fmt.Errorf("%w (%w: bad error code)", request.ErrUnknown, errMalformed)
		}
		return nil, &kernel.Error{Code: kernel.Code(code), Cause: string(body[size:])}
	}
	return nil, fmt.Errorf("%w (%.200s)", request.ErrUnknown, body)
}
