package httpd

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"holdfast/httpd/proxy"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// checkSender returns an error if this node must not serve a forwarded request, because it is not a member or the
// sender belongs to another cluster. The client certificate of a forwarded request identifies a node, not a user.
func (f *forwarder) checkSender(r *Request) error {
	h := r.Header
	if !proxy.IsProxied(h) {
		return nil
	}
	r.certified = ""
	if r.Member == nil {
		return errors.New(f.node.UnavailableReason())
	}
	if meant := proxy.ClusterOf(h); len(meant) > 0 && string(meant) != FormatIdentity(r.Member.Identity()) {
		return errors.New("this server belongs to a different cluster than the client agent")
	}
	return nil
}

// FormatIdentity formats the cluster and lineage IDs for the header of a proxied request.
func FormatIdentity(id transport.ClusterIdentity) string {
	return fmt.Sprintf("%x/%x", id.Cluster, id.Lineage)
}

// noResponse wraps err for a request that another member served, but whose response cannot be relayed. A read gets
// proxy.ErrNoMember, because it is safe to retry, and a write gets proxy.ErrNoResponse.
func noResponse(ctx *fasthttp.RequestCtx, err error) error {
	if ctx.IsGet() || ctx.IsHead() {
		return errors.Join(proxy.ErrNoMember, err)
	}
	return errors.Join(proxy.ErrNoResponse, err)
}

// CopyResponse copies the response of another member to the client. If it returns an error, the client
// has received nothing yet.
func (r *Request) CopyResponse(ctx *fasthttp.RequestCtx, resp *http.Response) error {
	var content []byte
	// Stream large bodies, so that they do not count against the client memory limit.
	small := resp.ContentLength >= 0 && resp.ContentLength < minTrackedBytes
	if small && !ctx.IsHead() {
		var err error
		content, err = io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			return noResponse(ctx, err)
		}
	}
	proxy.CopyHeader(&ctx.Response.Header, resp.StatusCode, resp.Header)
	switch {
	case ctx.IsHead():
		_ = resp.Body.Close()
		ctx.Response.SkipBody = true
		ctx.Response.Header.SetContentLength(int(resp.ContentLength))
	case small:
		ctx.Response.SetBody(content)
	default:
		r.Stream(ctx, Body{Closer: resp.Body, Write: func(to io.Writer) error {
			_, err := io.CopyBuffer(to, struct{ io.Reader }{Reader: resp.Body}, make([]byte, ChunkBytes))
			return err
		}})
	}
	return nil
}
