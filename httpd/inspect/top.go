package inspect

import (
	"cmp"
	"slices"
	"strconv"

	"holdfast/httpd"
	"holdfast/node/load"

	"github.com/valyala/fasthttp"
)

// DefaultTopRows is the default length of each list in a Top. The maximum is [load.MaxRows].
const DefaultTopRows = 10

// topMemoryBytes estimates the memory needed to sort and encode a full report.
const topMemoryBytes = 2 << 20

// Top is the response of /v1/top: the load of the whole cluster, averaged over the last 15 to 30 seconds.
type Top struct {
	load.Report
	// Members is the number of members, including the unreachable ones.
	Members int `json:"members"`
	// Unreachable lists the members whose load is missing.
	Unreachable []UnreachableMember `json:"unreachable"`
	// Restricted is set if the caller lacks the root role, and therefore receives only its own usage.
	Restricted bool `json:"restricted"`
}

// UnreachableMember is a member that did not report its load.
type UnreachableMember struct {
	// Name is the member's name or, if it has never started, its ID.
	Name string `json:"name"`
	// Error is the reason. Only the root role receives it.
	Error string `json:"error,omitempty"`
}

// serveTop serves /v1/top.
func serveTop(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	p := httpd.ParametersOf(ctx.QueryArgs())
	client := p.Text("client")
	limit := p.Number("limit", DefaultTopRows, load.MaxRows)
	order := cmp.Or(load.Order(p.Text("sort")), load.ByRequests)
	if !slices.Contains(load.Orders(), order) {
		p.Fail(`"sort" must be one of %v`, load.Orders())
	}
	if err := p.End(); err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	if !r.AdmitResponse(topMemoryBytes) {
		return
	}
	cluster, err := r.Member.Load(r.Caller())
	if err != nil {
		sendFailure(ctx, r, err)
		return
	}
	report := cluster.Report
	if client != "" {
		report = report.OfClient(client)
	}
	members, _ := r.Member.Members()
	top := Top{
		Report:      report.Top(order, int(limit)),
		Members:     len(members),
		Unreachable: []UnreachableMember{},
		Restricted:  cluster.Restricted,
	}
	for _, member := range members {
		reason := cluster.Unreachable[member.ID]
		if reason == nil {
			continue
		}
		unreachable := UnreachableMember{Name: cmp.Or(member.Name, strconv.FormatUint(member.ID, 16))}
		if !cluster.Restricted {
			unreachable.Error = reason.Error()
		}
		top.Unreachable = append(top.Unreachable, unreachable)
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, top)
}
