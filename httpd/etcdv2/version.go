package etcdv2

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/node"
)

func (h *handler) serveVersion(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET") {
		return
	}
	if build, _ := h.node.Build(); build != "" {
		ctx.Response.Header.Set("X-Holdfast-Version", build)
	}
	_, cluster := r.Member.Members()
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	ctx.Response.SetBody(append(appendString([]byte(`{"etcdserver":"`+node.EtcdVersion+`","etcdcluster":`), cmp.Or(cluster, "not_decided")), '}'))
}

func serveHealth(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	switch {
	case !httpd.Allows(ctx, "GET"):
	case r.Member.CheckHealth() != nil:
		httpd.SendText(ctx, fasthttp.StatusServiceUnavailable, `{"health":"false"}`)
	default:
		httpd.SendText(ctx, fasthttp.StatusOK, `{"health":"true"}`)
	}
}
