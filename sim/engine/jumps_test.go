//go:build gate

package engine

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tetratelabs/wazero"
)

// oneFunction returns a module whose code section has one function.
func oneFunction(parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	return slices.Concat(header, section(sectionCode, append([]byte{1, byte(len(body))}, body...)...), custom)
}

// A function of five segments.
var (
	functionHead = append([]byte{0, opBlock, noResult, opLoop, noResult}, slices.Repeat([]byte{opBlock, noResult}, 5)...)
	aCall        = []byte{0x10, 7, opBrIf, 3, opEnd}
	jumpBack     = []byte{opI32Const, 1, opLocalSet, 0, opBr, 1, opEnd}
	functionTail = []byte{opEnd, opUnreachable, opEnd, opI32Const, 1, opEnd}
	withJumps    = oneFunction(functionHead, []byte{opLocalGet, 0, opBrTable, 4, 0, 1, 2, 3, 4, opEnd},
		[]byte{opI32Const, 2, opLocalSet, 0, opBr, 4, opEnd},
		[]byte{opLocalGet, 2, opIf, noResult, opI32Const, 4, opLocalSet, 0, opBr, 4, opEnd, opEnd},
		aCall, jumpBack, functionTail)
)

// Forward jumps become branches. The table keeps the entry point, backward jump targets and resume points.
func TestForwardJumpsBecomeBranches(t *testing.T) {
	assert.Equal(t, oneFunction(functionHead,
		[]byte{
			opLocalGet, 0, opIf, noResult, opBlock, noResult, opLocalGet, 0, opBrTable, 4, 2, 3, 0, 5, 0, opEnd,
			opUnreachable, opEnd, opEnd,
		},
		[]byte{opBr, 1, opEnd},
		[]byte{opLocalGet, 2, opBrIf, 2, opEnd},
		aCall, jumpBack, functionTail), directJumps(withJumps))
	for name, module := range map[string][]byte{
		"no table":       oneFunction(functionHead, functionTail),
		"too few blocks": oneFunction(functionHead, []byte{opLocalGet, 0, opBrTable, 1, 0, 9, opEnd}, functionTail),
		"an unknown instruction": oneFunction(functionHead, []byte{opLocalGet, 0, opBrTable, 1, 0, 4, opEnd, 0xfd},
			functionTail),
		"cut off": withJumps[:40],
	} {
		assert.Equal(t, module, directJumps(module), name)
	}
}

// The rewritten guest executes the same steps as the original, even when it recovers from a panic.
func TestDirectJumpsPreserveTrace(t *testing.T) {
	code, _ := splitImage(TestGuest)
	require.Less(t, len(directJumps(code)), len(code), "Go writes functions in another form now")
	got := playMixed(t, 11, nil, nil, nil)
	r, err := sharedRuntime()
	require.NoError(t, err)
	defer func(direct wazero.CompiledModule) { r.modules[0].compiled = direct }(r.modules[0].compiled)
	r.modules[0].compiled, err = r.runtime.CompileModule(t.Context(), code)
	require.NoError(t, err)
	assert.Equal(t, got.Hash(), playMixed(t, 11, nil, nil, nil).Hash())
}

// directJumps never panics or modifies its input.
func FuzzDirectJumps(f *testing.F) {
	f.Add(withJumps)
	f.Fuzz(func(t *testing.T, module []byte) {
		before := slices.Clone(module)
		directJumps(module)
		assert.Equal(t, before, module)
	})
}
