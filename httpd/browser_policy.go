package httpd

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
)

// BrowserPolicy limits what web pages can do through a user's browser. The zero value is the strictest policy that
// does not affect other clients of a node on a loopback address.
type BrowserPolicy struct {
	// Origins may read responses and send writes from a browser, as with etcd's --cors. Each is "*" or has the form
	// scheme://host[:port].
	Origins []string
	// Hosts are the names accepted in the Host header of requests without TLS, as with etcd's --host-whitelist. "*"
	// accepts all. If Hosts is empty, names without a dot are accepted. IP addresses and localhost always are, because
	// DNS rebinding needs a name that the attacker controls.
	Hosts []string
}

var (
	headerOrigin    = []byte("Origin")
	headerFetchSite = []byte("Sec-Fetch-Site")
)

// acceptsHost reports whether the Host header is safe from DNS rebinding. That is the case if it is empty, an IP
// address, localhost or one of p.Hosts. If p.Hosts is empty, names without a dot are accepted too.
func (p *BrowserPolicy) acceptsHost(h *fasthttp.RequestHeader) bool {
	host := UnsafeString(h.Host())
	// Strip the port. A colon within brackets belongs to an IPv6 address.
	if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') {
		host = host[:colon]
	}
	if host == "" || host == "-" { // headNormalizer replaces an empty Host with "-"
		return true
	}
	if len(p.Hosts) == 0 && !strings.Contains(host, ".") {
		return true
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	host = strings.TrimSuffix(host, ".")
	return strings.EqualFold(host, "localhost") || matchesAny(p.Hosts, host)
}

func matchesAny(list []string, name string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return s == "*" || strings.EqualFold(s, name) })
}

// allowedOrigin returns the Access-Control-Allow-Origin header for the response to a request, or "" for none.
func (p *BrowserPolicy) allowedOrigin(h *fasthttp.RequestHeader) string {
	if slices.Contains(p.Origins, "*") {
		return "*"
	}
	if len(p.Origins) > 0 && matchesAny(p.Origins, UnsafeString(h.PeekCanonical(headerOrigin))) {
		return string(h.PeekCanonical(headerOrigin))
	}
	return ""
}

// isForgedWrite reports whether a request is a write from a web page whose origin is not allowed. CORS alone does not
// prevent these, because browsers submit forms without a preflight request. The rules match
// [net/http.CrossOriginProtection]. A WebSocket counts as a write, because CORS does not apply to it at all.
func (p *BrowserPolicy) isForgedWrite(h *fasthttp.RequestHeader) bool {
	isPlainGet := h.IsGet() && !IsWebSocket(h)
	isRead := isPlainGet || h.IsHead() || h.IsOptions()
	if isRead || p.allowedOrigin(h) != "" {
		return false
	}
	if site := string(h.PeekCanonical(headerFetchSite)); site != "" {
		return site != "same-origin" && site != "none"
	}

	// Older browsers send only the Origin header, and other clients send neither.
	origin := h.PeekCanonical(headerOrigin)
	_, host, found := bytes.Cut(origin, []byte("://"))
	sameOrigin := found && bytes.EqualFold(host, h.Host())
	return len(origin) > 0 && !sameOrigin
}

// corsHeaders calls set for each CORS header of a response for an allowed origin. The values are etcd's.
func corsHeaders(origin string, set func(name, value string)) {
	if origin == "" {
		return
	}
	set("Access-Control-Allow-Headers", "accept, content-type, authorization")
	set("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
	set("Access-Control-Allow-Origin", origin)
	if origin != "*" {
		set("Vary", "Origin")
	}
}

func (s *Server) setCORS(ctx *fasthttp.RequestCtx) {
	corsHeaders(s.browsers.allowedOrigin(&ctx.Request.Header), ctx.Response.Header.Set)
}

// IsNavigation reports whether a request comes from a browser's address bar. Java's HTTP client also requests HTML by
// default, but must receive the same response as from etcd.
func IsNavigation(h *fasthttp.RequestHeader) bool {
	if !h.IsGet() && !h.IsHead() {
		return false
	}
	return bytes.Contains(h.Peek(fasthttp.HeaderAccept), []byte("text/html")) &&
		!bytes.HasPrefix(h.UserAgent(), []byte("Java/"))
}
