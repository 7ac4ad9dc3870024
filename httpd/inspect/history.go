package inspect

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"
	"holdfast/node/changes"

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
	// Since is the revision that the selected changes follow, or 0. Pass it as "since" for the next page, because a duration
	// would select a later revision by then.
	Since int64 `json:"since,omitempty,string"`
}

// Revision describes the changes that one request made to the selected keys.
type Revision struct {
	Revision int64 `json:"revision,string"`
	// Time is the leader's clock. It is zero for a version that was imported from etcd.
	Time   time.Time `json:"time,omitzero"`
	Author Author    `json:"author"`
	// Prefix is the longest common prefix of the keys.
	Prefix []byte `json:"prefix"`
	changes.List
}

// historyQuery holds the parameters of /v1/history.
type historyQuery struct {
	selection
	lister changes.Lister
	since  moment
	before int64
	limit  int
}

func parseHistoryQuery(args *fasthttp.Args) (historyQuery, error) {
	p := httpd.ParametersOf(args)
	query := historyQuery{
		selection: selectionParameters(p),
		lister:    listerParameters(p),
		since:     momentParameter(p, "since"),
		before:    p.Number("before", math.MaxInt64, math.MaxInt64),
		limit:     int(p.Number("limit", defaultRevisions, MaxRevisions)),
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
	query.isRoot = v3.IsRoot()
	endScan, ok := r.AwaitScan(ctx)
	if !ok {
		return
	}
	defer endScan()
	after, err := query.since.revisionIn(view.V3)
	if errors.Is(err, mvcc.ErrCompacted) {
		after = view.V3.Keys.History().Compacted - 1
	} else if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, query.page(view.V3.Keys, max(after, query.after())))
}

// page returns the newest revisions that match the query, of those after a revision.
func (q *historyQuery) page(keys *mvcc.Store, after int64) History {
	page := History{Revisions: []Revision{}, Compacted: keys.History().Compacted, Since: after}
	for events := range groupByRevision(keys.Versions(q.span, after, q.before, q.selects)) {
		if len(page.Revisions) == q.limit || q.lister.IsFull() {
			page.More = true
			break
		}
		page.Revisions = append(page.Revisions, q.describe(events))
	}
	return page
}

// describe sorts the events of one revision by key, and describes them.
func (q *historyQuery) describe(events []mvcc.Event) Revision {
	slices.SortFunc(events, func(a, b mvcc.Event) int { return strings.Compare(a.KV.Key, b.KV.Key) })
	first := events[0].KV
	revision := Revision{
		Revision: first.Mod,
		Time:     timeOf(first.Stamp),
		Author:   authorOf(first.Stamp, q.isRoot),
		Prefix:   []byte(changes.CommonPrefix(first.Key, events[len(events)-1].KV.Key)),
		List:     changes.NewList(),
	}
	for _, e := range events {
		q.list(&revision.List, e)
	}
	return revision
}

// list adds an event to a list.
func (q *historyQuery) list(list *changes.List, e mvcc.Event) {
	step := repair.Step{Key: e.KV.Key, Action: actionOf(e), From: repair.VersionOf(e.Prev)}
	shown := cmp.Or(e.Prev, e.KV)
	if !e.Deleted() {
		step.To = repair.VersionOf(e.KV)
		shown = e.KV
	}
	if change := q.lister.Add(list, step); change != nil {
		change.Version = shown.Version
	}
}

// groupByRevision returns the events of each revision. Each slice is valid only until the next one.
func groupByRevision(events iter.Seq[mvcc.Event]) iter.Seq[[]mvcc.Event] {
	return func(yield func([]mvcc.Event) bool) {
		var group []mvcc.Event
		for e := range events {
			if len(group) > 0 && e.KV.Mod != group[0].KV.Mod {
				if !yield(group) {
					return
				}
				group = group[:0]
			}
			group = append(group, e)
		}
		if len(group) > 0 {
			yield(group)
		}
	}
}
