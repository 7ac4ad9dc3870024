package etcdv2

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/node"
)

// serveVersion serves /version. The body has the etcd versions that clients check, and a header has Holdfast's own.
// Until the cluster version is known, the body has etcd's placeholders.
func (h *handler) serveVersion(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET") {
		return
	}
	if build, _ := h.node.Build(); build != "" {
		ctx.Response.Header.Set("X-Holdfast-Version", build)
	}
	_, clusterVersion := r.Member.Members()
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	body := []byte(`{"etcdserver":"` + node.EtcdVersion + `"`)
	body = append(body, `,"etcdcluster":`...)
	body = appendString(body, cmp.Or(clusterVersion, "not_decided"))
	body = append(body, `,"storage":`...)
	body = appendString(body, cmp.Or(clusterVersion, "unknown"))
	ctx.Response.SetBody(append(body, '}'))
}
