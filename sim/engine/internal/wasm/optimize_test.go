package wasm

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tetratelabs/wazero"
)

const (
	opI32Mul  = 0x6c
	opI32RemU = 0x70
	typeI64   = 0x7e
	// scratch is a 64-bit local of the test functions.
	scratch = 2
)

// goModule returns a module that exports a function "f" with Go's structure and the given segments. The first 256 bytes
// of its memory are distinct.
func goModule(segments ...[]byte) []byte {
	var w writer
	w.emit(2, 1, typeI32, 1, typeI64, opGlobalGet, globalSP, opLocalSet, localSP, opBlock, noResult, opLoop, noResult)
	w.emit(slices.Repeat([]byte{opBlock, noResult}, len(segments))...)
	w.emit(opLocalGet, localPC, opBrTable, byte(len(segments)-1))
	for i := range segments {
		w.emit(byte(i))
	}
	for _, code := range segments {
		w.emit(opEnd)
		w.emit(code...)
	}
	w.emit(opLocalGet, localSP, opReturn, opEnd, opUnreachable, opEnd, opI32Const, 1, opEnd)
	content := make([]byte, 256)
	for i := range content {
		content[i] = byte(i)
	}
	return slices.Concat(header,
		section(1, 1, 0x60, 1, typeI32, 1, typeI32), // types
		section(3, 1, 0), // functions
		memory1,
		section(6, 1, typeI32, 1, opI32Const, 1, opEnd), // globals
		section(7, 1, 1, 'f', 0, 0),                     // exports
		section(sectionCode, section(1, w.out...)...),   // one body with its length
		dataSection(piece(string(content), 0)))
}

// requireEquivalent checks that Optimize changes the module, but not the result or the memory after a call at pc.
func requireEquivalent(t *testing.T, module []byte, pc int) {
	t.Helper()
	runtime := wazero.NewRuntimeWithConfig(t.Context(), wazero.NewRuntimeConfigInterpreter())
	defer runtime.Close(t.Context())
	call := func(module []byte) []any {
		instance, err := runtime.Instantiate(t.Context(), module)
		require.NoError(t, err)
		result, err := instance.ExportedFunction("f").Call(t.Context(), uint64(pc))
		require.NoError(t, err)
		memory, _ := instance.Memory().Read(0, 256)
		return []any{result, memory}
	}
	optimized := Optimize(module)
	require.NotEqual(t, module, optimized)
	require.Equal(t, call(module), call(optimized))
}

// randomSegments returns segments that hash their path into localSP and jump at random, and those at which a call can start.
func randomSegments(r *rand.Rand) (segments [][]byte, entries []int) {
	entries = []int{0}
	count := 2 + r.IntN(30)
	for i := range count {
		dispatch := byte(count - 1 - i)
		code := []byte{
			opLocalGet, localSP, opI32Const, 61, opI32Mul, opI32Const, byte(i), opI32Add, opLocalTee, localSP,
			opI32Const, 3, opI32RemU, opI32Eqz,
			opIf, noResult, opI32Const, byte(r.IntN(count)), opLocalSet, localPC, opBr, dispatch + 1, opEnd,
		}
		if i < count-1 && r.IntN(2) == 0 { // the end of a call that does not unwind
			code = append(code, opI32Const, 0, opBrIf, dispatch+1)
			entries = append(entries, i+1)
		}
		segments = append(segments, code)
	}
	return segments, entries
}

// Loops may overlap, and may be entered or resumed in the middle.
func TestOptimizePreservesControlFlow(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		segments, entries := randomSegments(r)
		for _, pc := range entries {
			requireEquivalent(t, goModule(segments...), pc)
		}
	}
}

func TestOptimizePreservesCopiesAndFills(t *testing.T) {
	for size := range int64(maxInlineCopy + 2) {
		var constant writer
		constant.constant(opI32Const, size)
		variable := slices.Concat(constant.out, []byte{opExtendU, opLocalSet, scratch})
		for _, code := range [][]byte{
			slices.Concat([]byte{opI32Const, 3, opI32Const, 9}, constant.out, []byte{opBulk, bulkCopy, 0, 0}),
			slices.Concat([]byte{opI32Const, 9, opI32Const, 3}, constant.out, []byte{opBulk, bulkCopy, 0, 0}),
			slices.Concat([]byte{opI32Const, 9, opI32Const, 0}, constant.out, []byte{opBulk, bulkFill, 0}),
			append(variable, opI32Const, 9, opI32Const, 0, opLocalGet, scratch, opWrap, opBulk, bulkFill, 0),
		} {
			requireEquivalent(t, goModule(code), 0)
		}
	}
}

func TestOptimizePreservesNegatedComparisons(t *testing.T) {
	const minusOne = 0x7f
	for op := byte(opI64Eq); op <= opI64GeU; op++ {
		for _, left := range []byte{minusOne, 0, 1, 2} {
			requireEquivalent(t, goModule([]byte{opI64Const, left, opI64Const, 1, op, opI32Eqz, opLocalSet, localSP}), 0)
		}
	}
}

func TestOptimizeIgnoresUnsupportedFunctions(t *testing.T) {
	for name, module := range map[string][]byte{
		"an unknown instruction":      goModule([]byte{opVector}),
		"a branch that is not a jump": goModule([]byte{opBr, 0}, nil),
		"truncated":                   goModule(nil)[:50],
	} {
		assert.Equal(t, module, Optimize(module), name)
	}
}

// Optimize never panics or modifies its input.
func FuzzOptimize(f *testing.F) {
	segments, _ := randomSegments(rand.New(rand.NewPCG(1, 2)))
	f.Add(goModule(segments...))
	f.Fuzz(func(t *testing.T, module []byte) {
		before := slices.Clone(module)
		Optimize(module)
		assert.Equal(t, before, module)
	})
}
