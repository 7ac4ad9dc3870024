package replay

import (
	"cmp"
	"fmt"
	"time"

	"holdfast/kernel"
)

// displayLayout is RFC 3339 with milliseconds, the precision of the times in the log.
const displayLayout = "2006-01-02T15:04:05.000Z07:00"

// FormatTime formats a time in its own zone, with enough precision to select the same point as a [Target].
func FormatTime(t time.Time) string { return t.Format(displayLayout) }

// Point identifies the state of a cluster after a log entry.
type Point struct {
	Index kernel.LogIndex
	// Revision is the v3 revision. Entries that change no v3 key share it with the previous entry.
	Revision int64
	// Time is the leader's wall clock in the last entry or, for a snapshot, when it was taken. It is in UTC and in whole
	// milliseconds. Times are out of order where a clock was wrong.
	Time time.Time
}

// PointOf returns the point that a state has reached.
func PointOf(state *kernel.State) Point {
	return Point{Index: state.AppliedIndex(), Revision: state.V3().Keys.Revision(), Time: time.UnixMilli(state.UnixMilli()).UTC()}
}

// String returns the revision and the time. Either is a valid [Target].
func (p Point) String() string {
	return fmt.Sprintf("revision %d (%s)", p.Revision, FormatTime(p.Time))
}

// Compare orders the points of one lineage. A time may be wrong, so it only orders copies of the same state.
func (p Point) Compare(other Point) int {
	return cmp.Or(cmp.Compare(p.Index, other.Index), p.Time.Compare(other.Time))
}

// Target selects the last point that is not later than a log index, a v3 revision or a time. At most one field is set. The
// zero value selects the end of a backup.
type Target struct {
	Index    kernel.LogIndex
	Revision int64
	Time     time.Time
}

// String describes the target for a message.
func (t Target) String() string {
	switch {
	case t.Index != 0:
		return fmt.Sprintf("log index %d", t.Index)
	case t.Revision != 0:
		return fmt.Sprintf("revision %d", t.Revision)
	case !t.Time.IsZero():
		return FormatTime(t.Time)
	}
	return "the end of the backup"
}

func (t Target) isEnd() bool { return t.Index == 0 && t.Revision == 0 && t.Time.IsZero() }

// compare returns -1 if the target precedes a point, and +1 if it follows the point.
func (t Target) compare(p Point) int {
	switch {
	case t.Index != 0:
		return cmp.Compare(t.Index, p.Index)
	case t.Revision != 0:
		return cmp.Compare(t.Revision, p.Revision)
	case !t.Time.IsZero():
		return cmp.Compare(t.Time.UnixMilli(), p.Time.UnixMilli())
	}
	return +1
}

func (t Target) precedes(p Point) bool { return t.compare(p) < 0 }

// Range is a series of points that can all be recovered, including First and Last. It begins with a snapshot. If no log
// file continues that snapshot, First and Last have the same index.
type Range struct {
	First, Last Point
	// AwaitsLog is set if a later snapshot is merely ahead of the newest log file. The entries in between are then no gap: the
	// leader uploads them within a log interval, unless the log is off or the cluster is lost.
	AwaitsLog bool
}

// Contains reports whether a target is in the range. It returns false for the zero Target.
func (r Range) Contains(t Target) bool { return t.compare(r.First) >= 0 && t.compare(r.Last) <= 0 }
