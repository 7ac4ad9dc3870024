package memory

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyLastingHolesAreReported(t *testing.T) {
	var w holeWatch
	var reportedAt []uint64
	for collections := range uint64(40) {
		if w.observe(collections, true) {
			reportedAt = append(reportedAt, collections)
		}
		if isRefilled := collections <= 10 || collections == 30; isRefilled {
			assert.False(t, w.observe(collections, false))
		}
	}
	assert.Equal(t, []uint64{12, 16, 24, 32, 36}, reportedAt)
}
