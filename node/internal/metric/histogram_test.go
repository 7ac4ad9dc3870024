package metric

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
)

func TestHistogramCountsValuesInTheirBuckets(t *testing.T) {
	h := Recorder{bounds: []uint64{1, 10, 100}}
	for _, v := range []uint64{0, 1, 2, 10, 11, 100, 101, 1 << 40} {
		h.Observe(v)
	}
	h.ObserveDuration(-time.Second)
	require.Equal(t, Histogram{Bounds: []uint64{1, 10, 100}, Counts: []uint64{3, 2, 2, 2}, Sum: 225 + 1<<40}, h.Read())
	for _, bounds := range [][]uint64{TimeBounds, CommandBounds, ByteBounds} {
		require.LessOrEqual(t, len(bounds), maxBounds)
		require.IsIncreasing(t, bounds)
	}
	require.EqualValues(t, kernel.MaxCommandsPerEntry, CommandBounds[len(CommandBounds)-1])
	require.EqualValues(t, kernel.MaxBatchEntryBytes, ByteBounds[len(ByteBounds)-1])
	require.Zero(t, testing.AllocsPerRun(100, func() { h.Observe(50) }))
}
