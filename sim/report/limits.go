package report

import (
	"cmp"
	"slices"

	"holdfast/sim"
)

// Page size limits. Excess items are omitted, starting with heartbeats and the items farthest from the finding. The
// page shows the number omitted.
const (
	MaxPageMessages   = 24_000
	MaxPageOperations = 4_000
	MaxPageFaults     = 1_000
	MaxPageSteps      = 12_000 // applied and commit index changes, across all members
	MaxPageLines      = 600    // lines of the summary
	maxText           = 240    // length in bytes of an operation or fault description
	maxOrder          = 400    // operations shown in an explanation
)

// distance returns the time between an interval and the finding, or 0 if they overlap. If f is nil, it returns from.
func (f *focus) distance(from, to int64) int64 {
	switch {
	case f == nil:
		return from
	case to < f.from:
		return f.from - to
	}
	return max(from-f.to, 0)
}

// nearest selects the limit lowest-ranked of n items and returns their indexes in ascending order.
func nearest(n, limit int, rank func(i int) (class int, distance int64)) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	if n <= limit {
		return all
	}
	type place struct {
		class    int
		distance int64
	}
	places := make([]place, n)
	for i := range places {
		places[i].class, places[i].distance = rank(i)
	}
	slices.SortStableFunc(all, func(a, b int) int {
		return cmp.Or(cmp.Compare(places[a].class, places[b].class), cmp.Compare(places[a].distance, places[b].distance))
	})
	kept := all[:limit]
	slices.Sort(kept)
	return kept
}

// Messages within this window around the finding have the highest priority.
const (
	wholeBefore = 3_000_000_000
	wholeAfter  = 1_000_000_000
)

// messages returns the indexes of the messages to show on the page.
func (f *focus) messages(list []sim.Message) []int {
	return nearest(len(list), MaxPageMessages, func(i int) (int, int64) {
		m := &list[i]
		d := f.distance(m.Sent, max(m.Sent, m.Arrived))
		switch {
		case f != nil && m.Sent >= f.from-wholeBefore && m.Sent <= f.to+wholeAfter:
			return 0, d
		case !idle(&m.Frame):
			return 1, d
		}
		return 2, d
	})
}

// idle reports whether a message is routine: a handshake, a heartbeat, an append response or a continuation.
func idle(s *sim.Frame) bool {
	return s.Kind == "" || s.Kind == sim.FrameHello || s.Kind == sim.FrameAppended ||
		s.Kind == sim.FrameAppend && s.Entries == 0
}
