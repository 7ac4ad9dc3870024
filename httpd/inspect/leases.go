package inspect

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// Limits on the responses of /v1/leases.
const (
	leasesPerPage = 250
	// listedLeaseKeys is the number of keys per lease in a list, and shownLeaseKeys the number for a single lease.
	listedLeaseKeys = 3
	shownLeaseKeys  = 1000
	keyExcerptBytes = 512
)

// LeaseID identifies a lease. Its text form is hexadecimal, as in etcdctl.
type LeaseID int64

// ParseLeaseID parses a hexadecimal lease ID.
func ParseLeaseID(text string) (LeaseID, error) {
	id, err := strconv.ParseInt(text, 16, 64)
	if err != nil {
		return 0, fmt.Errorf("%.40q is not a hexadecimal lease ID", text)
	}
	return LeaseID(id), nil
}

// String returns the ID in hexadecimal, padded with zeros.
func (id LeaseID) String() string { return fmt.Sprintf("%016x", int64(id)) }

// MarshalText implements encoding.TextMarshaler.
func (id LeaseID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *LeaseID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseLeaseID(string(text))
	return err
}

// Leases is the response of GET /v1/leases.
type Leases struct {
	// Leases is in ID order. More reports whether another page follows.
	Leases []Lease `json:"leases"`
	More   bool    `json:"more"`
}

// Lease is a lease with the keys that the caller may read.
type Lease struct {
	LeaseStatus
	// Keys holds the first of KeyCount keys.
	Keys     []Excerpt `json:"keys"`
	KeyCount int       `json:"key_count"`
}

// LeaseStatus is the state of a lease.
type LeaseStatus struct {
	ID LeaseID `json:"id"`
	// TTL is the granted time to live in seconds.
	TTL int64 `json:"ttl"`
	// RemainingMillis is the time until the lease expires. IdleMillis is the time since its last renewal, or else since
	// its grant.
	RemainingMillis int64 `json:"remaining_ms"`
	IdleMillis      int64 `json:"idle_ms"`
	// Owner requested the lease at the time Granted. Both are unknown if the caller may not see them.
	Owner   Author    `json:"owner"`
	Granted time.Time `json:"granted,omitzero"`
}

// Excerpt is a key or a value or, if Truncated is set, its beginning.
type Excerpt struct {
	Bytes     []byte `json:"bytes"`
	Truncated bool   `json:"truncated,omitempty"`
}

func excerptOf(text string, maxBytes int) Excerpt {
	return Excerpt{Bytes: []byte(text[:min(len(text), maxBytes)]), Truncated: len(text) > maxBytes}
}

// leaseQuery selects the lease id, or else a page of the leases that follow after. An ID is nil if it was not given.
type leaseQuery struct {
	id, after *LeaseID
	prefix    string
}

func (h *handler) serveLeases(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	query, err := parseLeaseQuery(ctx.QueryArgs())
	if err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	h.scanLeases(ctx, r, func(view *node.LeaseView, isRoot bool) (any, error) {
		found, more := query.find(view)
		response := Leases{Leases: []Lease{}, More: more}
		for _, details := range found {
			response.Leases = append(response.Leases, leaseOf(details, isRoot))
		}
		return response, nil
	})
}

// scanLeases responds with the result of scan. Only one scan runs at a time, because it may visit every leased key.
func (h *handler) scanLeases(
	ctx *fasthttp.RequestCtx, r *httpd.Request, scan func(view *node.LeaseView, isRoot bool) (any, error),
) {
	v3 := r.Member.V3(r.KeyCaller())
	view, err := v3.LeaseView(context.Background())
	if err != nil {
		sendFailure(ctx, r, err)
		return
	}
	endScan, ok := r.AwaitScan(ctx)
	if !ok {
		return
	}
	defer endScan()
	response, err := scan(view, v3.IsRoot())
	if err != nil {
		sendFailure(ctx, r, err)
		return
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, response)
}

func parseLeaseQuery(args *fasthttp.Args) (leaseQuery, error) {
	p := httpd.ParametersOf(args)
	query := leaseQuery{id: leaseIDParameter(p, "id"), after: leaseIDParameter(p, "after"), prefix: p.Text("prefix")}
	if args.Has("id") && (args.Has("after") || args.Has("prefix")) {
		p.Fail(`"id" cannot be combined with "prefix" or "after"`)
	}
	return query, p.End()
}

// leaseIDParameter returns a parameter that is a lease ID, or nil if it is absent.
func leaseIDParameter(p *httpd.Parameters, name string) *LeaseID {
	if !p.Has(name) {
		return nil
	}
	id, err := ParseLeaseID(p.Text(name))
	if err != nil {
		p.Fail("%q must be a hexadecimal lease ID", name)
	}
	return &id
}

// find returns the selected leases, and whether another page follows.
func (q leaseQuery) find(view *node.LeaseView) (found []node.LeaseDetails, more bool) {
	if q.id != nil {
		if details, ok := view.Lease(int64(*q.id), shownLeaseKeys); ok {
			found = append(found, details)
		}
		return found, false
	}
	from := int64(math.MinInt64)
	if q.after != nil {
		if *q.after == math.MaxInt64 {
			return nil, false
		}
		from = int64(*q.after) + 1
	}
	for details := range view.Leases(from, q.prefix, listedLeaseKeys) {
		if len(found) == leasesPerPage {
			return found, true
		}
		found = append(found, details)
	}
	return found, false
}

func leaseOf(details node.LeaseDetails, isRoot bool) Lease {
	l := Lease{LeaseStatus: leaseStatusOf(details.LeaseStatus, isRoot), Keys: []Excerpt{}, KeyCount: details.KeyCount}
	for _, key := range details.Keys {
		l.Keys = append(l.Keys, excerptOf(key, keyExcerptBytes))
	}
	return l
}

func leaseStatusOf(status node.LeaseStatus, isRoot bool) LeaseStatus {
	return LeaseStatus{
		ID:              LeaseID(status.ID),
		TTL:             status.TTL,
		RemainingMillis: status.Remaining.Milliseconds(),
		IdleMillis:      status.Idle.Milliseconds(),
		Owner:           authorOf(status.Granted, isRoot),
		Granted:         timeOf(status.Granted),
	}
}
