package wasm

import (
	"encoding/binary"
	"slices"
)

// writer encodes a function with structured control flow.
type writer struct {
	f       *function
	out     []byte
	scopes  []scope // the blocks and loops that enclose the current segment, outermost first
	current int     // the segment that is being written
	depth   int     // blocks that are open within the segment
	// failures holds the distinct calls that the function makes when a check fails.
	failures []failure
}

// span is the range of segments [from, to): a single segment or a loop.
type span struct{ from, to int }

// scope is an open block or loop. A branch to it continues at the start of the span.
type scope struct {
	span
	loop bool
}

// failure is the call that follows a failed nil check or stack check. It always unwinds the stack.
type failure struct {
	callee int
	caller int64 // the return address, without the bits of pcMask
}

const (
	// maxFailures is the number of callees for failed checks: one panics, and one grows the stack.
	maxFailures = 2
	// maxLinearSearch is the number of entry points above which a dispatch uses binary search.
	maxLinearSearch = 4
)

func (w *writer) emit(b ...byte) { w.out = append(w.out, b...) }

// indexed emits a byte, usually an opcode, and an unsigned operand.
func (w *writer) indexed(op byte, index int) {
	w.out = binary.AppendUvarint(append(w.out, op), uint64(index))
}

// constant emits an opcode and a signed operand, which must not be negative.
func (w *writer) constant(op byte, value int64) {
	w.emit(op)
	for ; value >= 0x40; value >>= 7 {
		w.emit(byte(value) | 0x80)
	}
	w.emit(byte(value))
}

// function returns the new body of f, which is valid until the next call. The segments are enclosed by a block that is
// exited to unwind the stack, and by one block for each failure.
func (w *writer) function(f *function) []byte {
	w.f = f
	w.failures = w.failures[:0]
	w.out = binary.AppendUvarint(w.out[:0], f.localGroups+1)
	w.emit(f.localTypes...)
	w.emit(scratchLocals, typeI32, opGlobalGet, globalSP, opLocalSet, localSP)
	for range maxFailures + 1 {
		w.emit(opBlock, noResult)
	}
	w.sequence(w.parts(0, len(f.segments)))
	w.emit(opUnreachable, opEnd, opI32Const, 1, opReturn)
	for i := range maxFailures {
		w.emit(opEnd)
		if i < len(w.failures) {
			w.callFailure(w.failures[i])
		}
	}
	w.emit(opUnreachable, opEnd)
	return w.out
}

// parts divides the segments [from, to) into outermost loops and single segments.
func (w *writer) parts(from, to int) (parts []scope) {
	for from < to {
		end := w.f.segments[from].loopEnd
		part := scope{span: span{from: from, to: max(end, from+1)}, loop: end > 0}
		parts = append(parts, part)
		from = part.to
	}
	return parts
}

// enteredBefore reports whether a segment of s is entered from a segment before limit, or resumed.
func (w *writer) enteredBefore(s span, limit int) bool {
	for i := s.from; i < s.to; i++ {
		if w.f.segments[i].firstSource < limit {
			return true
		}
	}
	return false
}

// sequence writes the body of the function or of a loop. A block ends before each part that is a target of branches.
// WebAssembly cannot branch into a body, so code that enters it sets localPC, and the body starts with a dispatch.
func (w *writer) sequence(parts []scope) {
	var entries []span
	for _, part := range slices.Backward(parts[1:]) {
		if w.enteredBefore(part.span, part.from) {
			w.open(opBlock, part.span)
		}
		if w.enteredBefore(part.span, parts[0].from) {
			entries = append(entries, part.span)
		}
	}
	if len(entries) > 0 {
		w.dispatchFrom(entries)
	}
	for i, part := range parts {
		if i > 0 && part.loop {
			w.setPC(w.f.segments[part.from].pc)
		}
		if i > 0 && w.enteredBefore(part.span, part.from) {
			w.close()
		}
		if part.loop {
			w.loop(part.span)
		} else {
			w.segment(part.from)
		}
	}
}

func (w *writer) loop(s span) {
	w.open(opLoop, s)
	head := scope{span: span{from: s.from, to: s.from + 1}}
	w.sequence(slices.Insert(w.parts(head.to, s.to), 0, head))
	w.close()
}

func (w *writer) open(op byte, s span) {
	w.emit(op, noResult)
	w.scopes = append(w.scopes, scope{span: s, loop: op == opLoop})
}

func (w *writer) close() {
	w.emit(opEnd)
	w.scopes = w.scopes[:len(w.scopes)-1]
}

