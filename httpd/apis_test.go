package httpd_test

import (
	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/httpd/console"
	"holdfast/httpd/daemon"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/ops"
	"holdfast/node"
)

func init() {
	httpd.MountAPIs = func(s *httpd.Server, n *node.Node, metrics fasthttp.RequestHandler) {
		profile := func(ctx *fasthttp.RequestCtx) { ctx.SetBodyString("profile of " + n.Self().Name) }
		daemon.Mount(s, n, ops.Config{Metrics: metrics, Pprof: profile, ClientMetrics: true}, etcdv3.Config{})
		s.Mount(console.API(n, console.Config{}))
	}
	for _, m := range etcdv3.Methods() {
		httpd.V3Methods = append(httpd.V3Methods, httpd.V3Method{Name: m.Name, Path: m.Path, Need: m.Need})
	}
}
