package kernel

import (
	"encoding/binary"
	"fmt"
	"unsafe"
)

// reader decodes fields from the front of b. After the first error, all reads return zero
// values. Callers read a whole record and check the error once, with end.
//
// It accepts only the canonical encoding: what it decodes encodes to the same bytes again.
type reader struct {
	b   []byte
	err error
}

func (r *reader) fail(what string) {
	if r.err == nil {
		r.err = fmt.Errorf("%s: %w", what, ErrMalformed)
	}
	r.b = nil
}

func (r *reader) byte() byte {
	if len(r.b) == 0 {
		r.fail("cut short")
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *reader) uvarint() uint64 {
	if len(r.b) > 0 && r.b[0] < 0x80 { // the common case
		return uint64(r.byte())
	}
	v, n := binary.Uvarint(r.b)
	if n <= 0 || n > 1 && r.b[n-1] == 0 {
		// Truncated, over 64 bits, or not the shortest encoding.
		r.fail("bad number")
		return 0
	}
	r.b = r.b[n:]
	return v
}

// varint reads a signed number whose sign is the lowest bit (zigzag encoding).
func (r *reader) varint() int64 {
	v := r.uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// time reads a cluster time or a duration of at most limit.
func (r *reader) time(limit Time) Time {
	v := r.uvarint()
	if v > uint64(limit) {
		r.fail("bad time")
		return 0
	}
	return Time(v)
}

func (r *reader) uint64() uint64 {
	if len(r.b) < 8 {
		r.fail("cut short")
		return 0
	}
	v := binary.BigEndian.Uint64(r.b)
	r.b = r.b[8:]
	return v
}

func (r *reader) read(v []byte) {
	if len(r.b) < len(v) {
		r.fail("cut short")
	}
	r.b = r.b[copy(v, r.b):]
}

// count reads the length of a list. Each element takes at least one byte, so the length cannot
// exceed the remaining input.
func (r *reader) count(limit int) int {
	v := r.uvarint()
	if v > uint64(limit) || v > uint64(len(r.b)) {
		r.fail("bad length")
		return 0
	}
	return int(v)
}

// bytes reads a length and that many bytes. The result points into the input.
func (r *reader) bytes(limit int) []byte {
	n := r.count(limit)
	v := r.b[:n]
	r.b = r.b[n:]
	return v
}

// string reads a string. If clone is false, the result points into the input and must not outlive
// it.
func (r *reader) string(limit int, clone bool) string {
	b := r.bytes(limit)
	if len(b) == 0 {
		return ""
	}
	if clone {
		return string(b)
	}
	return unsafe.String(&b[0], len(b))
}

func (r *reader) strings(limit, each int) []string {
	n := r.count(limit)
	if n == 0 {
		return nil
	}
	list := make([]string, n)
	for i := range list {
		list[i] = r.string(each, true)
	}
	return list
}

func (r *reader) member() Member {
	m := Member{
		ID: r.uint64(), UID: r.uvarint(), Name: r.string(MaxNameBytes, true),
		PeerURLs: r.strings(MaxURLs, MaxURLBytes), ClientURLs: r.strings(MaxURLs, MaxURLBytes),
	}
	m.Learner = len(r.b) > 0
	if m.Learner && r.byte() != learnerMark {
		r.fail("the role of a member")
	}
	return m
}

// end returns the first error. Bytes that are left over are an error too.
func (r *reader) end() error {
	if r.err == nil && len(r.b) != 0 {
		r.fail("bytes left over")
	}
	return r.err
}
