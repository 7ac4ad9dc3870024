package conform

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Generate is deterministic, and different seeds produce different scripts.
func TestScriptGenerationIsDeterministic(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(300) {
		s := Generate(seed)
		require.Equal(t, s, Generate(seed))
		require.GreaterOrEqual(t, len(s.Calls), 4)
		seen[s.String()] = true
	}
	assert.Len(t, seen, 300)
}
