package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// RevertPreview is the response of GET /v1/revert: the writes that return a v3 key or prefix to an earlier state.
type RevertPreview struct {
	// From is the current revision, and To is the earlier one. To apply the preview, POST them as parameters.
	From int64 `json:"from,string"`
	To   int64 `json:"to,string"`
	// Leased is the number of keys to write or delete that have a live lease, such as locks.
	Leased int `json:"leased"`
	ChangeList
}

// RevertResult is the response of POST /v1/revert.
type RevertResult struct {
	// Reverted is the number of keys that were written or deleted.
	Reverted int `json:"reverted"`
	// Skipped is the number of keys that were left because their leases have ended.
	Skipped int `json:"skipped"`
	// Conflicts is the number of keys that were left because they changed after the preview. ConflictKeys lists the
	// first of them: at most 1000, and fewer if they are long.
	Conflicts    int      `json:"conflicts"`
	ConflictKeys [][]byte `json:"conflict_keys,omitempty"`
}

// revertQuery holds the parameters of /v1/revert.
type revertQuery struct {
	selection
	from int64 // 0 in a preview
	to   moment
}

func parseRevertQuery(ctx *fasthttp.RequestCtx) (revertQuery, error) {
	p := httpd.ParametersOf(ctx.QueryArgs())
	query := revertQuery{selection: selectionParameters(p), to: momentParameter(p, "to")}
	if ctx.IsPost() {
		query.from = p.Number("from", 0, math.MaxInt64)
	}
	switch {
	case !p.Has("key") && !p.Has("prefix"):
		p.Fail(`"key" or "prefix" is required`)
	case query.to.revision == 0 && query.to.time.IsZero():
		p.Fail(`"to" is required`)
	case ctx.IsPost() && (query.from == 0 || query.to.revision == 0):
		p.Fail(`"from" and "to" must be the revisions of a preview, which a GET request returns`)
	}
	return query, p.End()
}

func (h *handler) revertRoute() httpd.Route {
	return httpd.Route{
		Path:  "/v1/revert",
		Read:  node.AnyUser,
		Write: node.AnyUser,
		Slow:  (*fasthttp.RequestCtx).IsPost,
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

	// Check the permissions for all keys first, so that a revert is not denied halfway.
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
	if ctx.IsPost() { // a plan can be large, so only one is kept in memory
		if !r.AwaitTurn(ctx, h.reverts) {
			return
		}
		defer h.reverts.Release()
	}
	endScan, ok := r.AwaitScan(ctx)
	if !ok {
		return
	}
	defer endScan()
	preview, plan, err := query.plan(view)
	endScan() // the rest waits for other members

	switch {
	case errors.Is(err, mvcc.ErrCompacted):
		httpd.SendMessage(ctx, fasthttp.StatusGone, compactedMessage(work, r.Member, query, view.V3, v3.IsRoot()))
	case err != nil:
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf("%v; the current one is %d", err, view.V3.Keys.Revision()))
	case ctx.IsPost():
		result, err := revert(work, v3, plan)
		result.Skipped = preview.Counts[Skip]
		sendRevertResult(ctx, r, result, err)
	default:
		httpd.SendJSON(ctx, fasthttp.StatusOK, preview)
	}
}

// plan returns the writes that the query requires, and their description. It fails like [node.PlanRevert].
func (q *revertQuery) plan(view node.View) (RevertPreview, node.RevertPlan, error) {
	space := view.V3
	to, err := q.to.revisionIn(view)
	if err != nil {
		return RevertPreview{}, node.RevertPlan{}, err
	}
	preview := RevertPreview{
		From:       cmp.Or(q.from, space.Keys.Revision()),
		To:         to,
		ChangeList: ChangeList{Counts: map[Action]int{}, Changes: []Change{}},
	}
	plan, err := node.PlanRevert(space, q.span, preview.From, preview.To)
	lister := changeLister{selection: q.selection}
	for _, reversal := range plan.Reversals {
		lister.add(&preview.ChangeList, reversalAction(reversal), reversal.From, reversal.To)
		if !reversal.LeaseEnded && (hasLease(reversal.From) || hasLease(reversal.To)) {
			preview.Leased++
		}
	}
	return preview, plan, err
}

func hasLease(kv *mvcc.KeyValue) bool { return kv != nil && kv.Lease != 0 }

func reversalAction(r node.Reversal) Action {
	switch {
	case r.LeaseEnded:
		return Skip
	case r.From == nil:
		return Create
	case r.To == nil:
		return Delete
	}
	return Update
}

// revert executes a plan. The result is valid even on error.
func revert(ctx context.Context, v3 *node.V3, plan node.RevertPlan) (RevertResult, error) {
	written, conflicts, err := v3.Revert(ctx, plan)
	result := RevertResult{Reverted: written, Conflicts: len(conflicts)}
	size := 0
	for _, key := range conflicts {
		if len(result.ConflictKeys) == maxListed || size > responseBytes {
			break
		}
		result.ConflictKeys = append(result.ConflictKeys, []byte(key))
		size += len(key)
	}
	return result, err
}

// sendRevertResult responds to a POST. Status 500 is the only failure after which keys may have changed.
func sendRevertResult(ctx *fasthttp.RequestCtx, r *httpd.Request, result RevertResult, err error) {
	switch {
	case err == nil:
		httpd.SendJSON(ctx, fasthttp.StatusOK, result)
	case result.Reverted > 0 || node.OutcomeOf(err) == node.Unknown:
		httpd.SendMessage(ctx, fasthttp.StatusInternalServerError,
			fmt.Sprintf("the revert stopped after %d keys: %v", result.Reverted, err))
	case httpd.IsDenial(err) || node.Temporary(err) != nil:
		sendFailure(ctx, r, err)
	default:
		httpd.SendMessage(ctx, fasthttp.StatusConflict, "nothing was changed: "+err.Error())
	}
}

// compactedMessage explains that the history does not reach the target of a revert, and what to do instead.
func compactedMessage(ctx context.Context, m *node.Member, query revertQuery, space kernel.V3, isRoot bool) string {
	advice := "a user with the root role may be able to restore the keys from a snapshot"
	if isRoot {
		advice = snapshotAdvice(ctx, m, query.span, query.to)
	}
	return fmt.Sprintf("the history no longer reaches %v, because it begins at revision %d; %s",
		query.to, space.Keys.History().Compacted, advice)
}
