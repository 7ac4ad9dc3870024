package inspect

import (
	"fmt"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
	"holdfast/node"
)

// moment is a point in the history, given as a revision, a duration before now, or a time. The zero value precedes all
// changes.
type moment struct {
	revision int64
	ago      time.Duration
	// time is set for a duration too, by this member's clock, for the records that have no revisions.
	time time.Time
	// clientAhead is how far the client's clock is ahead of this member's, or 0 if that is unknown.
	clientAhead time.Duration
}

// revisionIn returns the revision that was current at the moment, or 0 for the zero moment. If the clocks leave a range
// of revisions, it returns the oldest one, unless an event of span in that range matters. The error wraps
// mvcc.ErrCompacted if a duration or a time precedes the history. Any other error is a message for the client.
func (m moment) revisionIn(view node.View, span mvcc.Span, matters func(mvcc.Event) bool) (int64, error) {
	if m.time.IsZero() {
		return m.revision, nil
	}
	clocks, err := view.Clocks()
	if err != nil {
		return 0, fmt.Errorf("cannot find the revision of %v: %w; try again, or specify a revision", m, err)
	}
	var oldest, newest int64
	reason := "it precedes a restart or an election, and a clock was wrong"
	alternative := "a shorter duration"
	if m.ago != 0 {
		oldest, newest = clocks.RevisionAgo(view.V3, m.ago)
	} else {
		leader := time.UnixMilli(clocks.UnixMilli)
		clocks.Compare(time.Since(leader) + m.clientAhead)
		if m.time.Sub(leader)-node.ClockTolerance > clocks.Ahead {
			return 0, fmt.Errorf("%v is in the future: the leader's clock shows %s", m, leader.In(m.time.Location()).Format(time.RFC3339))
		}
		reason = "a leader's clock was wrong or was set"
		if difference := max(clocks.Behind, clocks.Ahead); difference > node.ClockTolerance/2 {
			reason = fmt.Sprintf("the leader's clock differs from the client's or another member's by %v", difference.Round(time.Second))
		}
		alternative = "a duration such as 10m"
		oldest, newest = clocks.RevisionAt(view.V3, m.time.UnixMilli())
	}

	history := view.V3.Keys.History()
	for e := range history.Backward(span, newest) {
		if e.KV.Mod <= oldest {
			break
		}
		if matters(e) {
			return 0, fmt.Errorf(`%v is ambiguous, because %s: it may mean any revision %s; specify a revision from "holdfast history", or %s`,
				m, reason, describeRange(oldest, newest), alternative)
		}
	}
	if oldest == 0 {
		return 0, fmt.Errorf("%v precedes the history: %w", m, mvcc.ErrCompacted)
	}
	return oldest, nil
}

// describeRange describes the revisions that a moment may mean.
func describeRange(oldest, newest int64) string {
	if oldest == 0 {
		return fmt.Sprintf("up to %d", newest)
	}
	return fmt.Sprintf("from %d to %d", oldest, newest)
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
// zero value if the parameter is absent. It also reads "clock", the optional time on the client's clock.
func momentParameter(p *httpd.Parameters, name string) moment {
	var clientAhead time.Duration
	if p.Has("clock") {
		clock, err := time.Parse(time.RFC3339, p.Text("clock"))
		if err != nil {
			p.Fail(`"clock" must be a time such as 2026-03-01T14:05:00Z`)
		}
		clientAhead = time.Until(clock)
	}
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
	return moment{time: at, clientAhead: clientAhead}
}
