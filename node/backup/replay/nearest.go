package replay

import (
	"errors"
	"slices"
)

// Nearest describes how close the files of a lineage come to a target, according to their names.
type Nearest struct {
	// After is the first known point that is later than the target, and Before is the last recoverable one that precedes
	// After. Either is zero if there is none.
	Before, After Point
	// Exact is set if the target itself is recoverable, and Ambiguous if it is a time that the clocks passed more than once.
	Exact, Ambiguous bool
}

// Nearest locates a target without reading a file.
func (l *Lineage) Nearest(target Target) (n Nearest) {
	_, err := l.locate(target)
	n.Exact = err == nil
	_, n.Ambiguous = errors.AsType[*AmbiguousTimeError](err)
	points := l.outline()
	if i := slices.IndexFunc(points, target.precedes); i >= 0 {
		n.After = points[i]
		points = points[:i]
	}
	ranges := l.Ranges()
	for _, p := range slices.Backward(points) {
		recoverable := slices.ContainsFunc(ranges, func(r Range) bool { return r.Contains(Target{Index: p.Index}) })
		// Data that an operator chose to replace is no substitute for a later state.
		replaced := slices.ContainsFunc(l.Snapshots, func(s Snapshot) bool { return s.Kind == BeforeRestore && s.Point == p })
		if recoverable && (n.Exact || !replaced) {
			n.Before = p
			break
		}
	}
	return n
}
