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
	// BrowsersOnly limits the check of the Host header to requests from browsers, and accepts names without a dot. It
	// is for a node that clients may reach under names that it does not know, such as that of a load balancer.
	BrowsersOnly bool
}

var (
	headerOrigin    = []byte("Origin")
	headerFetchSite = []byte("Sec-Fetch-Site")
	headerFetchMode = []byte("Sec-Fetch-Mode")
)

// acceptsHost reports whether a request is safe from DNS rebinding. See the fields Hosts and BrowsersOnly.
func (p *BrowserPolicy) acceptsHost(h *fasthttp.RequestHeader) bool {
	host := UnsafeString(h.Host())
	// Strip the port. A colon within brackets belongs to an IPv6 address.
	if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') {
		host = host[:colon]
	}
	if host == "" || host == "-" { // headNormalizer replaces an empty Host with "-"
		return true
	}
	if (len(p.Hosts) == 0 || p.BrowsersOnly) && !strings.Contains(host, ".") {
		return true
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	host = strings.TrimSuffix(host, ".")
	if strings.EqualFold(host, "localhost") || matchesAny(p.Hosts, host) {
		return true
	}
	// A page cannot forge its origin, and an allowed origin does not need DNS rebinding to get access.
	return p.BrowsersOnly && (!isFromBrowser(h) || p.allowedOrigin(h) != "")
}

// isFromBrowser reports whether a request may come from a web page, even one that tries to hide it.
//
// After DNS rebinding, a GET is a same-origin request without TLS, so it has neither an Origin nor a Sec-Fetch header.
// Some browsers also let the page replace the User-Agent. A page can replace or empty Accept-Language too, but cannot
// remove it.
func isFromBrowser(h *fasthttp.RequestHeader) bool {
	if len(h.PeekCanonical(headerOrigin)) > 0 || len(h.PeekCanonical(headerFetchSite)) > 0 {
		return true
	}
	if bytes.HasPrefix(h.UserAgent(), []byte("Mozilla/")) {
		return true
	}
	// The fetch function of Node.js sends Accept-Language, and Sec-Fetch-Mode without Sec-Fetch-Site. Browsers send
	// both or neither, and a page cannot set them.
	isNodeJS := len(h.PeekCanonical(headerFetchMode)) > 0
	return !isNodeJS && len(h.PeekAll(fasthttp.HeaderAcceptLanguage)) > 0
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
