package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestGCPercentFallsAsHeapGrows(t *testing.T) {
	for liveBytes, want := range map[uint64]int{0: maxGCPercent, headroomBytes: 100, 1 << 30: minGCPercent} {
		assert.Equal(t, want, gcPercent(liveBytes), "%d bytes", liveBytes)
	}
}

func TestPacerCollectsRarelyOnlyWhileLoading(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	const partBytes = 4 * headroomBytes
	p := new(Pacer)

	p.BeginLoading()
	store := [][]byte{make([]byte, partBytes)}
	runtime.GC()
	p.adjust()
	assert.EqualValues(t, maxGCPercent, readMetric("/gc/gogc:percent"))

	store = append(store, make([]byte, partBytes))
	p.EndLoading()
	assert.InEpsilon(t, 2*partBytes*(100+minGCPercent)/100, readMetric("/gc/heap/goal:bytes"), 0.1,
		"the next collection is neither overdue nor far away")

	runtime.GC()
	p.adjust()
	assert.EqualValues(t, minGCPercent, readMetric("/gc/gogc:percent"))

	store = append(store, make([]byte, partBytes/4))
	p.EndLoading()
	assert.EqualValues(t, minGCPercent, readMetric("/gc/gogc:percent"), "a second call has no effect")
	runtime.KeepAlive(store)
}

func TestPacerKeepsGOGCOfEnvironment(t *testing.T) {
	const percent = 77
	defer debug.SetGCPercent(debug.SetGCPercent(percent))
	t.Setenv("GOGC", "77")

	p := PaceCollector()
	p.BeginLoading()
	assert.EqualValues(t, percent, readMetric("/gc/gogc:percent"))
	p.EndLoading()
	assert.EqualValues(t, percent, readMetric("/gc/gogc:percent"))
}

func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
