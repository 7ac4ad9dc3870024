package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// The sections of a module that are read here: WebAssembly core specification 2.0, section 5.5.
const (
	moduleHeaderBytes = 8
	sectionMemory     = 5
	sectionCode       = 10
	sectionData       = 11
	sectionDataCount  = 12 // present if instructions load data later
)

// Instructions: section 5.4.
const (
	opUnreachable = 0x00
	opNop         = 0x01
	opBlock       = 0x02
	opLoop        = 0x03
	opIf          = 0x04
	opEnd         = 0x0b
	opBr          = 0x0c
	opBrIf        = 0x0d
	opBrTable     = 0x0e
	opLocalGet    = 0x20
	opLocalSet    = 0x21
	opGlobalGet   = 0x23
	opI32Const    = 0x41
	opI32Sub      = 0x6b

	noResult = 0x40 // the type of a block
)

// errOtherForm says that a module is damaged, or not as Go writes one.
var errOtherForm = errors.New("not a module built by the Go toolchain")

// wasmReader reads parts of a module. After its first error it returns zero values only.
type wasmReader struct {
	rest []byte
	err  error
}

func (r *wasmReader) take(n uint64) []byte {
	if r.err != nil || n > uint64(len(r.rest)) {
		r.err = errOtherForm
		return make([]byte, min(n, moduleHeaderBytes))
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *wasmReader) byte() byte { return r.take(1)[0] }

// uint reads an unsigned LEB128 number.
func (r *wasmReader) uint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.err = errOtherForm
		return 0
	}
	r.take(uint64(n))
	return v
}

// int reads a signed LEB128 number of 32 bits.
func (r *wasmReader) int() int64 {
	v := int64(0)
	for shift := 0; shift < 35; shift += 7 {
		b := r.byte()
		v |= int64(b&0x7f) << shift
		if b < 0x80 {
			if b&0x40 != 0 {
				v |= -1 << (shift + 7)
			}
			return v
		}
	}
	r.err = errOtherForm
	return 0
}

// skip takes the bytes if they come next, and reports whether they did.
func (r *wasmReader) skip(b ...byte) (found bool) {
	r.rest, found = bytes.CutPrefix(r.rest, b)
	return found
}

// instruction is an opcode with its operands.
type instruction []byte

func (in instruction) is(b ...byte) bool { return bytes.Equal(in, b) }

func (in instruction) operands() *wasmReader { return &wasmReader{rest: in[1:]} }

// instruction reads one of the instructions that Go writes into a segment of a function.
func (r *wasmReader) instruction() instruction {
	from, numbers := r.rest, 0
	switch op := r.byte(); {
	case op <= opNop, op == 0x05, op == opEnd, op == 0x0f, op == 0x1a, op == 0x1b, op >= 0x45 && op <= 0xc4: // control, stack, arithmetic
	case op <= opIf, op == opBr, op == opBrIf, op == 0x10, op >= opLocalGet && op <= 0x24, op >= 0x3f && op <= 0x42: // a type, an index, an integer
		numbers = 1
	case op == 0x11, op >= 0x28 && op <= 0x3e: // call_indirect, loads and stores
		numbers = 2
	case op == 0x43: // f32.const
		r.take(4)
	case op == 0x44: // f64.const
		r.take(8)
	case op == 0xfc && (r.skip(10, 0, 0) || r.skip(11, 0) || r.byte() <= 7): // memory.copy, memory.fill, trunc_sat
	default:
		r.err = errOtherForm
	}
	for numbers > 0 {
		if r.byte() < 0x80 {
			numbers--
		}
	}
	return from[:len(from)-len(r.rest)]
}
