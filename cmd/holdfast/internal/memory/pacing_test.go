package memory

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestGCPercentFallsAsHeapGrows(t *testing.T) {
	for liveBytes, want := range map[uint64]int{0: maxGCPercent, headroomBytes: 100, 1 << 30: minGCPercent} {
		assert.Equal(t, want, gcPercent(liveBytes), "%d bytes", liveBytes)
	}
}
