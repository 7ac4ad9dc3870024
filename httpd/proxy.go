package httpd

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/proxy"
	"holdfast/kernel"
	"holdfast/node/replica"
	"holdfast/node/watch"
	"holdfast/transport"
)

// A member that has just started must first apply the entries that it may have served before. Until
// then it proxies the requests of its clients to other members. The leader confirms what those return,
// so it is never older than what a client has read here before. Before a client gets such a response,
// this member tells its replica (AllowProxiedAnswer), whose own later responses are then not older
// either.

const (
	// MaxProxied limits the requests that a member proxies at the same time. Further ones wait.
	MaxProxied = 256
	// proxyRetryPause is the pause before a request that no member has accepted is tried again.
	proxyRetryPause = 20 * time.Millisecond
	// headerDirOnly passes keysRequest.dirOnly to the member that continues a watch and cannot check permissions yet.
	headerDirOnly = "X-Holdfast-Directory-Only"
)

// newProxyClient returns a client for requests to other members. It is closed when the replica stops.
func (s *Server) newProxyClient() *proxy.Client {
	client := proxy.New(proxy.Config{
		Networks: s.networks, MaxRequests: s.maxProxied(), MaxPerOrigin: (s.maxProxied() + 1) / 2, PieceTimeout: s.limits.WriteTimeout,
		// The other member needs up to the same request timeout, and then has to deliver its response.
		ResponseHeaderTimeout: s.replica.RequestTimeout() + time.Second,
	})
	go func() {
		<-s.replica.Done()
		client.Close()
	}()
	return client
}

// maxProxied is MaxProxied, or less if the process may open only few files. A client agent has a file descriptor
// for one proxied request per connection. A lower limit would let slow requests of one client block all others.
func (s *Server) maxProxied() int {
	if s.clientAgent() != nil {
		return s.limits.MaxConns
	}
	return min(s.limits.MaxConns/8+1, MaxProxied)
}

// mustProxy reports whether this member has not caught up, and others should answer for it.
func (s *Server) mustProxy() bool { return s.proxyClient != nil && s.replica.NeedsProxy() }

// proxyKeys proxies a request of the keys API. If it returns false, this member has to answer itself.
func (s *Server) proxyKeys(ctx *fasthttp.RequestCtx, x *requestState, watches, reads bool) (answered bool) {
	uri := ctx.Request.Header.RequestURI()
	switch {
	case watches:
		return s.proxyWatch(ctx, x)
	case reads:
		uri = withQuorum(uri)
	}
	return s.proxy(ctx, x, uri)
}

// otherClientURLs returns the client URLs of the other members, the leader's first.
func (s *Server) otherClientURLs() (urls []string) {
	members, _ := s.replica.Members()
	status := s.replica.Status()
	for i := range members {
		switch members[i].ID {
		case status.ID:
		case status.LeaderID:
			urls = append(members[i].ClientURLs[:len(members[i].ClientURLs):len(members[i].ClientURLs)], urls...)
		default:
			urls = append(urls, members[i].ClientURLs...)
		}
	}
	return urls
}

// proxy answers a request with the response of another member. If it returns false, this member has to
// answer itself: it has caught up in the meantime, or no member can answer.
func (s *Server) proxy(ctx *fasthttp.RequestCtx, x *requestState, uri []byte) (answered bool) {
	if proxy.IsProxied(&ctx.Request.Header) {
		proxy.Refuse(ctx, replica.ErrNotReady.Error())
		x.forwarded = true
		return true
	}
	resp, err := s.sendToOthers(ctx, x, uri)
	if err == nil {
		err = s.copyResponse(ctx, resp)
	}
	switch {
	case errors.Is(err, proxy.ErrNoMember):
		return false
	case err != nil:
		s.sendError(ctx, x, errorOf(replica.ErrUnknown))
	}
	x.forwarded = true
	return true
}

// sendToOthers sends a request to other members until one answers, the request times out, or this
// member has caught up. ErrNoMember means that the request changed nothing.
func (s *Server) sendToOthers(ctx *fasthttp.RequestCtx, x *requestState, uri []byte) (*http.Response, error) {
	limited, cancel := context.WithTimeout(context.Background(), s.replica.RequestTimeout())
	defer cancel()
	r := &proxy.Request{Header: &ctx.Request.Header, URI: uri, Body: ctx.Request.Body(), Sender: formatIdentity(s.replica.Identity()), OverTLS: overTLS(ctx), Origin: clientOf(ctx).Host}
	if x.certified != "" && len(authorizationOf(&ctx.Request.Header, x)) == 0 {
		var done func()
		r.Voucher, done = s.replica.Vouch(x.certified)
		defer done()
	}
	for {
		resp, err := s.proxyClient.Do(limited, s.otherClientURLs(), r)
		if err == nil {
			if err = s.replica.AllowProxiedAnswer(limited); err == nil {
				return resp, nil
			}
			_ = resp.Body.Close()
			return nil, noResponse(ctx, err)
		}
		if !errors.Is(err, proxy.ErrNoMember) || s.replica.WaitReady(proxyRetryPause) || limited.Err() != nil || s.stopping() {
			return nil, err
		}
	}
}

