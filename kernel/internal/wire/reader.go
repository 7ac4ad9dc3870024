package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"holdfast/kernel/clustertime"
)

// MaxNameBytes limits names, IDs and other short strings.
const MaxNameBytes = 256

// ErrMalformed is wrapped by every error of a Reader.
var ErrMalformed = errors.New("malformed")

// Reader decodes fields from the front of Rest. After the first error, all reads return zero
// values. Callers read a whole record and check the error once, with End.
//
// It accepts only the canonical encoding: what it decodes encodes to the same bytes again.
type Reader struct {
	Rest []byte // the input that has not been read
	Err  error  // the first error
}

// Fail records that the input is malformed, unless there is an earlier error, and discards the rest.
func (r *Reader) Fail(what string) {
	if r.Err == nil {
		r.Err = fmt.Errorf("%s: %w", what, ErrMalformed)
	}
	r.Rest = nil
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if len(r.Rest) == 0 {
		r.Fail("cut short")
		return 0
	}
	v := r.Rest[0]
	r.Rest = r.Rest[1:]
	return v
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	if len(r.Rest) > 0 && r.Rest[0] < 0x80 { // fast path for a number that fits in one byte
		return uint64(r.Byte())
	}
	value, width := binary.Uvarint(r.Rest)
	padded := width > 1 && r.Rest[width-1] == 0 // not the shortest encoding
	if width <= 0 || padded {
		r.Fail("bad number")
		return 0
	}
	r.Rest = r.Rest[width:]
	return value
}

// Varint reads a signed number whose sign is the lowest bit (zigzag encoding).
func (r *Reader) Varint() int64 {
	v := r.Uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// Time reads a cluster time or a duration of at most limit.
func (r *Reader) Time(limit clustertime.Time) clustertime.Time {
	v := r.Uvarint()
	if v > uint64(limit) {
		r.Fail("bad time")
		return 0
	}
	return clustertime.Time(v)
}

// Uint64 reads eight bytes in big-endian order.
func (r *Reader) Uint64() uint64 {
	if len(r.Rest) < 8 {
		r.Fail("cut short")
		return 0
	}
	v := binary.BigEndian.Uint64(r.Rest)
	r.Rest = r.Rest[8:]
	return v
}

// Fill reads len(v) bytes into v.
func (r *Reader) Fill(v []byte) {
	if len(r.Rest) < len(v) {
		r.Fail("cut short")
	}
	r.Rest = r.Rest[copy(v, r.Rest):]
}

// Count reads the length of a list. Each element takes at least one byte, so the length cannot
// exceed the remaining input.
func (r *Reader) Count(limit int) int {
	v := r.Uvarint()
	if v > uint64(limit) || v > uint64(len(r.Rest)) {
		r.Fail("bad length")
		return 0
	}
	return int(v)
}

// Bytes reads a length and that many bytes. The result points into the input.
func (r *Reader) Bytes(limit int) []byte {
	n := r.Count(limit)
	v := r.Rest[:n]
	r.Rest = r.Rest[n:]
	return v
}

// String reads a string of at most limit bytes. The result does not share memory with the input.
func (r *Reader) String(limit int) string { return string(r.Bytes(limit)) }

// SharedString is like String, but the result points into the input and must not outlive it.
func (r *Reader) SharedString(limit int) string {
	b := r.Bytes(limit)
	if len(b) == 0 {
		return ""
	}
	return unsafe.String(&b[0], len(b))
}

// Strings reads a list of at most maxStrings strings, each of at most maxStringBytes. It returns nil for an empty list.
func (r *Reader) Strings(maxStrings, maxStringBytes int) []string {
	n := r.Count(maxStrings)
	if n == 0 {
		return nil
	}
	list := make([]string, n)
	for i := range list {
		list[i] = r.String(maxStringBytes)
	}
	return list
}

// End returns the first error. Bytes that are left over are an error too.
func (r *Reader) End() error {
	if r.Err == nil && len(r.Rest) != 0 {
		r.Fail("bytes left over")
	}
	return r.Err
}

// Int64 reads an unsigned varint as a two's complement number.
func (r *Reader) Int64() int64 { return int64(r.Uvarint()) }
