//go:build gate && !race

package kernel

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A default run has over 100,000 operations.
func TestStateMatchesModelInLongRuns(t *testing.T) {
	steps := flag.Lookup("rapid.steps")
	if steps.Value.String() == steps.DefValue {
		require.NoError(t, steps.Value.Set("520"))
		defer func() { require.NoError(t, steps.Value.Set(steps.DefValue)) }()
	}
	operations := compareWithModel(t)
	if steps.Value.String() == "520" && flag.Lookup("rapid.checks").Value.String() == "100" {
		assert.Greater(t, operations, 100_000)
	}
}
