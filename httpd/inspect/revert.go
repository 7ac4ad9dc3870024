package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"

	"holdfast/httpd"
	"holdfast/internal/render"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/backup/replay"
	"holdfast/node/changes"

	"github.com/valyala/fasthttp"
)

// RevertPreview is the response of GET /v1/revert: the writes that undo the selected changes.
type RevertPreview struct {
	// From is the current revision, and the selected changes follow the revision To. To apply the preview, POST the same
	// selection with these two parameters.
	From int64 `json:"from,string"`
	To   int64 `json:"to,string"`
	*changes.Preview
}

// RevertResult is the response of POST /v1/revert.
type RevertResult struct {
	// Reverted is the number of keys that were written or deleted. Revision has these changes, or is 0 if there are none.
	Reverted int   `json:"reverted"`
	Revision int64 `json:"revision,string"`
	// Skipped is the number of keys that the preview skips.
	Skipped int `json:"skipped"`
	// Conflicts is the number of keys that were left because they changed after the preview. ConflictKeys lists the
	// first of them: at most 1000, and fewer if they are long.
	Conflicts    int      `json:"conflicts"`
	ConflictKeys [][]byte `json:"conflict_keys,omitempty"`
}

// revertQuery holds the parameters of /v1/revert.
type revertQuery struct {
	selection
	lister        changes.Lister
	from          int64 // 0 in a preview
	to            moment
	includeLeased bool
	// importFlags are the flags of "holdfast import" that select the same keys.
	importFlags string
}

func parseRevertQuery(ctx *fasthttp.RequestCtx) (revertQuery, error) {
	p := httpd.ParametersOf(ctx.QueryArgs())
	query := revertQuery{
		selection:     selectionParameters(p),
		lister:        listerParameters(p),
		to:            momentParameter(p, "to"),
		includeLeased: p.Flag("include_leased"),
		importFlags:   importFlags(p),
	}
	if ctx.IsPost() {
		query.from = p.Number("from", 0, math.MaxInt64)
		query.lister.KeysOnly = true
	}
	switch {
	case p.Has("prefix") && p.Text("prefix") == "":
		p.Fail(`"prefix" must not be empty; to select all keys, use match=**`)
	case !p.Has("key") && !p.Has("prefix") && !p.Has("match") && !p.Has("revision"):
		p.Fail(`"key", "prefix", "match" or "revision" is required`)
	case !p.Has("to") && !p.Has("revision") && !p.Has("action") && !p.Has("author"):
		p.Fail(`"to", "revision", "action" or "author" is required`)
	case ctx.IsPost() && (query.from == 0 || query.to.revision == 0):
		p.Fail(`"from" and "to" must be the revisions of a preview, which a GET request returns`)
	}
	return query, p.End()
}

// placeholderFlags replaces a selection that "holdfast import" cannot express.
const placeholderFlags = "--match PATTERN"

// importFlags returns the flags of "holdfast import" that select the same keys as a request, or a placeholder if there are
// none.
func importFlags(p *httpd.Parameters) string {
	var flags []string
	// An import cannot select changes, so it would roll back everything else under a prefix.
	selectsChanges := p.Has("revision") || p.Has("action") || p.Has("author")
	expressible := !strings.Contains(p.Text("key"), "*") && (!selectsChanges || p.Has("key") || p.Has("match"))
	add := func(name string, values ...string) {
		for _, value := range values {
			expressible = expressible && !strings.Contains(value, "\x00") && value == strings.TrimSpace(value)
			flags = append(flags, name+"="+render.ShellWord(value))
		}
	}
	if p.Has("key") {
		add("--match", p.Text("key"))
	} else {
		add("--prefix", p.List("prefix")...)
		add("--match", p.List("match")...)
	}
	if !expressible || len(flags) == 0 {
		return placeholderFlags
	}
	return strings.Join(flags, " ")
}

func (h *handler) revertRoute() httpd.Route {
	return httpd.Route{
		Path:  "/v1/revert",
		Read:  node.AnyUser,
		Write: node.AnyUser,
		Slow:  func(*fasthttp.RequestCtx) bool { return true }, // a preview may list the backup
		Error: httpd.SendMessage,
		Serve: h.serveRevert,
	}
}

func (h *handler) serveRevert(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "HEAD", "POST") {
		return
	}
	ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
	query, err := parseRevertQuery(ctx)
	if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}

	access := &mvcc.Txn{Then: []mvcc.Op{&mvcc.Range{Span: query.span}}}
	if ctx.IsPost() {
		access.Then = append(access.Then, &mvcc.Delete{Span: query.span})
	}
	work, stop := r.Context(ctx)
	defer stop()
	v3 := r.Member.V3(r.KeyCaller())
	view, err := v3.ViewFor(work, access)
	if err != nil {
		sendFailure(ctx, r, err)
		return
	}
	query.isRoot = v3.IsRoot()
	endTurn := func() {}
	if ctx.IsPost() { // a plan can be large, so only one for each queue is kept in memory
		reverts := h.reverts.For(r)
		if !r.AwaitTurn(ctx, reverts) {
			return
		}
		endTurn = sync.OnceFunc(reverts.Release)
		defer endTurn()
	}
	endScan, ok := r.AwaitScan(ctx)
	if !ok {
		return
	}
	defer endScan()
	preview, plan, err := query.plan(view)
	endScan() // the rest waits for other members

	if err == nil && ctx.IsPost() {
		if err := preview.SkipError("set include_leased=true"); err != nil {
			httpd.SendMessage(ctx, fasthttp.StatusConflict, err.Error())
			return
		}
		var reverted node.Reverted
		if reverted, err = v3.Revert(work, plan); err == nil {
			httpd.SendJSON(ctx, fasthttp.StatusOK, revertResult(reverted, preview))
			return
		}
		if !errors.Is(err, mvcc.ErrCompacted) {
			sendRevertFailure(ctx, r, err)
			return
		}
	}
	switch {
	case errors.Is(err, mvcc.ErrCompacted):
		endTurn()
		if query.isRoot { // the message requires a listing of the backup
			if !r.AwaitTurn(ctx, h.snapshotLists) {
				return
			}
			defer h.snapshotLists.Release()
		}
		httpd.SendMessage(ctx, fasthttp.StatusGone, h.compactedMessage(work, r.Member, &query))
	case errors.Is(err, mvcc.ErrFutureRevision):
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf("%v; the current one is %d", err, view.V3.Keys.Revision()))
	case err != nil:
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
	default:
		httpd.SendJSON(ctx, fasthttp.StatusOK, preview)
	}
}

