package proxy

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// member is a server that answers every request in the same way, and records the requests.
type member struct {
	url   string
	asked chan string
	conns chan net.Conn
}

// The behaviors of a member: a response, a refusal, or closing the connection without a response.
const (
	answers = "HTTP/1.1 200 OK\r\nX-Etcd-Index: 7\r\nContent-Length: 2\r\n\r\nok"
	refuses = "HTTP/1.1 503 Service Unavailable\r\n" + MarkHeader + ": refused\r\nContent-Length: 9\r\n\r\nnot ready"
	breaks  = ""
)

func newMember(t *testing.T, network *transporttest.Memory, name, does string) *member {
	ln, err := network.Host(name).Listen(name + ":1")
	require.NoError(t, err)
	m := &member{url: "http://" + name + ":1", asked: make(chan string, 100), conns: make(chan net.Conn, 100)}
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			m.conns <- c
			go m.serve(c, does)
		}
	}()
	return m
}

func (m *member) serve(c net.Conn, does string) {
	defer c.Close()
	in := bufio.NewReader(c)
	for {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		m.asked <- r.Method + " " + r.RequestURI + " " + string(body) + " " + r.Header.Get("X-Mine") +
			r.Header.Get("Te") + " " + r.Header.Get(MarkHeader)
		if does == breaks {
			return
		}
		if _, err := io.WriteString(c, does); err != nil {
			return
		}
	}
}

func newClient(t *testing.T, network *transporttest.Memory) *Client {
	client := New(Config{
		Networks:              Networks{HTTP: network.Host("sender")},
		MaxRequests:           2,
		MaxPerOrigin:          3,
		ResponseHeaderTimeout: 10 * time.Second,
		PieceTimeout:          10 * time.Second,
	})
	t.Cleanup(client.Close)
	return client
}

func newRequest(method, body string) *Request {
	h := new(fasthttp.RequestHeader)
	h.SetMethod(method)
	h.SetHost("h")
	h.Set("X-Mine", "yes")
	h.Set("TE", "trailers")
	return &Request{Header: h, URI: []byte("/v2/keys/a?b=%2F"), Body: []byte(body), Sender: "me"}
}

// A request is sent to the next member only if it certainly was not executed, or if it is a read.
func TestSentOnce(t *testing.T) {
	for _, row := range []struct {
		name, method string
		first        string
		asked        []int // of the first and the second member
		err          error
	}{
		{name: "write, refused", method: "PUT", first: refuses, asked: []int{1, 1}},
		{name: "write, broken off", method: "PUT", first: breaks, asked: []int{1, 0}, err: ErrNoResponse},
		{name: "delete, broken off", method: "DELETE", first: breaks, asked: []int{1, 0}, err: ErrNoResponse},
		{name: "read, broken off", method: "GET", first: breaks, asked: []int{1, 1}},
		{name: "write, answered", method: "PUT", first: answers, asked: []int{1, 0}},
	} {
		t.Run(row.name, func(t *testing.T) {
			network := transporttest.NewMemory()
			a := newMember(t, network, "a", row.first)
			b := newMember(t, network, "b", answers)
			resp, err := newClient(t, network).Do(t.Context(), []string{"http://gone:1", a.url, b.url},
				newRequest(row.method, ""))
			assert.Equal(t, row.asked, []int{len(a.asked), len(b.asked)})
			if row.err != nil {
				require.ErrorIs(t, err, row.err)
				require.NotErrorIs(t, err, ErrNoMember)
				return
			}
			require.NoError(t, err)
			body, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			assert.Equal(t, "ok", string(body))
			assert.Equal(t, "7", resp.Header.Get("X-Etcd-Index"))
			require.NoError(t, resp.Body.Close())
		})
	}
}

// If no member accepts a request, nothing was done.
func TestNoMember(t *testing.T) {
	network := transporttest.NewMemory()
	a := newMember(t, network, "a", refuses)
	client := newClient(t, network)
	for range 20 {
		_, err := client.Do(t.Context(), []string{a.url}, newRequest("PUT", "x"))
		require.ErrorIs(t, err, ErrNoMember)
		require.NotErrorIs(t, err, ErrNoResponse)
	}
	assert.Len(t, a.asked, 20, "a refusal concerns only its own request")
	_, err := client.Do(t.Context(), nil, newRequest("PUT", "x"))
	require.ErrorIs(t, err, ErrNoMember)
}

// However a request fails, the member is still asked for the next one. After a timeout others are preferred.
func TestFailedRequestDoesNotAffectOthers(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithTimeout(t.Context(), -time.Second)
	defer cancel()
	const silent = "HTTP/1.1 200 OK\r\n"
	for _, row := range []struct {
		name, does string
		ctx        context.Context
		first      string
	}{
		{name: "canceled", does: breaks, ctx: canceled, first: "a"},
		{name: "expired", does: breaks, ctx: expired, first: "a"},
		{name: "refused", does: refuses, ctx: t.Context(), first: "a"},
		{name: "closed", does: breaks, ctx: t.Context(), first: "a"},
		{name: "timed out", does: silent, ctx: t.Context(), first: "b"},
	} {
		t.Run(row.name, func(t *testing.T) {
			network := transporttest.NewMemory()
			a := newMember(t, network, "a", row.does)
			client := newClient(t, network)
			if row.does == silent {
				client.cfg.ResponseHeaderTimeout = time.Millisecond
			}
			_, err := client.Do(row.ctx, []string{a.url}, newRequest("GET", ""))
			require.ErrorIs(t, err, ErrNoMember)
			assert.Zero(t, client.failed[a.url])
			assert.Equal(t, "http://"+row.first+":1", client.inOrder([]string{a.url, "http://b:1"})[0])
		})
	}
}

