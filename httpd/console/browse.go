package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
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
}

// serveBrowse returns a page of the keys with a prefix, without their values, or one key with its value.
func serveBrowse(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	query, err := parseBrowse(ctx.QueryArgs())
	if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	page, more, err := r.Member.Browse(context.Background(), r.KeyCaller(), query)
	if httpd.IsDenial(err) {
		r.Deny(ctx, err)
		return
	}
	if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusServiceUnavailable, err.Error())
		return
	}
	entries := make([]entry, len(page))
	for i, found := range page {
		entries[i] = entry{
			Key:       []byte(found.Key),
			Dir:       found.Dir,
			Truncated: found.Truncated,
			Size:      len(found.Value),
			Created:   found.Created,
			Modified:  found.Modified,
			Version:   found.Version,
			Lease:     found.Lease,
		}
		if query.Exact {
			entries[i].Value = []byte(found.Value)
		}
		if found.Expires {
			entries[i].TTL = new(found.TTL.Milliseconds())
		}
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, map[string]any{"entries": entries, "more": more})
}

// parseBrowse parses and validates the query parameters of /v1/browse.
func parseBrowse(args *fasthttp.Args) (node.BrowseQuery, error) {
	space := cmp.Or(string(args.Peek("space")), "v2")
	query := node.BrowseQuery{
		V3:     space == "v3",
		Prefix: string(args.Peek("prefix")),
		After:  string(args.Peek("after")),
		Limit:  defaultEntries,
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
	case query.Exact && (args.Has("prefix") || args.Has("after")):
		return query, errors.New(`"key" cannot be combined with "prefix" or "after"`)
	case query.Limit < 1 || query.Limit > maxEntries:
		return query, fmt.Errorf(`"limit" must be a number from 1 to %d`, maxEntries)
	}
	return query, nil
}
