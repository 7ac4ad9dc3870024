package etcdv2

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/kernel/lease"
	"holdfast/kernel/tree"
	"holdfast/node/health"
)

const (
	// DefaultUsageEntries is the default of the limit parameter of /v2/usage.
	DefaultUsageEntries = 20
	// MaxUsageEntries is the maximum of the limit parameter.
	MaxUsageEntries = 1000
	// ForceQuotaAdvice ends the message that rejects a quota above the capacity.
	ForceQuotaAdvice = "; to set this quota anyway, add force=true"
)

// Quota is the response of /v2/quota.
type Quota struct {
	SizeBytes  int64 `json:"size_bytes"`
	QuotaBytes int64 `json:"quota_bytes"`
	// V3HistoryBytes is the size of the v3 history, which may use some of the free part of the quota.
	V3HistoryBytes int64 `json:"v3_history_bytes,omitempty"`
	// CapacityBytes is what a majority of the voters can hold.
	CapacityBytes int64 `json:"capacity_bytes"`
	// MemoryBytes is like CapacityBytes, but disregards the disks. It is omitted at feature level 1.
	MemoryBytes int64 `json:"memory_capacity_bytes,omitempty"`
	// Source describes what determines the quota, and Advice how to raise it. Both are text for the operator.
	Source string `json:"source"`
	Advice string `json:"advice"`
}

func quotaOf(view *kernel.View) Quota {
	history := view.V3.Keys.History()
	return Quota{
		SizeBytes:      view.Usage.Size,
		QuotaBytes:     view.Usage.Quota,
		V3HistoryBytes: history.Size(),
		CapacityBytes:  view.Usage.Capacity,
		MemoryBytes:    view.Usage.Memory,
		Source:         health.QuotaSource(view),
		Advice:         health.QuotaAdvice(view),
	}
}

// UsageEntry is the total size and count of a set of keys and directories, including hidden nodes and descendants.
type UsageEntry struct {
	Key   string `json:"key,omitempty"`
	Dir   bool   `json:"dir,omitempty"`
	Bytes int64  `json:"bytes"`
	Nodes int64  `json:"nodes"`
}

func (e *UsageEntry) add(bytes, nodes int64) {
	e.Bytes += bytes
	e.Nodes += nodes
}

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
	// V3 is the size and the number of all v3 keys.
	V3 UsageEntry `json:"v3,omitzero"`
	// Leases lists the owners with the most leases, the largest first. A last entry without an owner covers the rest.
	Leases []LeaseUsage `json:"leases,omitempty"`
}

// LeaseUsage is the total size and count of the leases of a user or token.
type LeaseUsage struct {
	Owner string `json:"owner,omitempty"`
	Bytes int64  `json:"bytes"`
	Count int    `json:"count"`
}

// serveQuota serves /v2/quota. A PUT sets the quota from the "bytes" parameter. A quota that a majority of the voters
// cannot hold is rejected with status 409, unless the "force" parameter is true.
func serveQuota(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "PUT") {
		return
	}
	if ctx.IsPut() && !setQuota(ctx, r) {
		return
	}
	view, err := r.Member.Linearizable(context.Background())
	if err != nil && ctx.IsPut() {
		// The quota has already changed, so the response must not be an error. Report the local state instead.
		view.View = r.Member.Applied()
		err = nil
	}
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}
	sendJSON(ctx, quotaOf(view.View))
}

// setQuota changes the quota, or responds with an error and returns false.
func setQuota(ctx *fasthttp.RequestCtx, r *httpd.Request) bool {
	bytes, err := strconv.ParseInt(quotaParameter(ctx, "bytes"), 10, 64)
	if err != nil || bytes != 0 && bytes < kernel.MinQuotaBytes || bytes > kernel.MaxQuotaBytes {
		sendMessage(ctx, fasthttp.StatusBadRequest,
			fmt.Sprintf(`"bytes" must be a number from %d to %d, or 0 for the default`, kernel.MinQuotaBytes, int64(kernel.MaxQuotaBytes)))
		return false
	}
	force, err := strconv.ParseBool(cmp.Or(quotaParameter(ctx, "force"), "false"))
	if err != nil {
		sendMessage(ctx, fasthttp.StatusBadRequest, `"force" must be true or false`)
		return false
	}
	view, err := r.Member.Linearizable(context.Background())
	if err != nil {
		sendManagementError(ctx, r, err)
		return false
	}
	if risk := health.QuotaRisk(view.View, bytes); risk != "" && !force {
		sendMessage(ctx, fasthttp.StatusConflict, risk+ForceQuotaAdvice)
		return false
	}
	if err := r.Member.SetQuota(context.Background(), r.Caller(), bytes); err != nil {
		sendManagementError(ctx, r, err)
		return false
	}
	return true
}

// quotaParameter returns a parameter from the query or the form, or "".
func quotaParameter(ctx *fasthttp.RequestCtx, name string) string {
	return cmp.Or(string(ctx.QueryArgs().Peek(name)), string(ctx.PostArgs().Peek(name)))
}

