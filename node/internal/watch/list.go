package watch

import "slices"

// list is an unordered set of watches with removal in O(1). Its order does not depend on map iteration, so simulations
// are repeatable.
type list[W listed] []W

// shrinkFactor limits the capacity of a list to this multiple of its length, so that a few watches cannot retain the
// memory of many.
const shrinkFactor = 4

// listed is a watch that is in at most one list of its type.
type listed interface {
	// listSlot returns the field that holds the watch's position in its list.
	listSlot() *int
}

// with returns the list with w added.
func (l list[W]) with(w W) list[W] {
	*w.listSlot() = len(l)
	return append(l, w)
}

// without returns the list with w removed. The last element takes its place.
func (l list[W]) without(w W) list[W] {
	slot := *w.listSlot()
	last := len(l) - 1
	l[slot] = l[last]
	*l[slot].listSlot() = slot
	clear(l[last:]) // lets the watch be garbage collected
	if last < cap(l)/shrinkFactor {
		return slices.Clone(l[:last])
	}
	return l[:last]
}