// plan returns the writes that the query requires, and their description. It fails like [node.PlanRevert] and
// [moment.revisionIn].
func (q *revertQuery) plan(view node.View) (RevertPreview, *node.RevertPlan, error) {
	history := view.V3.Keys.History()
	to, err := q.to.revisionIn(view.V3)
	if err != nil {
		return RevertPreview{}, nil, err
	}
	if q.after() >= history.Revision {
		return RevertPreview{}, nil, mvcc.ErrFutureRevision
	}
	request := node.RevertRequest{
		Span:          q.span,
		From:          cmp.Or(q.from, history.Revision),
		To:            max(to, q.after(), 1),
		Selected:      q.selects,
		IncludeLeased: q.includeLeased,
	}
	unbounded := to == 0 && len(q.revisions) == 0
	if unbounded {
		request.To = max(history.Compacted, 1)
	}
	plan, err := node.PlanRevert(view.V3, request)
	if err != nil {
		return RevertPreview{}, nil, err
	}

	preview := RevertPreview{From: request.From, To: request.To, Preview: changes.NewPreview(q.lister)}
	for step := range plan.Steps() {
		preview.Add(step)
	}
	preview.FinishAt(view.View)
	if preview.Len() > node.MaxRestrictedRevertKeys {
		preview.Warnings = append(preview.Warnings,
			"All other writes wait until this revert is applied, which can take seconds and exceed their timeouts. "+
				"If the history lasts long enough, revert smaller prefixes one at a time.")
		if !q.isRoot {
			preview.Obstacle = fmt.Sprintf("a revert of more than %d keys requires the root role", node.MaxRestrictedRevertKeys)
		}
	}
	if unbounded && plan.Oldest != 0 {
		preview.To = plan.Oldest - 1 // the history keeps being compacted while the operator reads the preview
	}
	if unbounded && history.Compacted > 1 {
		preview.Warnings = append(preview.Warnings,
			fmt.Sprintf("The changes up to revision %d are compacted, and are not reverted. To find them in a backup, use \"holdfast history --from\".",
				history.Compacted))
	}
	return preview, plan, nil
}

func revertResult(reverted node.Reverted, preview RevertPreview) RevertResult {
	result := RevertResult{
		Reverted:  reverted.Written,
		Revision:  reverted.Revision,
		Skipped:   preview.Skipped.Len(),
		Conflicts: len(reverted.Conflicts),
	}
	size := 0
	for _, key := range reverted.Conflicts {
		if len(result.ConflictKeys) == changes.MaxListed || size > changes.ResponseBytes {
			break
		}
		result.ConflictKeys = append(result.ConflictKeys, []byte(key))
		size += len(key)
	}
	return result
}

// sendRevertFailure responds with an error of [node.V3.Revert]. Only after status 500 may the keys have changed.
func sendRevertFailure(ctx *fasthttp.RequestCtx, r *httpd.Request, err error) {
	switch {
	case node.OutcomeOf(err) == node.Unknown:
		httpd.SendMessage(ctx, fasthttp.StatusInternalServerError, "either all keys were reverted or none: "+err.Error())
	case httpd.IsDenial(err) || node.Temporary(err) != nil:
		sendFailure(ctx, r, err)
	default:
		httpd.SendMessage(ctx, fasthttp.StatusConflict, "nothing was changed: "+err.Error())
	}
}

// compactedMessage explains that the history does not reach the selected changes, and what to do instead.
func (h *handler) compactedMessage(ctx context.Context, m *node.Member, q *revertQuery) string {
	to := q.to
	if after := q.after(); after > to.revision || to == (moment{}) {
		to = moment{revision: max(after, 1)}
	}
	advice := "a user with the root role may be able to restore the keys from a backup"
	if q.isRoot {
		target := replay.Target{Revision: to.revision, Time: to.time.UTC()}
		advice = backupAdvice{
			target:      target,
			saved:       m.ListSaved(ctx, target),
			lineages:    m.SnapshotLineages(),
			logInterval: h.node.SnapshotSchedule().LogInterval,
			importFlags: q.importFlags,
		}.String()
	}
	return fmt.Sprintf("nothing was changed: the history no longer reaches %v, because it begins at revision %d; "+
		"the later changes can still be reverted; for the earlier ones, %s",
		to, m.Applied().V3.Keys.History().Compacted, advice)
}
