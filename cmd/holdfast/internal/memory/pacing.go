package memory

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// headroomBytes is how much the heap grows between two collections, as far as the two percentages allow.
	headroomBytes = 48 << 20
	minGCPercent  = 25
	maxGCPercent  = 400
)

// PaceCollector adjusts GOGC to the live heap after every garbage collection, unless the environment sets it. Call it
// once.
//
// By default, the heap doubles between collections. The live heap of a large store is mostly its data, so that wastes
// as much memory as the data takes. A small store, on the other hand, is collected many times per second to save a few
// megabytes.
func PaceCollector() {
	if os.Getenv("GOGC") == "" {
		pace(100)
	}
}

// pace sets GOGC if it should differ from its current value, and arranges to be called after the next collection.
func pace(current int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := gcPercent(live[0].Value.Uint64())
	if percent != current {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(garbage), pace, percent)
}

// garbage is an object that the next collection frees. It contains a pointer, because the runtime combines small objects
// without pointers, and may then never free them.
type garbage struct{ _ *byte }

// gcPercent returns GOGC for a live heap of the given size in bytes.
func gcPercent(liveBytes uint64) int {
	percent := 100 * headroomBytes / max(liveBytes, 1)
	return int(min(max(percent, minGCPercent), maxGCPercent))
}
