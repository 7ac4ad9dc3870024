package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/httpd/inspect"
	"holdfast/httpd/render"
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
	query, err := parseBrowse(ctx.QueryArgs())
	if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	page, err := r.Member.Browse(context.Background(), r.KeyCaller(), query)
	if httpd.IsDenial(err) {
		r.Deny(ctx, err)
		return
	}
	if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusServiceUnavailable, err.Error())
		return
	}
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
			entries[i].Text = render.Value(found.Key, found.Value, ctx.QueryArgs().GetBool("reveal"))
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

// parseBrowse parses and validates the query parameters of /v1/browse.
func parseBrowse(args *fasthttp.Args) (node.BrowseQuery, error) {
	space := cmp.Or(string(args.Peek("space")), "v2")
	query := node.BrowseQuery{
		V3:       space == "v3",
		Prefix:   string(args.Peek("prefix")),
		After:    string(args.Peek("after")),
		Contains: string(args.Peek("contains")),
		Totals:   args.GetBool("totals"),
		Limit:    defaultEntries,
	}
	if args.Has("key") {
		// An exact query carries its key in Prefix.
		query.Exact = true
		query.Prefix = string(args.Peek("key"))
	}
	if args.Has("limit") {
		query.Limit = args.GetUintOrZero("limit")
	}
	switch {
	case space != "v2" && space != "v3":
		return query, fmt.Errorf(`"space" must be v2 or v3, not %.20q`, space)
	case query.Exact && (args.Has("prefix") || args.Has("after") || args.Has("contains") || query.Totals):
		return query, errors.New(`"key" cannot be combined with "prefix", "after", "contains" or "totals"`)
	case query.Limit < 1 || query.Limit > maxEntries:
		return query, fmt.Errorf(`"limit" must be a number from 1 to %d`, maxEntries)
	}
	return query, checkParameters(args)
}

// checkParameters rejects unknown parameters and invalid booleans.
func checkParameters(args *fasthttp.Args) error {
	for name, value := range args.All() {
		switch string(name) {
		case "space", "key", "prefix", "contains", "after", "limit", "token":
		case "totals", "reveal":
			if string(value) != "true" && string(value) != "false" {
				return fmt.Errorf("%q must be true or false", name)
			}
		default:
			return fmt.Errorf("unknown parameter %.40q", name)
		}
	}
	return nil
}
