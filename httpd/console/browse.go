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
	q, err := parseBrowse(ctx.QueryArgs())
	if err != nil {
		fail(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	page, more, err := r.Member.Browse(context.Background(), r.KeyCaller(), q)
	if httpd.IsDenial(err) {
		r.Deny(ctx, err)
		return
	}
	if err != nil {
		fail(ctx, fasthttp.StatusServiceUnavailable, err.Error())
		return
	}
	entries := make([]entry, len(page))
	for i, e := range page {
		entries[i] = entry{
			Key:       []byte(e.Key),
			Dir:       e.Dir,
			Truncated: e.Truncated,
			Size:      len(e.Value),
			Created:   e.Created,
			Modified:  e.Modified,
			Version:   e.Version,
			Lease:     e.Lease,
		}
		if q.Exact {
			entries[i].Value = []byte(e.Value)
		}
		if e.Expires {
			entries[i].TTL = new(e.TTL.Milliseconds())
		}
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, map[string]any{"entries": entries, "more": more})
}

func parseBrowse(args *fasthttp.Args) (node.BrowseQuery, error) {
	space := cmp.Or(string(args.Peek("space")), "v2")
	q := node.BrowseQuery{
		V3:     space == "v3",
		Prefix: string(args.Peek("prefix")),
		After:  string(args.Peek("after")),
		Limit:  defaultEntries,
	}
	if args.Has("key") {
		q.Exact = true
		q.Prefix = string(args.Peek("key"))
	}
	if args.Has("limit") {
		q.Limit = args.GetUintOrZero("limit")
	}
	switch {
	case space != "v2" && space != "v3":
		return q, fmt.Errorf(`"space" must be v2 or v3, not %.20q`, space)
	case q.Exact && (args.Has("prefix") || args.Has("after")):
		return q, errors.New(`"key" cannot be combined with "prefix" or "after"`)
	case q.Limit < 1 || q.Limit > maxEntries:
		return q, fmt.Errorf(`"limit" must be a number from 1 to %d`, maxEntries)
	}
	return q, nil
}
