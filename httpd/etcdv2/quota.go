package etcdv2

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/transport/fair"
)

const (
	// DefaultUsageEntries is the default of the limit parameter of /v2/usage.
	DefaultUsageEntries = 20
	// MaxUsageEntries is the maximum of the limit parameter.
	MaxUsageEntries = 1000
)

// Quota is the response of /v2/quota.
type Quota struct {
	SizeBytes  int64 `json:"size_bytes"`
	QuotaBytes int64 `json:"quota_bytes"`
}

// UsageEntry is the total size and count of a set of keys and directories, including hidden nodes and descendants.
type UsageEntry struct {
	Key   string `json:"key,omitempty"`
	Dir   bool   `json:"dir,omitempty"`
	Bytes int64  `json:"bytes"`
	Nodes int64  `json:"nodes"`
}

func (e *UsageEntry) add(bytes, nodes int64) { e.Bytes, e.Nodes = e.Bytes+bytes, e.Nodes+nodes }

// Usage is the response of /v2/usage.
type Usage struct {
	Quota
	// Total describes the requested key or directory, and Children its largest children, the largest first.
	Total    UsageEntry   `json:"total"`
	Children []UsageEntry `json:"children"`
	// Omitted is the total usage of the children that were left out because of the limit parameter. OmittedChildren is
	// their number.
	Omitted         UsageEntry `json:"omitted"`
	OmittedChildren int64      `json:"omitted_children"`
}

// serveQuota serves /v2/quota. A PUT sets the quota to its parameter "bytes".
func serveQuota(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "PUT") || ctx.IsPut() && !setQuota(ctx, r) {
		return
	}
	view, err := r.Member.Linearizable(context.Background())
	if err != nil && ctx.IsPut() { // the quota has changed, so the response must not be an error
		view.View, err = r.Member.Applied(), nil
	}
	if succeeded(ctx, r, err) {
		sendJSON(ctx, Quota{view.Usage.Size, view.Usage.Quota})
	}
}

// setQuota changes the quota, or responds with an error and returns false.
func setQuota(ctx *fasthttp.RequestCtx, r *httpd.Request) bool {
	text := ctx.QueryArgs().Peek("bytes")
	if text == nil {
		text = ctx.PostArgs().Peek("bytes")
	}
	bytes, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || bytes < kernel.MinQuotaBytes || bytes > kernel.MaxQuotaBytes {
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf(`"bytes" must be a number from %d to %d`, kernel.MinQuotaBytes, int64(kernel.MaxQuotaBytes)))
		return false
	}
	return succeeded(ctx, r, r.Member.SetQuota(context.Background(), r.Caller(), bytes))
}

// serveUsage returns the handler for /v2/usage/KEY, which reports a directory's space usage. Scans run one at a time.
func serveUsage(scans *fair.Queue) httpd.Handler {
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		if !httpd.Allows(ctx, "GET") {
			return
		}
		limit := DefaultUsageEntries
		if args := ctx.QueryArgs(); args.Has("limit") {
			if limit = args.GetUintOrZero("limit"); limit < 1 || limit > MaxUsageEntries {
				sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf(`"limit" must be a number from 1 to %d`, MaxUsageEntries))
				return
			}
		}
		if !r.AwaitTurn(ctx, scans) {
			return
		}
		defer scans.Release()
		view, err := r.Member.Linearizable(context.Background())
		if !succeeded(ctx, r, err) {
			return
		}
		if n, missing := view.Get(path.Join("/", string(r.Path[len(usagePrefix):]))); missing != nil {
			sendError(ctx, missing)
		} else {
			sendJSON(ctx, usageOf(view.View, n, limit))
		}
	}
}

// usageOf returns the space usage of a node and of its largest children. It visits each descendant once and keeps at
// most 2*limit children in memory.
func usageOf(v *kernel.View, node *kernel.Node, limit int) *Usage {
	u := &Usage{Quota: Quota{v.Usage.Size, v.Usage.Quota}, Total: UsageEntry{Key: node.Path, Dir: node.Dir}, Children: []UsageEntry{}}
	if node.Path != "/" {
		u.Total.add(node.Size(), 1)
	}
	keepLargest := func() {
		slices.SortStableFunc(u.Children, func(a, b UsageEntry) int { return cmp.Compare(b.Bytes, a.Bytes) })
		kept := min(limit, len(u.Children))
		for _, e := range u.Children[kept:] {
			u.Omitted.add(e.Bytes, e.Nodes)
			u.OmittedChildren++
		}
		u.Children = u.Children[:kept]
	}
	v.Children(node.Path, func(child *kernel.Node) bool {
		e := UsageEntry{child.Path, child.Dir, child.Size(), 1}
		if child.Dir {
			v.Descendants(child.Path, func(n *kernel.Node) bool { e.add(n.Size(), 1); return true })
		}
		u.Total.add(e.Bytes, e.Nodes)
		if u.Children = append(u.Children, e); len(u.Children) == 2*limit {
			keepLargest()
		}
		return true
	})
	keepLargest()
	return u
}