// checkSender returns an error for a forwarded request that this node must not serve: it is not a member, or the sender
// belongs to another cluster. The certificate of a forwarded request is that of a node and never stands for a user;
// a voucher does.
func (s *Server) checkSender(h *fasthttp.RequestHeader, x *requestState) (err error) {
	if !proxy.IsProxied(h) {
		return nil
	}
	x.certified = ""
	if x.replica == nil {
		return errors.New(s.noCluster())
	}
	if meant := proxy.ClusterOf(h); len(meant) > 0 && string(meant) != formatIdentity(x.replica.Identity()) {
		return errors.New("this server belongs to a different cluster than the client agent")
	}
	if peer, ok := parseIdentity(string(proxy.SenderOf(h))); ok {
		own := x.replica.Identity()
		if err := own.Check(peer, transport.ProtoMember); err != nil {
			return err
		}
		// While the request waits for a leader, this member could become part of another cluster, with other users.
		if own.Lineage == ([16]byte{}) && own.Lineage != peer.Lineage {
			return fmt.Errorf("cannot verify that both members belong to the same cluster: %w", transport.ErrNoLineage)
		}
	}
	if voucher := proxy.VoucherOf(h); len(voucher) > 0 {
		if !s.vouchers.Acquire(x.client) {
			return replica.ErrBusy
		}
		defer s.vouchers.Release()
		x.certified, err = x.replica.VouchedUser(string(voucher))
	}
	return err
}

// formatIdentity formats the ids of cluster and lineage for the header of a proxied request.
func formatIdentity(id transport.ClusterIdentity) string {
	return fmt.Sprintf("%x/%x", id.Cluster, id.Lineage)
}

func parseIdentity(text string) (id transport.ClusterIdentity, ok bool) {
	cluster, lineage, _ := strings.Cut(text, "/")
	var err error
	if id.Cluster, err = strconv.ParseUint(cluster, 16, 64); err != nil || len(lineage) != hex.EncodedLen(len(id.Lineage)) {
		return id, false
	}
	_, err = hex.Decode(id.Lineage[:], []byte(lineage))
	return id, err == nil
}

// noResponse wraps the error of a request that another member has served, but whose response cannot
// be given to the client. A read has changed nothing; the outcome of a write is unknown.
func noResponse(ctx *fasthttp.RequestCtx, err error) error {
	if ctx.IsGet() || ctx.IsHead() {
		return errors.Join(proxy.ErrNoMember, err)
	}
	return errors.Join(proxy.ErrNoResponse, err)
}

// withQuorum returns the URI of a read with quorum=true, so that the leader confirms the result.
func withQuorum(uri []byte) []byte {
	path, query, _ := bytes.Cut(uri, []byte("?"))
	out := append(bytes.Clone(path), "?quorum=true"...)
	if len(query) > 0 {
		out = append(append(out, '&'), query...)
	}
	return out
}

