package replica

import (
	"iter"
	"math"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
)

// ClockTolerance is how far the clocks may disagree about the time of a revision. If they disagree by more, the moments
// between their readings are ambiguous.
const ClockTolerance = 3 * time.Second

// Clocks is a simultaneous reading of the clocks that relate a time to the v3 history.
//
// Cluster time measures the age of a revision exactly within the current clock session. It omits the time between two
// sessions, which includes downtime and any idle time before it. Only wall clocks can supply that, so the ages of older
// revisions are as uncertain as those clocks.
type Clocks struct {
	// Now is the cluster time that a new entry would have, and SessionStart is the time at which its session began.
	Now, SessionStart clustertime.Time
	// UnixMilli is the leader's wall clock, and Step is how far that clock was set forward during the session.
	UnixMilli int64
	Step      time.Duration
	// Behind and Ahead are how far any other wall clock is behind the leader's, and ahead of it. Neither is negative.
	Behind, Ahead time.Duration
	// Skew is how far the members' clocks may have differed when they stamped the revisions up to SkewedRevision.
	Skew           time.Duration
	SkewedRevision int64
}

// Compare includes another wall clock in Behind and Ahead, given how far it is ahead of the leader's.
func (c *Clocks) Compare(ahead time.Duration) {
	c.Behind = max(c.Behind, min(ahead, 0).Abs())
	c.Ahead = max(c.Ahead, ahead)
}

// RevisionAt returns the range of revisions that may have been current at a wall-clock time, which may have been read
// from a stamp or from any clock. It is the single revision that the stamps indicate, unless a clock contradicts them by
// more than ClockTolerance. Revision 0 stands for everything before the history. The cost grows with the size of the history.
func (c Clocks) RevisionAt(v kernel.V3, unixMilli int64) (oldest, newest int64) {
	return c.locate(v, unixMilli, func(r mvcc.Timing) int64 { return r.UnixMilli })
}

// RevisionAgo is like RevisionAt, for a duration before now. Within the current clock session, no wall clock affects it.
func (c Clocks) RevisionAgo(v kernel.V3, ago time.Duration) (oldest, newest int64) {
	c.Behind = 0
	c.Ahead = 0
	return c.locate(v, c.UnixMilli-ago.Milliseconds(), func(r mvcc.Timing) int64 {
		if r.Time > int64(c.SessionStart) {
			return c.byClusterTime(r)
		}
		return min(r.UnixMilli, c.byClusterTime(r))
	})
}

// locate finds the revision that was current at a time according to date. It extends that revision to a range, which
// includes the changes that date may have put on the wrong side of the time.
func (c Clocks) locate(v kernel.V3, at int64, date func(mvcc.Timing) int64) (oldest, newest int64) {
	tolerance := ClockTolerance.Milliseconds()

	// Correct clocks never lower the offset between stamps and cluster time. If it falls, either side may be wrong, so a
	// revision is also dated by the highest offset before it, and by the lowest one after it.
	highest := int64(math.MinInt64)
	for r := range c.timings(v, false) {
		if date(r) > at {
			break
		}
		highest = max(highest, offsetOf(r))
		if _, latest := c.bounds(r, highest); oldest == newest && latest+c.Ahead.Milliseconds() <= max(at, date(r)+tolerance) {
			oldest = r.Revision
		}
		newest = r.Revision
	}

	lowest := int64(math.MaxInt64)
	for r := range c.timings(v, true) {
		if r.Revision <= newest {
			break
		}
		if r.Time <= int64(c.SessionStart) {
			lowest = min(lowest, offsetOf(r))
		}
		earliest, _ := c.bounds(r, lowest)
		isOutOfOrder := date(r) < at-tolerance
		if isOutOfOrder || earliest-c.Behind.Milliseconds() <= min(at, max(at, date(r))-tolerance) {
			return oldest, r.Revision
		}
	}
	return oldest, newest
}

// byClusterTime returns when a revision was created, on the leader's clock, if no time has passed between sessions.
func (c Clocks) byClusterTime(r mvcc.Timing) int64 {
	return c.UnixMilli - time.Duration(int64(c.Now)-r.Time).Milliseconds()
}

// bounds returns the earliest and the latest time at which a revision may have been created, on the leader's clock as it
// is set now. otherOffset is the result of offsetOf for another revision whose stamp may be the more accurate one.
func (c Clocks) bounds(r mvcc.Timing, otherOffset int64) (earliest, latest int64) {
	byClusterTime := c.byClusterTime(r)
	if r.Time > int64(c.SessionStart) {
		return byClusterTime, byClusterTime
	}

	var skew int64
	if r.Revision <= c.SkewedRevision {
		skew = c.Skew.Milliseconds()
	}
	errorByOther := otherOffset - offsetOf(r)
	earliest = r.UnixMilli + min(-skew, c.Step.Milliseconds(), errorByOther)
	latest = r.UnixMilli + max(skew, c.Step.Milliseconds(), errorByOther)
	if earliest > byClusterTime+ClockTolerance.Milliseconds() {
		earliest = math.MinInt64 / 2 // the stamp is impossible, and nothing else limits the time between the sessions
	}
	return min(earliest, byClusterTime), min(latest, byClusterTime)
}

// offsetOf returns how far the stamp of a revision is ahead of its cluster time, in milliseconds.
func offsetOf(r mvcc.Timing) int64 { return r.UnixMilli - time.Duration(r.Time).Milliseconds() }

// timings is like [mvcc.History.Timings], but includes the first revision of a new or restored store, which has no events.
func (c Clocks) timings(v kernel.V3, backward bool) iter.Seq[mvcc.Timing] {
	history := v.Keys.History()
	// Its cluster time is not recorded, so this is an upper bound.
	first := mvcc.Timing{Revision: max(history.Compacted, 1), Time: int64(c.SessionStart), UnixMilli: v.ResetUnixMilli}
	for r := range history.Timings(false) {
		if r.Revision == first.Revision {
			return history.Timings(backward)
		}
		first.Time = min(first.Time, r.Time)
		break
	}
	return func(yield func(mvcc.Timing) bool) {
		if !backward && !yield(first) {
			return
		}
		for r := range history.Timings(backward) {
			if !yield(r) {
				return
			}
		}
		if backward {
			yield(first)
		}
	}
}
