package sim

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each process has its own delay rate, and the rates span all orders of magnitude.
func TestDelayRateVariesPerProcess(t *testing.T) {
	drawn := map[string]bool{}
	for incarnation := range 200 {
		drawn[draws(7).delays(life(1, incarnation))] = true
	}
	assert.Len(t, drawn, maxDelayShift-minDelayShift)
	for share := range drawn {
		n, err := strconv.Atoi(share)
		require.NoError(t, err)
		assert.True(t, n >= 1<<minDelayShift && n < 1<<maxDelayShift, share)
	}
}
