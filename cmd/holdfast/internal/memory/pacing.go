package memory

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const (
	// headroomBytes is how much the heap grows between two collections, as far as the two percentages allow.
	headroomBytes = 48 << 20
	minGCPercent  = 25
	maxGCPercent  = 400
)

// Pacer adjusts GOGC, unless the environment sets it. The soft memory limit applies regardless. Its methods are safe for
// concurrent use.
type Pacer struct {
	fixed bool // the environment sets GOGC

	mu      sync.Mutex
	percent int // the current GOGC
	loading bool
}

// PaceCollector adjusts GOGC to the live heap after every garbage collection. Call it once.
//
// By default, the heap doubles between collections. The live heap of a large store is mostly its data, so that wastes
// as much memory as the data takes. A small store, on the other hand, is collected many times per second to save a few
// megabytes.
func PaceCollector() *Pacer {
	p := &Pacer{fixed: os.Getenv("GOGC") != ""}
	p.run()
	return p
}

// run adjusts GOGC, and arranges to be called after the next collection.
func (p *Pacer) run() {
	p.adjust()
	runtime.AddCleanup(new(garbage), (*Pacer).run, p)
}

func (p *Pacer) adjust() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.loading {
		live, _ := readHeap()
		p.set(gcPercent(live))
	}
}

// BeginLoading makes collections rare until [Pacer.EndLoading] is called. While a store is loaded, most allocations stay
// live, so a collection scans the whole store and frees little.
func (p *Pacer) BeginLoading() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loading = true
	p.set(maxGCPercent)
}

// EndLoading resumes the usual pace. It does nothing unless it follows [Pacer.BeginLoading].
func (p *Pacer) EndLoading() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.loading {
		return
	}
	p.loading = false

	// GOGC is relative to the live heap of the last collection, which the heap has outgrown. With the usual value, the next
	// collection would be overdue, and every goroutine that allocates would wait for it. So assume that everything is live.
	live, allocated := readHeap()
	goal := allocated + allocated*uint64(gcPercent(allocated))/100
	p.set(percentForGrowth(goal-min(live, goal), live))
}

// set changes GOGC only if it differs, because a change stops all goroutines. The caller holds p.mu.
func (p *Pacer) set(percent int) {
	if !p.fixed && percent != p.percent {
		p.percent = percent
		debug.SetGCPercent(percent)
	}
}

// readHeap returns the bytes that were live at the last collection, and the bytes of all objects that are not freed yet.
func readHeap() (live, allocated uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64(), samples[1].Value.Uint64()
}

// garbage is an object that the next collection frees. It contains a pointer, because the runtime combines small objects
// without pointers, and may then never free them.
type garbage struct{ _ *byte }

// gcPercent returns GOGC for a live heap of the given size in bytes.
func gcPercent(liveBytes uint64) int { return percentForGrowth(headroomBytes, liveBytes) }

// percentForGrowth returns the GOGC within its bounds that comes closest to letting a live heap grow by the given bytes.
func percentForGrowth(growthBytes, liveBytes uint64) int {
	percent := 100 * growthBytes / max(liveBytes, 1)
	return int(min(max(percent, minGCPercent), maxGCPercent))
}
