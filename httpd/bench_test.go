package httpd

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

// Serving a GET.
func BenchmarkGet(b *testing.B) {
	f := newRealTimeFixture(b, Limits{})
	f.put("/some/key", strings.Repeat("v", 256))
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetHost("h")
	ctx.Request.SetRequestURI("/v2/keys/some/key")
	b.ReportAllocs()
	for b.Loop() {
		ctx.Response.Reset()
		f.server.handle(&ctx)
	}
	if ctx.Response.StatusCode() != 200 {
		b.Fatal(ctx.Response.String())
	}
}

// Checking a request's head that needs no change.
func BenchmarkHeadLines(b *testing.B) {
	head := []byte(request("GET", "/v2/keys/some/key", "", "User-Agent: etcd/3.4", "Accept: */*",
		"Accept-Encoding: gzip", "Connection: keep-alive"))
	b.ReportAllocs()
	for b.Loop() {
		h := headNormalizer{inHead: true}
		if h.normalize(head) != nil || h.inHead {
			b.Fatal("changed")
		}
	}
}

// A watch that follows another one on its connection, and finds its event in the history.
func BenchmarkFollowingWatch(b *testing.B) {
	f := newRealTimeFixture(b, Limits{})
	text := watchFrom("/some/key", f.put("/some/key", strings.Repeat("v", 256)))
	c := f.dial()
	b.ReportAllocs()
	for b.Loop() {
		c.send(text)
		if resp, _ := c.readResponse("GET"); resp.StatusCode != 200 {
			b.Fatal(resp.Status)
		}
	}
}
