//go:build gate

package engine

import (
	"testing"

	"holdfast/sim/engine/internal/wasm"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tetratelabs/wazero"
)

// The optimized guest executes the same steps as the original, even when it recovers from a panic.
func TestOptimizedGuestPreservesTrace(t *testing.T) {
	guest, err := testGuest()
	require.NoError(t, err)
	code, image := wasm.SplitImage(guest)
	require.NotEmpty(t, image, "Go writes data in another form now")
	require.Less(t, len(wasm.Optimize(code)), len(code), "Go writes functions in another form now")
	got := playMixed(t, 11, nil, nil, nil)
	r, err := sharedRuntime()
	require.NoError(t, err)
	defer func(optimized wazero.CompiledModule) { r.modules[0].compiled = optimized }(r.modules[0].compiled)
	r.modules[0].compiled, err = r.runtime.CompileModule(t.Context(), code)
	require.NoError(t, err)
	assert.Equal(t, got.Hash(), playMixed(t, 11, nil, nil, nil).Hash())
}