// An unreachable member is tried last, and not dialed for a moment.
func TestUnreachableMember(t *testing.T) {
	client := newClient(t, transporttest.NewMemory())
	members := []string{"http://gone:1", "http://b:1"}
	_, err := client.Do(t.Context(), members[:1], newRequest("GET", ""))
	require.ErrorIs(t, err, ErrNoMember)
	assert.NotZero(t, client.failed[members[0]])
	assert.Equal(t, members[1], client.inOrder(members)[0])
}

// A request is proxied with its headers and the mark, but without those that concern the client's
// connection. Connections are reused, unless the member has closed them.
func TestConnectionsAreReused(t *testing.T) {
	network := transporttest.NewMemory()
	a := newMember(t, network, "a", answers)
	client := newClient(t, network)
	ask := func() {
		resp, err := client.Do(t.Context(), []string{a.url}, newRequest("PUT", "value=1"))
		require.NoError(t, err)
		_, err = io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, "PUT /v2/keys/a?b=%2F value=1 yes me", <-a.asked)
	}
	ask()
	first := client.idle[0]
	ask()
	require.Same(t, first, client.idle[0])
	require.Len(t, client.open, 1)

	require.NoError(t, (<-a.conns).Close())
	require.Eventually(t, func() bool {
		client.mu.Lock()
		defer client.mu.Unlock()
		return len(client.idle) == 0 && len(client.open) == 0
	}, 10*time.Second, time.Millisecond)
	ask()
}

// At most MaxRequests requests are inflight. Further ones wait.
func TestMaxRequests(t *testing.T) {
	network := transporttest.NewMemory()
	a := newMember(t, network, "a", answers)
	client := newClient(t, network)
	var inflight []*http.Response
	for range 2 {
		resp, err := client.Do(t.Context(), []string{a.url}, newRequest("GET", ""))
		require.NoError(t, err)
		inflight = append(inflight, resp)
	}
	require.Equal(t, 2, client.Inflight())
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err := client.Do(ctx, []string{a.url}, newRequest("GET", ""))
	require.True(t, errors.Is(err, ErrNoMember))
	for _, resp := range inflight {
		require.NoError(t, resp.Body.Close())
		require.NoError(t, resp.Body.Close(), "may be repeated")
	}
	require.Zero(t, client.Inflight())
}

// A client that does not read its responses leaves slots for others.
func TestMaxPerOrigin(t *testing.T) {
	network := transporttest.NewMemory()
	a := newMember(t, network, "a", answers)
	client := newClient(t, network)
	client.cfg.MaxPerOrigin = 1
	for _, row := range []struct {
		origin string
		err    error
	}{{"slow", nil}, {"slow", ErrNoMember}, {"other", nil}} {
		r := newRequest("GET", "")
		r.Origin = row.origin
		resp, err := client.Do(t.Context(), []string{a.url}, r)
		require.ErrorIs(t, err, row.err)
		if err == nil {
			defer resp.Body.Close()
		}
	}
}

// Members whose client URLs begin with https are asked with TLS. Without certificates they are passed over.
func TestMemberWithTLS(t *testing.T) {
	network := transporttest.NewMemory()
	a := newMember(t, network, "a", answers)
	b := newMember(t, network, "b", answers)
	secured := "https" + strings.TrimPrefix(a.url, "http")
	client := newClient(t, network)
	_, err := client.Do(t.Context(), []string{secured}, newRequest("GET", ""))
	require.ErrorContains(t, err, "this node has no TLS certificates")
	client.cfg.Networks.HTTPS = network.Host("other")
	client.failed = map[string]time.Time{}
	resp, err := client.Do(t.Context(), []string{secured, b.url}, newRequest("GET", ""))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, []int{1, 0}, []int{len(a.asked), len(b.asked)})
	require.Equal(t, "other", strings.Split((<-a.conns).RemoteAddr().String(), ":")[0], "not the network without TLS")
}

// A request that arrived over TLS skips http:// members, even one that responded last and has an idle connection.
func TestNoDowngrade(t *testing.T) {
	network := transporttest.NewMemory()
	plain := newMember(t, network, "a", answers)
	secure := newMember(t, network, "b", answers)
	members := []string{plain.url, "https://b:1"}
	client := newClient(t, network)
	client.cfg.Networks.HTTPS = network.Host("other")
	r := newRequest("GET", "")
	for _, r.OverTLS = range []bool{false, true} {
		resp, err := client.Do(t.Context(), members, r)
		require.NoError(t, err)
		_, err = io.ReadAll(resp.Body)
		require.NoError(t, errors.Join(err, resp.Body.Close()))
	}
	_, err := client.Do(t.Context(), members[:1], r)
	assert.ErrorIs(t, err, ErrClearText)
	assert.Equal(t, []int{1, 1}, []int{len(plain.asked), len(secure.asked)})
}
