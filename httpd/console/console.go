package console

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"path"
	"strings"
	"sync"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// Config supplies data that is not available from the node.
type Config struct {
	// Activity supplies the charts; see [Activity.Record]. If it is nil, they are empty.
	Activity *Activity
}

type handler struct {
	cfg   Config
	node  *node.Node
	nodes nodeList
}

// API returns the routes of the console for a node. The pages contain no data, so they are public.
func API(n *node.Node, cfg Config) *httpd.API {
	h := &handler{cfg: cfg, node: n}
	return &httpd.API{
		Routes: []httpd.Route{
			{Path: "/", Read: node.Public, Write: node.Public, Local: httpd.AllStates, Serve: h.serveRoot},
			{
				Path:    "/ui",
				Subtree: true,
				Read:    node.Public,
				Write:   node.Public,
				Local:   httpd.AllStates,
				Polled:  true,
				Serve:   serveFile,
			},
			httpd.DataRoute("/v1/overview", node.AnyUser, node.Idle, h.serveOverview),
			httpd.DataRoute("/v1/overview/nodes", node.AnyUser, node.Idle, h.serveNodes),
			httpd.DataRoute("/v1/overview/activity", node.AnyUser, httpd.MemberOnly, h.serveActivity),
			httpd.DataRoute("/v1/browse", node.PerKey, httpd.MemberOnly, serveBrowse),
		},
		Deny: httpd.DenyWithMessage,
	}
}

// serveRoot redirects browsers to the console. For other clients, it treats "/" as an unknown path.
func (h *handler) serveRoot(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	switch {
	case httpd.IsNavigation(r.Header):
		redirect(ctx, "ui/")
	case r.Member != nil:
		httpd.NotFound(ctx)
	default:
		httpd.SendText(ctx, fasthttp.StatusServiceUnavailable, h.node.UnavailableReason())
	}
}

// redirect responds with a redirect to a relative URL, which also works behind a reverse proxy that adds a path prefix.
func redirect(ctx *fasthttp.RequestCtx, to string) {
	ctx.SetStatusCode(fasthttp.StatusFound)
	ctx.Response.Header.Set(fasthttp.HeaderLocation, to)
}

//go:embed dist
var dist embed.FS

var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
	".svg": "image/svg+xml", ".txt": "text/plain; charset=utf-8",
}

// policy is the Content-Security-Policy. It allows only the console's own files and requests. Trusted Types make the
// browser reject any attempt to turn a string into markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

type file struct {
	plain, gzipped []byte
	etag           string
}

// files indexes the embedded files by name. They are compressed on the first request.
var files = sync.OnceValue(func() map[string]file {
	index := map[string]file{}
	entries, _ := dist.ReadDir("dist") // reading embedded files cannot fail
	for _, entry := range entries {
		content, _ := dist.ReadFile("dist/" + entry.Name())
		sum := sha256.Sum256(content)
		index[entry.Name()] = file{
			plain:   content,
			gzipped: fasthttp.AppendGzipBytesLevel(nil, content, fasthttp.CompressBestCompression),
			etag:    fmt.Sprintf(`W/"%x"`, sum[:12]),
		}
	}
	index[""] = index["index.html"]
	return index
})

// serveFile serves one of the embedded files of the console, compressed if the client accepts gzip.
func serveFile(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	name, isBelowUI := strings.CutPrefix(string(r.Path), "/ui/")
	asset, found := files()[name]
	switch {
	case !httpd.Allows(ctx, "GET", "HEAD"):
		return
	case !isBelowUI:
		redirect(ctx, "ui/")
		return
	case !found:
		httpd.NotFound(ctx)
		return
	case name == "":
		name = "index.html"
	}

	header := &ctx.Response.Header
	header.SetContentType(contentTypes[path.Ext(name)])
	header.Set(fasthttp.HeaderContentSecurityPolicy, policy)
	header.Set(fasthttp.HeaderXContentTypeOptions, "nosniff")
	header.Set(fasthttp.HeaderReferrerPolicy, "no-referrer")
	header.Set(fasthttp.HeaderCacheControl, "no-cache") // an upgrade takes effect at the next page load
	header.Set(fasthttp.HeaderETag, asset.etag)
	header.Add(fasthttp.HeaderVary, fasthttp.HeaderAcceptEncoding)
	switch {
	case string(r.Header.Peek(fasthttp.HeaderIfNoneMatch)) == asset.etag:
		ctx.SetStatusCode(fasthttp.StatusNotModified)
	case r.Header.HasAcceptEncoding("gzip"):
		header.SetContentEncoding("gzip")
		ctx.Response.SetBodyRaw(asset.gzipped)
	default:
		ctx.Response.SetBodyRaw(asset.plain)
	}
}
