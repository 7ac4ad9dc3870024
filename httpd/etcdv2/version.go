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
	body := []byte(`{"etcdserver":"` + node.EtcdVersion + `"`)
	body = append(body, `,"etcdcluster":`...)
	body = appendString(body, cmp.Or(cluster, "not_decided"))
	body = append(body, `,"storage":`...)
	body = appendString(body, cmp.Or(cluster, "unknown"))
	ctx.Response.SetBody(append(body, '}'))
}
