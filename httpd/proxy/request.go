package proxy

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"
)

// MarkHeader marks a proxied request. A member that cannot serve a marked request calls Reject instead of proxying it
// again. The header is also set on that rejection.
const MarkHeader = "X-Holdfast-Forwarded"

// AgentSender is the value of MarkHeader in the requests of client agents. They expect the same responses as
// other clients.
const AgentSender = "agent"

// clusterHeader identifies the cluster that a client agent's request is intended for.
const clusterHeader = "X-Holdfast-Cluster"

// originHeader carries the address of the original client. Anyone can set it, so it is used only as a fair.Client's
// Origin.
const originHeader = "X-Holdfast-Client"

// Request is a client's request that is to be proxied.
type Request struct {
	Header *fasthttp.RequestHeader
	// URI is the URI for the request line. It can differ from the client's.
	URI []byte
	// Body is the complete request body, unless BodyHeader is set.
	Body []byte
	// BodyHeader is the Content-Length or Transfer-Encoding line for a body that the caller streams after Head. If it
	// is set, Body must be nil.
	BodyHeader string
	// Sender is the value of MarkHeader: the cluster identity of the proxying member, or AgentSender. It must not be
	// empty.
	Sender string
	// Cluster identifies the cluster of a client agent, and is empty for members. Servers of other clusters reject the
	// request.
	Cluster string
	// Origin is the address of the client, or empty.
	Origin string
	// OverTLS is set if the request arrived over TLS. It is then never forwarded in clear text.
	OverTLS bool
	// KeepWaiting, if not nil, replaces Config.ResponseHeaderTimeout for a long-running request. It is called
	// periodically with the member's client URL until the member responds. If it returns false, the request fails with
	// ErrNoResponse.
	KeepWaiting func(member string) bool
}

var canonicalMarkHeader, canonicalOriginHeader = []byte(MarkHeader), []byte(originHeader)

// OriginOf returns the unverified Origin of a proxied request, or nil if it has none.
func OriginOf(h *fasthttp.RequestHeader) []byte { return h.PeekCanonical(canonicalOriginHeader) }

// ClusterOf returns the Cluster of a proxied request, or nil if it has none.
func ClusterOf(h *fasthttp.RequestHeader) []byte { return h.Peek(clusterHeader) }

// SenderOf returns the value of a request's MarkHeader, or nil if it has none.
func SenderOf(h *fasthttp.RequestHeader) []byte { return h.PeekCanonical(canonicalMarkHeader) }

// IsProxied reports whether a request was proxied by a member or a client agent.
func IsProxied(h *fasthttp.RequestHeader) bool { return len(SenderOf(h)) > 0 }

// Reject responds to a proxied request without executing it, so the sender may try another member.
func Reject(ctx *fasthttp.RequestCtx, why string) {
	ctx.Response.Header.Set(MarkHeader, "refused")
	ctx.SetStatusCode(fasthttp.StatusServiceUnavailable)
	ctx.Response.SetBodyString(why + "\n")
}

// Targets returns the client URLs among members to which the request may be sent. It returns ErrClearText if that
// excludes all of them.
func (r *Request) Targets(members []string) ([]string, error) {
	if !r.OverTLS || len(members) == 0 {
		return members, nil
	}
	members = slices.DeleteFunc(slices.Clone(members), func(url string) bool { return !strings.HasPrefix(url, "https://") })
	if len(members) == 0 {
		return nil, ErrClearText
	}
	return members, nil
}

// reads reports whether a request is read-only, and therefore safe to retry.
func (r *Request) reads() bool { return r.Header.IsGet() || r.Header.IsHead() }

// Head returns the encoded request without its body.
func (r *Request) Head() []byte { return r.append(nil) }

// append appends the encoded request. Headers that concern the client's own connection are omitted.
func (r *Request) append(dst []byte) []byte {
	dst = append(append(dst, r.Header.Method()...), ' ')
	dst = append(append(dst, r.URI...), " HTTP/1.1\r\n"...)
	dst = append(dst, "Host: localhost\r\n"...) // the client's Host was checked here, and may not be a name of the member
	for name, value := range r.Header.All() {
		if !isHopByHop(string(name)) {
			dst = append(append(append(append(dst, name...), ": "...), value...), "\r\n"...)
		}
	}
	dst = append(append(append(dst, MarkHeader+": "...), r.Sender...), "\r\n"...)
	if r.Cluster != "" {
		dst = append(append(append(dst, clusterHeader+": "...), r.Cluster...), "\r\n"...)
	}
	if r.Origin != "" {
		dst = append(append(append(dst, originHeader+": "...), r.Origin...), "\r\n"...)
	}
	if r.BodyHeader != "" {
		dst = append(append(dst, r.BodyHeader...), "\r\n"...)
	} else if len(r.Body) > 0 || !r.reads() {
		dst = append(strconv.AppendInt(append(dst, "Content-Length: "...), int64(len(r.Body)), 10), "\r\n"...)
	}
	return append(append(dst, "\r\n"...), r.Body...)
}

// isHopByHop reports whether a header applies only to one hop and must not be forwarded.
func isHopByHop(name string) bool {
	return slices.ContainsFunc(hopByHopHeaders, func(h string) bool { return strings.EqualFold(h, name) })
}

var hopByHopHeaders = []string{
	fasthttp.HeaderConnection, fasthttp.HeaderKeepAlive, fasthttp.HeaderProxyConnection, fasthttp.HeaderTE,
	fasthttp.HeaderTrailer, fasthttp.HeaderTransferEncoding, fasthttp.HeaderUpgrade, fasthttp.HeaderExpect,
	fasthttp.HeaderContentLength, MarkHeader, clusterHeader, originHeader,
	// Only the node that a browser connects to checks the host and the origin.
	fasthttp.HeaderHost, fasthttp.HeaderOrigin, "Sec-Fetch-Site", fasthttp.HeaderVary,
	fasthttp.HeaderAccessControlAllowOrigin, fasthttp.HeaderAccessControlAllowHeaders,
	fasthttp.HeaderAccessControlAllowMethods,
}

// CopyHeader copies the status and the headers of another member's response. It omits those that
// concern the connection to that member.
func CopyHeader(to *fasthttp.ResponseHeader, status int, header http.Header) {
	to.SetStatusCode(status)
	for _, name := range slices.Sorted(maps.Keys(header)) { // sorted, to keep simulations deterministic
		if isHopByHop(name) || name == fasthttp.HeaderDate {
			continue
		}
		to.Del(name)
		for _, v := range header[name] {
			to.Add(name, v)
		}
	}
}
