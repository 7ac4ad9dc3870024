package console

import (
	"cmp"
	"context"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/httpd/inspect"
	"holdfast/internal/render"
	"holdfast/node"
)

// The default and the maximum number of entries in a response of /v1/browse.
const (
	defaultEntries = 100
	maxEntries     = 250
)

// entry is the JSON form of a [node.Entry]. Keys and values are encoded in base64, because they need not be valid
// UTF-8. Integers that can exceed 2^53 are strings, as in the v3 API.
type entry struct {
	Key       []byte `json:"key"`
	Dir       bool   `json:"dir,omitempty"`
	Truncated bool   `json:"truncated,omitempty"`
	Size      int    `json:"size"`
	Value     []byte `json:"value,omitempty"`
	Created   int64  `json:"created,string"`
	Modified  int64  `json:"modified,string"`
	Version   int64  `json:"version,omitempty"`
	Lease     int64  `json:"lease,omitempty,string"`
	TTL       *int64 `json:"ttl_ms,omitempty"`
	inspect.Stamp
	Totals *totals     `json:"totals,omitempty"`
	Text   render.Text `json:"text,omitzero"`
}

// totals is the JSON form of [node.Totals].
type totals struct {
	Keys    int   `json:"keys"`
	Bytes   int64 `json:"bytes"`
	Partial bool  `json:"partial,omitempty"`
}

// browseResponse is the JSON form of a [node.BrowsePage].
type browseResponse struct {
	Entries []entry `json:"entries"`
	Next    []byte  `json:"next,omitempty"`
	Totals  *totals `json:"totals,omitempty"`
}

// serveBrowse returns a page of the keys with a prefix, without their values, or one key with its value.
func serveBrowse(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	p := httpd.ParametersOf(ctx.QueryArgs())
	query := parseBrowse(p)
	reveal := p.Flag("reveal")
	if err := p.End(); err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	browser, err := r.Member.Browse(context.Background(), r.KeyCaller(), query)
	if httpd.IsDenial(err) {
		r.Deny(ctx, err)
		return
	}
	if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusServiceUnavailable, err.Error())
		return
	}
	if query.Exact || query.Totals || query.Contains != "" {
		endScan, ok := r.AwaitScan(ctx)
		if !ok {
			return
		}
		defer endScan()
	}
	page := browser.Page()
	entries := make([]entry, len(page.Entries))
	for i, found := range page.Entries {
		entries[i] = entry{
			Key:       []byte(found.Key),
			Dir:       found.Dir,
			Truncated: found.Truncated,
			Size:      len(found.Value),
			Created:   found.Created,
			Modified:  found.Modified,
			Version:   found.Version,
			Lease:     found.Lease,
			Stamp:     inspect.StampOf(found.Stamp, page.ShowAddresses),
			Totals:    (*totals)(found.Totals),
		}
		if query.Exact {
			entries[i].Text = render.Value(found.Key, found.Value, reveal)
			if !entries[i].Text.Hidden {
				entries[i].Value = []byte(found.Value)
			}
		}
		if found.Expires {
			entries[i].TTL = new(found.TTL.Milliseconds())
		}
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, browseResponse{Entries: entries, Next: []byte(page.Next), Totals: (*totals)(page.Totals)})
}

// parseBrowse parses the parameters of /v1/browse that select keys.
func parseBrowse(p *httpd.Parameters) node.BrowseQuery {
	space := cmp.Or(p.Text("space"), "v2")
	query := node.BrowseQuery{
		V3:       space == "v3",
		Prefix:   p.Text("prefix"),
		After:    p.Text("after"),
		Contains: p.Text("contains"),
		Totals:   p.Flag("totals"),
		Limit:    int(p.Number("limit", defaultEntries, maxEntries)),
	}
	if p.Has("key") {
		// An exact query carries its key in Prefix.
		query.Exact = true
		query.Prefix = p.Text("key")
	}
	if space != "v2" && space != "v3" {
		p.Fail(`"space" must be v2 or v3, not %.20q`, space)
	}
	if query.Exact && (p.Has("prefix") || p.Has("after") || p.Has("contains") || query.Totals) {
		p.Fail(`"key" cannot be combined with "prefix", "after", "contains" or "totals"`)
	}
	return query
}
