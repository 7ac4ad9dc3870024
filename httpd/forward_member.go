package httpd

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/proxy"
	"holdfast/node"
	"holdfast/transport"
)

// After a restart, a member must reapply every entry that it may have served before. Until then, it proxies client
// requests to other members. Those responses are confirmed by the leader, so they are never older than anything this
// member returned earlier. Before relaying one, the member calls AllowProxiedResponse, which ensures that later local
// reads are at least as recent.

// MustProxy reports whether the request should be proxied because this member is still catching up.
func (r *Request) MustProxy() bool {
	return r.server.forwarder.networks.HTTP != nil && r.Member.CatchUp().NeedsProxy()
}

// otherClientURLs returns the client URLs of the other members, the leader's first.
func otherClientURLs(m *node.Member) (urls []string) {
	members, _ := m.Members()
	status := m.Status()
	for i := range members {
		switch members[i].ID {
		case status.ID:
		case status.LeaderID:
			urls = slices.Concat(members[i].ClientURLs, urls)
		default:
			urls = append(urls, members[i].ClientURLs...)
		}
	}
	return urls
}

// Proxy sends the request to uri on another member and relays the response. It returns false if this member has caught
// up in the meantime or no other member is available. The handler must then serve the request locally.
func (r *Request) Proxy(ctx *fasthttp.RequestCtx, uri []byte) (responded bool) {
	if proxy.IsProxied(r.Header) {
		proxy.Reject(ctx, node.ErrNotReady.Error())
		r.forwarded = true
		return true
	}
	resp, err := r.SendToOthers(ctx, uri)
	if err == nil {
		err = r.CopyResponse(ctx, resp)
	}
	switch {
	case errors.Is(err, proxy.ErrNoMember):
		return false
	case err != nil:
		r.fail(ctx, fasthttp.StatusInternalServerError, node.ErrUnknown.Error())
	}
	r.forwarded = true
	return true
}

// SendToOthers sends the request to other members until one responds, the request times out, or this member has caught
// up. After proxy.ErrNoMember the request has had no effect.
func (r *Request) SendToOthers(ctx *fasthttp.RequestCtx, uri []byte) (*http.Response, error) {
	f, m := r.server.forwarder, r.Member
	if f.networks.HTTP == nil {
		return nil, proxy.ErrNoMember
	}
	limited, cancel := context.WithTimeout(context.Background(), f.node.RequestTimeout())
	defer cancel()
	out := &proxy.Request{
		Header:  r.Header,
		URI:     uri,
		Body:    ctx.Request.Body(),
		Sender:  FormatIdentity(m.Identity()),
		OverTLS: r.overTLS(),
		Origin:  r.client.Host,
	}
	if r.certified != "" && len(r.authorization()) == 0 {
		var done func()
		out.Voucher, done = m.Vouchers().Issue(r.certified)
		defer done()
	}
	for {
		resp, err := f.client().Do(limited, otherClientURLs(m), out)
		if err == nil {
			if err = m.CatchUp().AllowProxiedResponse(limited); err == nil {
				return resp, nil
			}
			_ = resp.Body.Close()
			return nil, noResponse(ctx, err)
		}
		if !errors.Is(err, proxy.ErrNoMember) || m.WaitReady(proxyRetryPause) || limited.Err() != nil ||
			f.conns.stopping() {
			return nil, err
		}
	}
}

// checkSender returns an error if this node must not serve a forwarded request, because it is not a member or the
// sender belongs to another cluster. The client certificate of a forwarded request identifies a node, so the user is
// taken from the voucher instead.
func (f *forwarder) checkSender(r *Request) (err error) {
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
	if peer, ok := parseIdentity(string(proxy.SenderOf(h))); ok {
		own := r.Member.Identity()
		if err := own.Check(peer, transport.ProtoMember); err != nil {
			return err
		}
		// While the request waits for a leader, this member could become part of another cluster, with other users.
		if own.Lineage == ([16]byte{}) && own.Lineage != peer.Lineage {
			return fmt.Errorf("cannot verify that both members belong to the same cluster: %w", transport.ErrNoLineage)
		}
	}
	if voucher := proxy.VoucherOf(h); len(voucher) > 0 {
		if !f.vouchers.Acquire(r.client) {
			return node.ErrBusy
		}
		defer f.vouchers.Release()
		r.certified, err = r.Member.Vouchers().Verify(string(voucher))
	}
	return err
}

// FormatIdentity formats the cluster and lineage IDs for the header of a proxied request.
func FormatIdentity(id transport.ClusterIdentity) string {
	return fmt.Sprintf("%x/%x", id.Cluster, id.Lineage)
}

func parseIdentity(text string) (id transport.ClusterIdentity, ok bool) {
	cluster, lineage, _ := strings.Cut(text, "/")
	var err error
	id.Cluster, err = strconv.ParseUint(cluster, 16, 64)
	if err != nil || len(lineage) != hex.EncodedLen(len(id.Lineage)) {
		return id, false
	}
	_, err = hex.Decode(id.Lineage[:], []byte(lineage))
	return id, err == nil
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
