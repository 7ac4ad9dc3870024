package inspect

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"

	"github.com/valyala/fasthttp"
)

// The default and the maximum number of revisions in a [History].
const (
	defaultRevisions = 50
	MaxRevisions     = 1000
)

// History is the response of GET /v1/history: a page of the changes to a v3 key or prefix.
type History struct {
	// Revisions is sorted from the newest to the oldest.
	Revisions []Revision `json:"revisions"`
	// More reports whether older revisions follow. To get them, set the parameter "before" to the last revision.
	More bool `json:"more"`
	// Compacted is the oldest revision that can be reverted to, or 0 if the history is complete. Of the earlier changes,
	// only those are known that wrote the versions of that revision.
	Compacted int64 `json:"compacted,string"`
}

// Revision describes the changes that one request made to the selected keys.
type Revision struct {
	Revision int64 `json:"revision,string"`
	// Time is the leader's clock. It is zero for a version that was imported from etcd.
	Time   time.Time `json:"time,omitzero"`
	Author Author    `json:"author"`
	// Prefix is the longest common prefix of the keys.
	Prefix []byte `json:"prefix"`
	ChangeList
}

// historyQuery holds the parameters of /v1/history.
type historyQuery struct {
	selection
	since  moment
	before int64
	limit  int
	action Action // "" selects all
	author string // see Author.Matches; "" selects all
}

func parseHistoryQuery(args *fasthttp.Args) (historyQuery, error) {
	p := httpd.ParametersOf(args)
	query := historyQuery{
		selection: selectionParameters(p),
		since:     momentParameter(p, "since"),
		before:    p.Number("before", math.MaxInt64, math.MaxInt64),
		limit:     int(p.Number("limit", defaultRevisions, MaxRevisions)),
		action:    Action(p.Text("action")),
		author:    p.Text("author"),
	}
	if !slices.Contains([]Action{"", Create, Update, Delete}, query.action) {
		return query, errors.New(`"action" must be create, update or delete`)
	}
	return query, p.End()
}

func (h *handler) serveHistory(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	query, err := parseHistoryQuery(ctx.QueryArgs())
	if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	v3 := r.Member.V3(r.KeyCaller())
	view, err := v3.ViewFor(context.Background(), &mvcc.Range{Span: query.span})
	if err != nil {
		sendFailure(ctx, r, err)
		return
	}
	endScan, ok := r.AwaitScan(ctx)
	if !ok {
		return
	}
	defer endScan()
	httpd.SendJSON(ctx, fasthttp.StatusOK, query.page(view.V3, v3.IsRoot()))
}

// page returns the newest revisions that match the query.
func (q *historyQuery) page(space kernel.V3, isRoot bool) History {
	page := History{Revisions: []Revision{}, Compacted: space.Keys.History().Compacted}
	lister := changeLister{selection: q.selection}
	for events := range groupByRevision(q.events(space)) {
		first := events[0].KV
		revision := Revision{Revision: first.Mod, Time: timeOf(first.Stamp), Author: authorOf(first.Stamp, isRoot)}
		if q.author != "" && !revision.Author.Matches(q.author) {
			continue
		}
		if len(page.Revisions) == q.limit || lister.isFull() {
			page.More = true
			break
		}
		revision.Prefix = []byte(commonPrefix(first.Key, events[len(events)-1].KV.Key))
		for _, e := range events {
			lister.add(&revision.ChangeList, actionOf(e), e.Prev, e.KV)
		}
		page.Revisions = append(page.Revisions, revision)
	}
	return page
}

// events returns the events with the query's keys, revisions and action, newest first.
func (q *historyQuery) events(space kernel.V3) iter.Seq[mvcc.Event] {
	after, inHistory := q.since.revisionIn(space)
	return space.Keys.Versions(q.span, after, q.before, func(e mvcc.Event) bool {
		tooOld := !inHistory && timeOf(e.KV.Stamp).Before(q.since.time)
		return !tooOld && (q.action == "" || q.action == actionOf(e))
	})
}

// groupByRevision returns the events of each revision, sorted by key. Each slice is valid only until the next one.
func groupByRevision(events iter.Seq[mvcc.Event]) iter.Seq[[]mvcc.Event] {
	return func(yield func([]mvcc.Event) bool) {
		var group []mvcc.Event
		flush := func() bool {
			slices.SortFunc(group, func(a, b mvcc.Event) int { return strings.Compare(a.KV.Key, b.KV.Key) })
			return yield(group)
		}
		for e := range events {
			if len(group) > 0 && e.KV.Mod != group[0].KV.Mod {
				if !flush() {
					return
				}
				group = group[:0]
			}
			group = append(group, e)
		}
		if len(group) > 0 {
			flush()
		}
	}
}

func actionOf(e mvcc.Event) Action {
	switch {
	case e.Deleted():
		return Delete
	case e.KV.Version == 1:
		return Create
	}
	return Update
}

func commonPrefix(a, b string) string {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:n]
}
