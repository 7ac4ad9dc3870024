package wasm

const (
	// scratchLocals is the number of 32-bit locals that are added to each function.
	scratchLocals = 2
	vectorBytes   = 16
	// maxInlineCopy is the size of the largest copy that goes through vector registers.
	maxInlineCopy = 8 * vectorBytes
)

// negated holds the opposite of each 64-bit comparison.
var negated = [256]byte{
	opI64Eq: opI64Ne, opI64Ne: opI64Eq,
	opI64LtS: opI64GeS, opI64GeS: opI64LtS,
	opI64LtU: opI64GeU, opI64GeU: opI64LtU,
	opI64GtS: opI64LeS, opI64LeS: opI64GtS,
	opI64GtU: opI64LeU, opI64LeU: opI64GtU,
}

// comparison merges a comparison with the negations that follow it. wazero would compute each result in a register.
func (w *writer) comparison(code []instruction) int {
	op := code[0][0]
	if op == opI64Eqz {
		w.emit(opI64Const, 0)
		op = opI64Eq
	}
	if negated[op] == 0 {
		return 0
	}
	for n := 1; ; op = negated[op] {
		switch {
		case startsWith(code[n:], opI32Eqz):
			n++
		case startsWith(code[n:], opExtendU, opI64Eqz):
			n += 2
		default:
			w.emit(op)
			return n
		}
	}
}

// stackAddress computes the address of a stack slot in 64 bits.
var stackAddress = []byte{opLocalGet, opExtendU, opI64Const, opI64Add, opWrap}

// stackStore moves the offset of a stack slot into the instruction that stores a simple value there. Go passes all
// arguments and results this way.
func (w *writer) stackStore(code []instruction) int {
	if !startsWith(code, stackAddress...) || !code[0].is(opLocalGet, localSP) {
		return 0
	}
	offset := code[2].operands().int()
	rest := code[len(stackAddress):]
	n := simpleValue(rest)
	if offset < 0 || n == 0 || rest[n][0] < opI32Store || rest[n][0] > opI64Store32 {
		return 0
	}
	w.emit(opLocalGet, localSP)
	for _, in := range rest[:n] {
		w.emit(in...)
	}
	store := rest[n].operands()
	alignment := store.byte()
	w.emit(rest[n][0])
	w.indexed(alignment, int(store.uint())+int(offset))
	return len(stackAddress) + n + 1
}

// simpleValue returns the number of leading instructions that compute one value from locals, constants and memory. It
// returns 0 if there are none, or if no instruction follows them.
func simpleValue(code []instruction) int {
	values := 0
	for i, in := range code {
		switch op := in[0]; {
		case op == opLocalGet || op == opI64Const:
			values++
		case values > 1 && op == opI64Add:
			values--
		case values > 0 && (op == opWrap || op == opExtendU || op >= opI32Load && op <= opI64Load32U):
		case values == 1:
			return i
		default:
			return 0
		}
	}
	return 0
}

// bulkMemory replaces memory.copy and memory.fill with vector instructions. wazero calls memmove for a copy, and calls it
// repeatedly for a fill, which is slow for the small sizes of most Go values.
func (w *writer) bulkMemory(code []instruction) int {
	first := code[0].operands().int()
	switch {
	case startsWith(code, opI32Const, opBulk) && code[1][1] == bulkCopy && first >= vectorBytes && first <= maxInlineCopy:
		w.copyMemory(int(first))
		return 2
	case first != 0:
		return 0
	case startsWith(code, opI32Const, opI32Const, opBulk) && code[2][1] == bulkFill &&
		code[1].operands().int() >= vectorBytes:
		w.emit(code[1]...)
		w.clearMemory()
		return 3
	case startsWith(code, opI32Const, opLocalGet, opWrap, opBulk) && code[3][1] == bulkFill:
		w.clearAnySize(code[1])
		return 4
	}
	return 0
}

// copyMemory copies size bytes, given the destination and the source on the stack. They may overlap, so all loads precede
// the stores.
func (w *writer) copyMemory(size int) {
	to := w.f.locals
	from := w.f.locals + 1
	w.indexed(opLocalSet, from)
	w.indexed(opLocalSet, to)
	vectors := (size + vectorBytes - 1) / vectorBytes
	for i := range vectors {
		w.indexed(opLocalGet, to)
		w.indexed(opLocalGet, from)
		w.vector(vectorLoad, min(i*vectorBytes, size-vectorBytes))
	}
	for i := vectors - 1; i >= 0; i-- {
		w.vector(vectorStore, min(i*vectorBytes, size-vectorBytes))
	}
}

// clearMemory zeroes at least vectorBytes, given the address and the size on the stack. It proceeds from the end.
func (w *writer) clearMemory() {
	address := w.f.locals
	size := w.f.locals + 1
	w.indexed(opLocalSet, size)
	w.indexed(opLocalTee, address)
	w.storeZeros()
	w.emit(opLoop, noResult)
	w.indexed(opLocalGet, size)
	w.emit(opI32Const, vectorBytes, opI32Sub)
	w.indexed(opLocalTee, size)
	w.indexed(opLocalGet, address)
	w.emit(opI32Add)
	w.storeZeros()
	w.indexed(opLocalGet, size)
	w.emit(opI32Const, vectorBytes, opI32GtU, opBrIf, 0, opEnd)
}

// clearAnySize zeroes memory, given the address on the stack and an instruction that loads the 64-bit size.
func (w *writer) clearAnySize(size instruction) {
	address := w.f.locals
	w.indexed(opLocalSet, address)
	w.emit(size...)
	w.emit(opWrap, opI32Const, vectorBytes, opI32GeU, opIf, noResult)
	w.indexed(opLocalGet, address)
	w.emit(size...)
	w.emit(opWrap)
	w.clearMemory()
	w.emit(opElse)
	w.indexed(opLocalGet, address)
	w.emit(opI32Const, 0)
	w.emit(size...)
	w.emit(opWrap, opBulk, bulkFill, 0, opEnd)
}

func (w *writer) storeZeros() {
	var zeros [vectorBytes]byte
	w.emit(opVector, vectorConst)
	w.emit(zeros[:]...)
	w.vector(vectorStore, 0)
}

// vector emits an unaligned vector load or store.
func (w *writer) vector(op byte, offset int) {
	w.emit(opVector, op)
	w.indexed(0, offset)
}