// dispatchFrom branches to the entry that localPC selects, or falls through if localPC precedes all entries. The entries
// are in descending order.
func (w *writer) dispatchFrom(entries []span) {
	last := entries[len(entries)-1]
	w.comparePC(last)
	w.emit(opIf, noResult)
	w.depth++
	for len(entries) > maxLinearSearch {
		half := len(entries) / 2
		w.dispatchFrom(entries[:half])
		entries = entries[half:]
	}
	for _, entry := range entries[:len(entries)-1] {
		w.comparePC(entry)
		w.indexed(opBrIf, w.label(entry.from, false))
	}
	w.indexed(opBr, w.label(last.from, false))
	w.depth--
	w.emit(opEnd)
}

// comparePC tests whether localPC is at or after the start of s.
func (w *writer) comparePC(s span) {
	w.emit(opLocalGet, localPC)
	w.constant(opI32Const, int64(w.f.segments[s.from].pc))
	w.emit(opI32GeU)
}

func (w *writer) setPC(pc int) {
	w.constant(opI32Const, int64(pc))
	w.emit(opLocalSet, localPC)
}

// label returns the label of the innermost loop or block that leads to the target segment.
func (w *writer) label(target int, loop bool) int {
	label := w.depth
	for _, s := range slices.Backward(w.scopes) {
		if s.loop == loop && s.from <= target && target < s.to {
			break
		}
		label++
	}
	return label
}

func (w *writer) unwindLabel() int { return w.depth + len(w.scopes) }

func (w *writer) segment(index int) {
	w.current = index
	for code := w.f.segments[index].code; len(code) > 0; {
		n := w.replace(code)
		if n == 0 {
			w.copy(code[0])
			n = 1
		}
		code = code[n:]
	}
}

// replace writes a replacement for the first instructions of code. Like the methods that it calls, it returns the number
// of instructions that it has replaced, which is 0 if it has written nothing.
func (w *writer) replace(code []instruction) int {
	switch code[0][0] {
	case opNop:
		return 1
	case opIf:
		if target, ok := w.f.jumpTarget(code[1:]); ok && startsWith(code[4:], opEnd) {
			w.jump(opBrIf, target)
			return 5
		}
		return w.check(code)
	case opI32Const:
		if target, ok := w.f.jumpTarget(code); ok {
			w.jump(opBr, target)
			return 3
		}
		return w.bulkMemory(code)
	case opLocalGet:
		return w.stackStore(code)
	}
	return w.comparison(code)
}

// copy writes an instruction as it is, except for the label of a branch that unwinds the stack.
func (w *writer) copy(in instruction) {
	switch in[0] {
	case opBlock, opLoop, opIf:
		w.depth++
	case opEnd:
		w.depth--
	case opBr, opBrIf:
		if int(in.operands().uint()) >= w.depth {
			w.indexed(in[0], w.unwindLabel())
			return
		}
	}
	w.emit(in...)
}

// jump branches to a segment. The compiler drops the assignment to localPC unless the branch leads to a dispatch.
func (w *writer) jump(op byte, target int) {
	w.setPC(w.f.segments[target].pc)
	w.indexed(op, w.label(target, target <= w.current))
}

// failedCheck is the code for a failed nil check or stack check. Go emits no other conditional calls that can unwind.
var failedCheck = []byte{
	opIf,
	opLocalGet, opI32Const, opI32Sub, opLocalTee, opGlobalSet, // reserve a stack slot
	opLocalGet, opI64Const, opI64Store, // store the return address
	opI32Const, opCall, opGlobalGet, opLocalSet, opBrIf,
	opEnd,
}

// check replaces the code for a failed check with a branch to a call that all such checks share.
func (w *writer) check(code []instruction) int {
	if !startsWith(code, failedCheck...) {
		return 0
	}
	address := code[slices.Index(failedCheck, opI64Const)].operands().int()
	callee := code[slices.Index(failedCheck, opCall)].operands().uint()
	call := failure{callee: int(callee), caller: address &^ pcMask}
	if !slices.Contains(w.failures, call) {
		if len(w.failures) == maxFailures {
			return 0
		}
		w.failures = append(w.failures, call)
	}
	w.setPC(int(address & pcMask))
	w.indexed(opBrIf, w.unwindLabel()+1+slices.Index(w.failures, call))
	return len(failedCheck)
}

// callFailure makes a call with the return address that check has left in localPC.
func (w *writer) callFailure(call failure) {
	w.emit(opGlobalGet, globalSP, opI32Const, 8, opI32Sub, opLocalTee, localSP, opGlobalSet, globalSP)
	w.emit(opLocalGet, localSP, opLocalGet, localPC, opExtendU)
	w.constant(opI64Const, call.caller)
	w.emit(opI64Add, opI64Store, 0, 0, opI32Const, 0)
	w.indexed(opCall, call.callee)
	w.emit(opReturn)
}
