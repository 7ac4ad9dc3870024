//go:build wasip1

package main

import (
	"math"
	"slices"

	"holdfast/jepsen"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/sim/internal/note"
)

// stampReporter reports the times and authors in a member's v3 history.
type stampReporter struct {
	reported int64 // the last revision
}

// applied must be called after the Commit note of each entry and each loaded snapshot. It reports the new revisions, or all
// versions of a snapshot.
func (r *stampReporter) applied(a node.AppliedState) {
	keys := a.State.V3().Keys
	if a.Restored {
		r.reported = 0
	}
	if keys.Revision() == r.reported {
		return
	}
	var stamps []jepsen.Stamp
	for e := range keys.Versions(mvcc.All, r.reported, math.MaxInt64, func(mvcc.Event) bool { return true }) {
		stamp := jepsen.Stamp{Revision: e.KV.Mod, UnixMilli: e.KV.Stamp.UnixMilli}
		if e.KV.Stamp.Author != nil {
			stamp.Author = *e.KV.Stamp.Author
		}
		stamps = append(stamps, stamp)
	}
	r.reported = keys.Revision()
	sendJSON(note.Stamps, slices.Compact(stamps))
}
