package engine

import (
	"encoding/binary"
	"slices"
)

// directJumps returns a module that does the same as the given one, in less time.
//
// WebAssembly has no goto. So Go cuts a function into segments, and each jump goes back to the start of the function, where a
// table leads to its segment. The same table resumes a goroutine behind a call (cmd/internal/obj/wasm in Go's sources):
//
//	block loop block block block
//	local.get 0  br_table
//	end  segment 0  end  segment 1  end  segment 2
//	end …
//
// A compiler must then expect any segment after any other. Here a jump forward becomes a branch to the end of a block, and the
// table keeps only the segments that still need it. For the others it leads to a trap, so that a mistake cannot go unnoticed.
// Functions of another form stay as they are, and so does a module that cannot be read.
func directJumps(module []byte) []byte {
	r := wasmReader{rest: module}
	r.take(moduleHeaderBytes)
	for len(r.rest) > 0 && r.err == nil {
		before := module[:len(module)-len(r.rest)]
		id := r.byte()
		section := wasmReader{rest: r.take(r.uint())}
		if id != sectionCode {
			continue
		}
		count := section.uint()
		code := binary.AppendUvarint(make([]byte, 0, len(section.rest)), count)
		var f function
		for ; count > 0 && section.err == nil; count-- {
			body := section.take(section.uint())
			if f.read(body) {
				body = f.rewrite()
			}
			code = append(binary.AppendUvarint(code, uint64(len(body))), body...)
		}
		if r.err == nil && section.err == nil && len(section.rest) == 0 {
			return slices.Concat(before, binary.AppendUvarint([]byte{id}, uint64(len(code))), code, r.rest)
		}
	}
	return module
}

// function is the body of a function in Go's form.
type function struct {
	head    []byte   // locals, and the instructions before the table
	loops   bool     // there is a loop around the segments
	table   []uint64 // the segment for each value of local 0; the last is also that for all greater values
	code    []instruction
	entered []bool // by segment: the table must lead to it
}

// read reports whether body has Go's form.
func (f *function) read(body []byte) bool {
	r := wasmReader{rest: body}
	for n := r.uint(); n > 0 && r.err == nil; n-- { // locals
		r.uint()
		r.byte()
	}
	r.skip(opGlobalGet, 0, opLocalSet, 1) // the stack pointer
	f.loops = r.skip(opBlock, noResult, opLoop, noResult) || r.skip(opLoop, noResult)
	blocks := uint64(0)
	for r.skip(opBlock, noResult) {
		blocks++
	}
	f.head = body[:len(body)-len(r.rest)]
	if !r.skip(opLocalGet, 0, opBrTable) {
		return false
	}
	f.table, f.code = f.table[:0], f.code[:0]
	for n := r.uint() + 1; n > 0 && r.err == nil; n-- {
		f.table = append(f.table, r.uint())
	}
	if !r.skip(opEnd) || len(f.table) == 0 || f.table[0] != 0 || !slices.IsSorted(f.table) {
		return false
	}
	last := f.table[len(f.table)-1]
	if last >= blocks || f.loops && last != blocks-1 {
		return false
	}
	for len(r.rest) > 0 && r.err == nil {
		f.code = append(f.code, r.instruction())
	}
	f.entered = make([]bool, last+1)
	return r.err == nil
}

// rewrite returns the new body.
func (f *function) rewrite() []byte {
	code := f.segments()
	// A call begins with segment 0, and needs no table.
	out := append(slices.Clip(f.head), opLocalGet, 0, opIf, noResult, opBlock, noResult, opLocalGet, 0, opBrTable)
	out = binary.AppendUvarint(out, uint64(len(f.table)-1))
	for _, segment := range f.table {
		label := uint64(0)
		if f.entered[segment] {
			label = segment + 2
		}
		out = binary.AppendUvarint(out, label)
	}
	return append(append(out, opEnd, opUnreachable, opEnd, opEnd), code...)
}

// segments returns the code behind the table with direct jumps, and notes which segments are entered through the table.
func (f *function) segments() (out []byte) {
	segments := uint64(len(f.entered))
	segment, depth := uint64(0), uint64(0) // depth counts the blocks that are open within the segment
	f.entered[0] = true
	for i := 0; i < len(f.code); i++ {
		in := f.code[i]
		target, jumps := f.jumpAt(i, depth+segments-1-segment)
		switch {
		case segment == segments: // behind the last one
		case jumps && target > segment:
			label := depth + target - segment - 1
			if i > 0 && f.code[i-1].is(opIf, noResult) && f.code[i+3].is(opEnd) {
				out = binary.AppendUvarint(append(out[:len(out)-2], opBrIf), label-1)
				depth, i = depth-1, i+3
			} else {
				out = binary.AppendUvarint(append(out, opBr), label)
				i += 2
			}
			continue
		case jumps:
			f.entered[target] = true
		case in[0] == opBlock || in[0] == opLoop || in[0] == opIf:
			depth++
		case in[0] == opEnd && depth > 0:
			depth--
		case in[0] == opEnd:
			if segment++; segment < segments && f.resumesAt(i) {
				f.entered[segment] = true
			}
		}
		out = append(out, in...)
	}
	return out
}

// jumpAt returns the segment to which the instructions from i on jump, if they do. Parameter loop is the label of the loop.
func (f *function) jumpAt(i int, loop uint64) (segment uint64, ok bool) {
	c := f.code[i:]
	if !f.loops || len(c) < 4 || c[0][0] != opI32Const || !c[1].is(opLocalSet, 0) || c[2][0] != opBr || c[2].operands().uint() != loop {
		return 0, false
	}
	return f.table[min(uint64(c[0].operands().int()), uint64(len(f.table)-1))], true
}

// resumesAt reports whether a goroutine may be resumed behind the end of a segment, which is instruction i. That happens behind a
// call, which ends with a branch for goroutines that block. After a panic it happens before the call of the deferred functions,
// which begins by making room for its return address, possibly after a nop that marks a statement.
func (f *function) resumesAt(i int) bool {
	c := f.code[i+1:]
	for len(c) > 0 && c[0].is(opNop) {
		c = c[1:]
	}
	return i > 0 && f.code[i-1][0] == opBrIf || len(c) > 2 && c[0].is(opLocalGet, 1) && c[1].is(opI32Const, 8) && c[2].is(opI32Sub)
}
