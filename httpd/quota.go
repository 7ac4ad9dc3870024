package httpd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/replica"
)

const (
	quotaPath   = "/v2/quota"
	usagePrefix = "/v2/usage"
	// DefaultUsageEntries is the default of the limit parameter of /v2/usage.
	DefaultUsageEntries = 20
	// MaxUsageEntries is its maximum.
	MaxUsageEntries = 1000
)

// Quota is the response of /v2/quota. QuotaBytes is 0 until all members support a quota.
type Quota struct {
	SizeBytes  int64 `json:"size_bytes"`
	QuotaBytes int64 `json:"quota_bytes"`
}

// UsageEntry is the size and the number of some keys and directories, including hidden ones and descendants.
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
	// Omitted is the sum of the OmittedChildren children that exceed the limit.
	Omitted         UsageEntry `json:"omitted"`
	OmittedChildren int64      `json:"omitted_children"`
}

// serveQuota serves /v2/quota. A PUT sets the quota to its parameter "bytes".
func (s *Server) serveQuota(ctx *fasthttp.RequestCtx, x *requestState) {
	if !allows(ctx, "GET", "PUT") || ctx.IsPut() && !s.setQuota(ctx, x) {
		return
	}
	view, err := s.replica.Linearizable(context.Background())
	switch {
	case err == nil:
	case ctx.IsPut(): // the change was made, so the response must not be an error
		view.View = s.replica.Applied()
	default:
		sendChangeError(ctx, err)
		return
	}
	sendJSON(ctx, Quota{view.Usage.Size, view.Usage.Quota})
}

// setQuota changes the quota, or responds with an error and returns false.
func (s *Server) setQuota(ctx *fasthttp.RequestCtx, x *requestState) bool {
	text := ctx.QueryArgs().Peek("bytes")
	if text == nil {
		text = ctx.PostArgs().Peek("bytes")
	}
	bytes, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || bytes < kernel.MinQuotaBytes || bytes > kernel.MaxQuotaBytes {
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf(`"bytes" must be a number from %d to %d`, kernel.MinQuotaBytes, int64(kernel.MaxQuotaBytes)))
		return false
	}
	if s.replica.FeatureLevel() < kernel.QuotaLevel {
		sendMessage(ctx, fasthttp.StatusServiceUnavailable, "quotas are unavailable because some members run an older version; upgrade all members")
		return false
	}
	command := &kernel.SetQuota{Bytes: bytes}
	result, err := s.replica.Propose(s.onBehalf(context.Background(), &ctx.Request.Header, x), command)
	switch {
	case errors.Is(err, replica.ErrForbidden):
		x.denied = true
		s.sendError(ctx, x, errNoRight)
	case err != nil:
		sendChangeError(ctx, err)
	case result.Err != nil:
		s.sendError(ctx, x, result.Err)
	default:
		return true
	}
	return false
}

// serveUsage serves /v2/usage/KEY, which reports what fills a directory.
func (s *Server) serveUsage(ctx *fasthttp.RequestCtx, x *requestState) {
	if !allows(ctx, "GET") {
		return
	}
	limit := DefaultUsageEntries
	if args := ctx.QueryArgs(); args.Has("limit") {
		if limit = args.GetUintOrZero("limit"); limit < 1 || limit > MaxUsageEntries {
			sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf(`"limit" must be a number from 1 to %d`, MaxUsageEntries))
			return
		}
	}
	if !awaitTurn(ctx, s.usageScans) {
		return
	}
	defer s.usageScans.Release()
	view, err := s.replica.Linearizable(context.Background())
	if err != nil {
		sendChangeError(ctx, err)
		return
	}
	node, missing := view.Get(path.Join("/", string(x.path[len(usagePrefix):])))
	if missing != nil {
		s.sendError(ctx, x, missing)
		return
	}
	sendJSON(ctx, usageOf(view.View, node, limit))
}

// usageOf visits each descendant of a node once, and keeps at most twice limit children in memory.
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
