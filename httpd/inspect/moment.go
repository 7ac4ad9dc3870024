package inspect

import (
	"fmt"
	"iter"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
)

// maxFuture is how far a time may be ahead of this member's clock, so that a client with a slightly fast clock can specify
// the present.
const maxFuture = 3 * time.Second

// moment is a point in the history, given as a revision, a duration before now, or a time. The zero value precedes all
// changes.
type moment struct {
	revision int64
	ago      time.Duration
	// time is set for a duration too, by this member's clock.
	time time.Time
}

// revisionIn returns the revision that was current at the moment, or 0 for the zero moment. A time is compared with the
// stamps in the history, and is rejected if they are out of order around it. The error wraps mvcc.ErrCompacted if the
// time precedes the history. Any other error is a message for the client. The cost grows with the size of the history.
func (m moment) revisionIn(v kernel.V3) (int64, error) {
	if m.time.IsZero() {
		return m.revision, nil
	}
	if now := time.Now(); m.time.Sub(now) > maxFuture {
		return 0, fmt.Errorf("%v is in the future: the member's clock shows %s", m, now.In(m.time.Location()).Format(time.RFC3339))
	}

	// The time falls between two adjacent revisions, last and next. No stamp before last may be later than last, and no
	// stamp after next may be earlier than next. Otherwise, a change could be on the wrong side of the time.
	at := m.time.UnixMilli()
	var latest, last, next stamp
	for s := range stampsOf(v) {
		switch {
		case next.revision != 0:
			if s.unixMilli < next.unixMilli {
				return 0, m.outOfOrderError(next, s)
			}
		case s.unixMilli > at:
			next = s
		default:
			last = s
			if s.unixMilli >= latest.unixMilli {
				latest = s
			}
		}
	}
	if last != latest {
		return 0, m.outOfOrderError(latest, last)
	}
	if last.revision == 0 {
		return 0, fmt.Errorf("%v precedes the history: %w", m, mvcc.ErrCompacted)
	}
	return last.revision, nil
}

// outOfOrderError explains that the newer of two revisions has the earlier stamp.
func (m moment) outOfOrderError(older, newer stamp) error {
	return fmt.Errorf(`%v is ambiguous, because a clock was wrong: revision %d has an earlier time than revision %d; `+
		`specify a revision from "holdfast history"`, m, newer.revision, older.revision)
}

// stamp is the time on the leader's wall clock at which a revision was created.
type stamp struct {
	revision  int64
	unixMilli int64
}

// stampsOf returns the stamps of the revisions that are not compacted, oldest first.
func stampsOf(v kernel.V3) iter.Seq[stamp] {
	return func(yield func(stamp) bool) {
		history := v.Keys.History()
		// The first revision of a new or restored store has no events.
		current := stamp{revision: max(history.Compacted, 1), unixMilli: v.ResetUnixMilli}
		for e := range history.Events(mvcc.All, history.Compacted) {
			if e.KV.Mod != current.revision && !yield(current) {
				return
			}
			current = stamp{revision: e.KV.Mod, unixMilli: e.KV.Stamp.UnixMilli}
		}
		yield(current)
	}
}

func (m moment) String() string {
	switch {
	case m.ago != 0:
		return fmt.Sprintf("the time %v ago", m.ago)
	case m.time.IsZero():
		return fmt.Sprintf("revision %d", m.revision)
	}
	return m.time.Format(time.RFC3339)
}

// momentParameter returns a parameter that is a revision, a time in RFC 3339 format, or a duration before now. It returns the
// zero value if the parameter is absent.
func momentParameter(p *httpd.Parameters, name string) moment {
	if !p.Has(name) {
		return moment{}
	}
	text := p.Text(name)
	if revision, err := strconv.ParseInt(text, 10, 64); err == nil && revision > 0 {
		return moment{revision: revision}
	}
	if ago, err := time.ParseDuration(text); err == nil && ago > 0 {
		return moment{ago: ago, time: time.Now().Add(-ago)}
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil || at.Unix() <= 0 { // the zero time is what a program sends by mistake
		p.Fail("%q must be a revision, a duration such as 10m, or a time such as 2026-03-01T14:05:00Z", name)
	}
	return moment{time: at}
}