// serveUsage returns the handler for /v2/usage/KEY, which reports a directory's space usage, and for
// /v2/usage?v3=PREFIX. Scans run one at a time.
func serveUsage(scans *fair.Queue) httpd.Handler {
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		if !httpd.Allows(ctx, "GET") {
			return
		}
		limit := DefaultUsageEntries
		if args := ctx.QueryArgs(); args.Has("limit") {
			limit = args.GetUintOrZero("limit")
			if limit < 1 || limit > MaxUsageEntries {
				sendMessage(ctx, fasthttp.StatusBadRequest,
					fmt.Sprintf(`"limit" must be a number from 1 to %d`, MaxUsageEntries))
				return
			}
		}
		if !r.AwaitTurn(ctx, scans) {
			return
		}
		defer scans.Release()
		sendUsage(ctx, r, limit)
	}
}

// sendUsage responds with the space usage of the requested v3 prefix or v2 key, and of its limit largest children.
func sendUsage(ctx *fasthttp.RequestCtx, r *httpd.Request, limit int) {
	view, err := r.Member.Linearizable(context.Background())
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}
	if args := ctx.QueryArgs(); args.Has("v3") {
		prefix := string(args.Peek("v3"))
		sendJSON(ctx, usageOfV3(view.View, prefix, limit))
		return
	}

	key := path.Join("/", string(r.Path[len(usagePrefix):]))
	root, getErr := view.Get(key)
	if getErr != nil {
		sendError(ctx, getErr)
		return
	}
	sendJSON(ctx, usageOf(view.View, root, limit))
}

// add adds a child to the total. It keeps at most 2*limit children in memory.
func (u *Usage) add(child UsageEntry, limit int) {
	u.Total.add(child.Bytes, child.Nodes)
	u.Children = append(u.Children, child)
	if len(u.Children) == 2*limit {
		u.keepLargest(limit)
	}
}

// keepLargest keeps the limit largest children, largest first, and counts the others as omitted.
func (u *Usage) keepLargest(limit int) {
	slices.SortStableFunc(u.Children, func(a, b UsageEntry) int { return cmp.Compare(b.Bytes, a.Bytes) })
	kept := min(limit, len(u.Children))
	for _, e := range u.Children[kept:] {
		u.Omitted.add(e.Bytes, e.Nodes)
		u.OmittedChildren++
	}
	u.Children = u.Children[:kept]
}

// newUsage returns a report without children, in which the store-wide figures are filled in.
func newUsage(v *kernel.View, total UsageEntry, limit int) *Usage {
	return &Usage{
		Quota:    quotaOf(v),
		Total:    total,
		Children: []UsageEntry{},
		V3:       UsageEntry{Bytes: v.V3.Keys.Size(), Nodes: int64(v.V3.Keys.Len())},
		Leases:   usageOfLeases(v.V3.Leases, limit),
	}
}

// usageOfLeases returns the space usage of the limit owners with the most leases, and of all other leases.
func usageOfLeases(table *lease.Table, limit int) []LeaseUsage {
	usageOf := func(owner string, count int) LeaseUsage {
		return LeaseUsage{Owner: owner, Bytes: int64(count) * lease.SizeBytes, Count: count}
	}
	var list []LeaseUsage
	for owner, count := range table.Owners() {
		list = append(list, usageOf(owner, count))
	}
	slices.SortStableFunc(list, func(a, b LeaseUsage) int { return cmp.Compare(b.Count, a.Count) })
	list = list[:min(limit, len(list))]

	others := table.Len()
	for _, listed := range list {
		others -= listed.Count
	}
	if others > 0 {
		list = append(list, usageOf("", others))
	}
	return list
}

// usageOf returns the space usage of a node and of its largest children. It visits each descendant once.
func usageOf(view *kernel.View, node *tree.Node, limit int) *Usage {
	usage := newUsage(view, UsageEntry{Key: node.Path, Dir: node.Dir}, limit)
	if node.Path != "/" {
		usage.Total.add(node.Size(), 1)
	}
	view.Children(node.Path, func(child *tree.Node) bool {
		entry := UsageEntry{Key: child.Path, Dir: child.Dir, Bytes: child.Size(), Nodes: 1}
		if child.Dir {
			view.Descendants(child.Path, func(descendant *tree.Node) bool {
				entry.add(descendant.Size(), 1)
				return true
			})
		}
		usage.add(entry, limit)
		return true
	})
	usage.keepLargest(limit)
	return usage
}

// usageOfV3 returns the space usage of the v3 keys with a prefix. Keys that are equal up to the next slash count as one
// directory. A slash that directly follows the prefix is skipped.
func usageOfV3(view *kernel.View, prefix string, limit int) *Usage {
	usage := newUsage(view, UsageEntry{Key: prefix}, limit)
	group := UsageEntry{}
	for kv := range view.V3.Keys.All() {
		rest, ok := strings.CutPrefix(kv.Key, prefix)
		if !ok {
			continue
		}
		_, pathInDir, isDir := strings.Cut(strings.TrimPrefix(rest, "/"), "/")
		name := kv.Key
		if isDir {
			name = kv.Key[:len(kv.Key)-len(pathInDir)-len("/")]
		}

		// The keys are sorted, so those of one directory are adjacent.
		startsGroup := name != group.Key || isDir != group.Dir
		if startsGroup {
			if group.Nodes > 0 {
				usage.add(group, limit)
			}
			group = UsageEntry{Key: name, Dir: isDir}
		}
		group.add(kv.Size(), 1)
	}
	if group.Nodes > 0 {
		usage.add(group, limit)
	}
	usage.keepLargest(limit)
	return usage
}
