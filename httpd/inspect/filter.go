package inspect

import (
	"math"
	"net/url"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"

	"github.com/valyala/fasthttp"
)

// Filter selects and describes changes as GET /v1/history does for the root role. It is for events from another source,
// such as a backup, and is not safe for concurrent use.
type Filter struct{ query historyQuery }

// ParseFilter parses the parameters of /v1/history, except for "since", "before" and "limit". The error is a message for
// the user.
func ParseFilter(parameters url.Values) (*Filter, error) {
	var args fasthttp.Args
	args.Parse(parameters.Encode())
	p := httpd.ParametersOf(&args)
	query := historyQuery{selection: selectionParameters(p), lister: listerParameters(p)}
	query.isRoot = true
	return &Filter{query: query}, p.End()
}

// Bounds returns the revision that precedes all selected revisions, or 0, and the last selected one, or math.MaxInt64.
func (f *Filter) Bounds() (after, last int64) {
	if len(f.query.revisions) == 0 {
		return 0, math.MaxInt64
	}
	for _, r := range f.query.revisions {
		last = max(last, r.last)
	}
	return f.query.after(), last
}

// Selects reports whether an event is selected.
func (f *Filter) Selects(e mvcc.Event) bool {
	clear(f.query.matched) // the cache would grow with the number of events
	return f.query.span.Contains(e.KV.Key) && f.query.selects(e)
}

// Describe sorts and describes the selected events of one revision. There must be at least one.
func (f *Filter) Describe(events []mvcc.Event) Revision {
	query := f.query // each revision gets the space of a whole response
	return query.describe(events)
}
