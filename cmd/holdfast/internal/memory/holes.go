package memory

// holeWatch detects fragmentation. Each collection leaves holes in the heap's pages, but new objects usually fill them before the
// next one. Holes that outlast a whole cycle have a size that is no longer allocated.
type holeWatch struct {
	since   uint64 // the number of collections when the holes were last small, or were reported
	reports uint   // since they were last small
}

// observe records a measurement, and reports whether the holes have stayed large. If that continues, it waits twice as long
// for each further report, because the remedy has not helped.
func (w *holeWatch) observe(collections uint64, large bool) bool {
	if !large {
		*w = holeWatch{since: collections}
		return false
	}
	if collections-w.since < 2<<w.reports {
		return false
	}
	w.since = collections
	w.reports++
	return true
}
