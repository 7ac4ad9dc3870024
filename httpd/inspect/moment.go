package inspect

import (
	"fmt"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
	"holdfast/node"
)

// moment is a point in the history, given either as a revision or as a time. The zero value precedes all changes.
type moment struct {
	revision int64
	time     time.Time
}

// revisionIn returns the revision that was current at the moment. It returns 0 and false if the moment is a time that
// precedes the history.
func (m moment) revisionIn(view node.View) (int64, error) {
	if m.time.IsZero() {
		return m.revision, nil
	}
	revision, ok := view.V3.RevisionAt(m.time.UnixMilli())
	if !ok {
		return 0, mvcc.ErrCompacted
	}
	return revision, nil
}

func (m moment) String() string {
	if m.time.IsZero() {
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
		return moment{time: time.Now().Add(-ago)}
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		p.Fail("%q must be a revision, a duration such as 10m, or a time such as 2026-03-01T14:05:00Z", name)
	}
	return moment{time: at}
}