// copyResponse copies the response of another member to the client. If it returns an error, the client
// has received nothing yet.
func (s *Server) copyResponse(ctx *fasthttp.RequestCtx, resp *http.Response) error {
	var content []byte
	// A large body is streamed, so that it needs no memory that clientMemory would have to count.
	small := resp.ContentLength >= 0 && resp.ContentLength < minTrackedBytes
	if small && !ctx.IsHead() {
		var err error
		content, err = io.ReadAll(resp.Body)
		if _ = resp.Body.Close(); err != nil {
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
		s.streamBody(ctx, &proxiedBody{from: resp.Body})
	}
	return nil
}

// streamBody answers with a body of unknown length.
func (s *Server) streamBody(ctx *fasthttp.RequestCtx, body *proxiedBody) {
	if ctx.Request.Header.IsHTTP11() {
		body.renew = s.deadlineRenewer(ctx.Conn(), streamedResponseTimeout)
		ctx.Response.SetBodyStream(body, -1)
		return
	}
	// HTTP/1.0 has no chunks: the response ends with the connection.
	head := appendHead(nil, ctx)
	s.hijack(ctx, func(c *hijackedConn) bool {
		defer body.Close()
		body.renew = s.deadlineRenewer(c.serverConn, streamedResponseTimeout)
		if body.renew() != nil {
			return false
		}
		if _, err := c.Write(head); err == nil {
			_, _ = body.WriteTo(c.serverConn) // a slow client gets a truncated response
		}
		return false
	}, func() { _ = body.Close() })
}

// proxiedBody is the body of another member's response. It is copied to the client as it comes.
type proxiedBody struct {
	from io.ReadCloser
	// renew sets a new write deadline on the client's connection before each write.
	renew func() error
}

// WriteTo implements io.WriterTo, which fasthttp calls because of SupportsBodyWriteTo. After an error
// fasthttp closes the connection, and the client sees that the last chunk is missing.
func (b *proxiedBody) WriteTo(to io.Writer) (int64, error) {
	out := &deadlineWriter{w: to, renew: b.renew}
	_, err := io.CopyBuffer(out, struct{ io.Reader }{b.from}, make([]byte, chunkBytes))
	return out.n, err
}

// SupportsBodyWriteTo implements fasthttp.BodyWriterTo.
func (b *proxiedBody) SupportsBodyWriteTo() bool { return true }

// Read implements io.Reader. It is never called.
func (b *proxiedBody) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

// Close implements io.Closer.
func (b *proxiedBody) Close() error { return b.from.Close() }

// proxyWatch begins a watch on a member that has not caught up. Another member returns the events up to
// now; if there are any, they are the response. Otherwise the watch waits here, from the index that the
// other member has reached, and gets its events when this member applies them. So it does not depend on
// the other member any longer.
func (s *Server) proxyWatch(ctx *fasthttp.RequestCtx, x *requestState) (answered bool) {
	if proxy.IsProxied(&ctx.Request.Header) {
		return s.proxy(ctx, x, nil)
	}
	before := s.replica.Access()
	resp, err := s.sendToOthers(ctx, x, ctx.Request.Header.RequestURI())
	if err != nil {
		return false
	}
	if resp.StatusCode != fasthttp.StatusOK || resp.ContentLength != 0 {
		return s.copyResponse(ctx, resp) == nil
	}
	_ = resp.Body.Close()
	var at [3]uint64
	for i, name := range [][]byte{headerEtcdIndex, headerRaftIndex, headerRaftTerm} {
		if at[i], err = strconv.ParseUint(resp.Header.Get(string(name)), 10, 64); err != nil {
			return false
		}
	}
	q := &x.request
	q.dirOnly = resp.Header.Get(headerDirOnly) != ""
	watcher, err := s.replica.WatchUnchecked(q.watchedPath(), q.recursive, q.stream, kernel.StoreIndex(max(at[0]+1, q.waitIndex)), nil)
	if err != nil {
		return false
	}
	if now := s.replica.Access(); now != before && now.Enabled {
		watcher.Close() // it missed a change of permissions, which may be newer than the other member's check
	}
	watcher.Index, watcher.LogIndex, watcher.Term = kernel.StoreIndex(at[0]), kernel.LogIndex(at[1]), at[2]
	h := &ctx.Request.Header
	w := &clientWatch{server: s, watcher: watcher, origin: s.browsers.allowedOrigin(h), stream: q.stream, chunked: h.IsHTTP11(), keepConn: h.IsHTTP11() && !h.ConnectionClose()}
	s.hijack(ctx, w.serve, watcher.Close)
	return true
}

// sendPastEvents answers a watch for another member, which has not caught up. The response has the
// events up to now, possibly none.
func (s *Server) sendPastEvents(ctx *fasthttp.RequestCtx, x *requestState) {
	_, err := s.replica.Linearizable(context.Background())
	if err != nil {
		s.sendError(ctx, x, errorOf(err))
		return
	}
	watcher, err := s.beginWatch(&ctx.Request.Header, x, strings.Clone(x.request.command.Path))
	if err != nil {
		s.sendError(ctx, x, errorOf(err))
		return
	}
	events, _ := watcher.Take()
	watcher.Close()
	setIndices(&ctx.Response.Header, watcher.Index, watcher.LogIndex, watcher.Term)
	if len(events) > 0 {
		s.streamBody(ctx, &proxiedBody{from: &eventReader{events: events}})
	} else if x.request.dirOnly {
		ctx.Response.Header.Set(headerDirOnly, "true")
	}
}

// eventReader reads events in JSON, one after the other.
type eventReader struct {
	events []*watch.SharedEvent
	rest   []byte // of the current event
}

// Read implements io.Reader.
func (r *eventReader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 {
		if len(r.events) == 0 {
			return 0, io.EOF
		}
		r.rest = chunkedEvent(r.events[0].Encoded(encodeChunked)).json()
		r.events[0], r.events = nil, r.events[1:]
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Close implements io.Closer.
func (r *eventReader) Close() error { return nil }
