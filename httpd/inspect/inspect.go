package inspect

import (
	"holdfast/httpd"
	"holdfast/internal/fair"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

type handler struct {
	node   *node.Node
	server *httpd.Server
	// These requests wait for other members, so they do not use the server's queue for scans.
	reverts       httpd.SplitQueue
	snapshotLists *fair.Queue
}

// API returns the routes for a node and its server.
func API(n *node.Node, server *httpd.Server) *httpd.API {
	h := &handler{
		node:          n,
		server:        server,
		reverts:       httpd.NewSplitQueue(),
		snapshotLists: httpd.NewQueue(),
	}
	return &httpd.API{
		Routes: h.routes(),
		Deny:   httpd.DenyWithMessage,
	}
}

func (h *handler) routes() []httpd.Route {
	return []httpd.Route{
		httpd.DataRoute("/v1/events", node.AnyUser, httpd.MemberOnly, h.serveEvents),
		httpd.DataRoute("/v1/history", node.AnyUser, httpd.MemberOnly, h.serveHistory),
		h.revertRoute(),
		httpd.DataRoute("/v1/top", node.AnyUser, httpd.MemberOnly, serveTop),
		httpd.DataRoute("/v1/leases", node.AnyUser, httpd.MemberOnly, h.serveLeases),
		httpd.DataRoute("/v1/locks", node.AnyUser, httpd.MemberOnly, h.serveLocks),
		h.snapshotsRoute(),
	}
}

// sendFailure responds with an error from package node.
func sendFailure(ctx *fasthttp.RequestCtx, r *httpd.Request, err error) {
	if httpd.IsDenial(err) {
		r.Deny(ctx, err)
		return
	}
	httpd.SendMessage(ctx, fasthttp.StatusServiceUnavailable, err.Error())
}
