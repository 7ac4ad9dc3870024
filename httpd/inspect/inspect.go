package inspect

import (
	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

type handler struct {
	node   *node.Node
	server *httpd.Server
}

// API returns the routes for a node and its server.
func API(n *node.Node, server *httpd.Server) *httpd.API {
	h := &handler{node: n, server: server}
	return &httpd.API{
		Routes: h.routes(),
		Deny:   httpd.DenyWithMessage,
	}
}

func (h *handler) routes() []httpd.Route {
	return []httpd.Route{}
}

// sendFailure responds with an error from package node.
func sendFailure(ctx *fasthttp.RequestCtx, r *httpd.Request, err error) {
	if httpd.IsDenial(err) {
		r.Deny(ctx, err)
		return
	}
	httpd.SendMessage(ctx, fasthttp.StatusServiceUnavailable, err.Error())
}
