package agent

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"holdfast/httpd"
	"holdfast/node"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// member is a server that responds to every request in the same way, and records the requests.
type member struct {
	url      string
	requests chan string
	conns    chan net.Conn
}

// The behaviors of a member: a response, a rejection, or closing the connection without a response.
const (
	responds    = "HTTP/1.1 200 OK\r\nX-Etcd-Index: 7\r\nContent-Length: 2\r\n\r\nok"
	rejects     = "HTTP/1.1 503 Service Unavailable\r\n" + httpd.HeaderProxied + ": refused\r\nContent-Length: 9\r\n\r\nnot ready"
	disconnects = ""
	stalls      = "HTTP/1.1 200 OK\r\n"
)

// headerDisconnect makes any member close the connection without a response.
const headerDisconnect = "X-Disconnect"

func newMember(t *testing.T, network *transporttest.Memory, name, behavior string) *member {
	ln, err := network.Host(name).Listen(name + ":1")
	require.NoError(t, err)
	m := &member{url: "http://" + name + ":1", requests: make(chan string, 100), conns: make(chan net.Conn, 100)}
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			m.conns <- c
			go m.serve(c, behavior)
		}
	}()
	return m
}

func (m *member) serve(c net.Conn, behavior string) {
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
		m.requests <- r.Method + " " + r.RequestURI + " " + string(body)
		if behavior == disconnects || r.Header.Get(headerDisconnect) != "" {
			return
		}
		if _, err := io.WriteString(c, behavior); err != nil {
			return
		}
	}
}

// memoryDialer dials from the host "plain" or "tls", depending on the URL's scheme.
type memoryDialer struct{ network *transporttest.Memory }

func (d memoryDialer) DialMember(ctx context.Context, url string) (net.Conn, error) {
	if addr, ok := strings.CutPrefix(url, "https://"); ok {
		return d.network.Host("tls").Dial(ctx, addr)
	}
	return d.network.Host("plain").Dial(ctx, strings.TrimPrefix(url, "http://"))
}

// urls is a fixed memberList.
type urls []string

func (u urls) ServerURLs() []string   { return u }
func (u urls) Latency() time.Duration { return 0 }

func newTestClient(t *testing.T, network *transporttest.Memory) *client {
	c := newClient(memoryDialer{network: network}, newTestBalancer(), time.Second, time.Minute)
	t.Cleanup(c.transport.CloseIdleConnections)
	return c
}

func newTestRequest(method string) *request {
	return &request{method: method, uri: "/v2/keys/a%2f#?b=%2F", header: http.Header{}, body: []byte("value=1")}
}

// fetch sends a request and reads the whole response.
func fetch(ctx context.Context, c *client, r *request, members ...string) (string, error) {
	resp, _, err := c.do(ctx, urls(members), r)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(resp.Body)
	return string(body), errors.Join(err, resp.Body.Close())
}

// A request is sent to the next member only if it certainly was not executed, or if it is a read.
func TestWriteIsSentAtMostOnce(t *testing.T) {
	for _, row := range []struct {
		name, method, first string
		received            []int // by the first and the second member
		err                 error
	}{
		{name: "rejected write", method: "PUT", first: rejects, received: []int{1, 1}},
		{name: "interrupted write", method: "PUT", first: disconnects, received: []int{1, 0}, err: errNoResponse},
		{name: "interrupted delete", method: "DELETE", first: disconnects, received: []int{1, 0}, err: errNoResponse},
		{name: "interrupted read", method: "GET", first: disconnects, received: []int{1, 1}},
		{name: "successful write", method: "PUT", first: responds, received: []int{1, 0}},
	} {
		t.Run(row.name, func(t *testing.T) {
			network := transporttest.NewMemory()
			a := newMember(t, network, "a", row.first)
			b := newMember(t, network, "b", responds)
			body, err := fetch(t.Context(), newTestClient(t, network), newTestRequest(row.method), "http://gone:1", a.url, b.url)
			assert.Equal(t, row.received, []int{len(a.requests), len(b.requests)})
			require.ErrorIs(t, err, row.err)
			require.NotErrorIs(t, err, errNoMember)
			if row.err == nil {
				assert.Equal(t, "ok", body)
			}
		})
	}
}

// net/http resends a request with an idempotency key if a reused connection breaks.
func TestWriteIsNotRetriedOnReusedConnection(t *testing.T) {
	network := transporttest.NewMemory()
	a := newMember(t, network, "a", responds)
	c := newTestClient(t, network)
	_, err := fetch(t.Context(), c, newTestRequest("PUT"), a.url)
	require.NoError(t, err)

	var header fasthttp.RequestHeader
	header.Set("idempotency-key", "1")
	header.Set("X-Idempotency-Key", "1")
	header.Set(headerDisconnect, "yes")
	r := newTestRequest("POST")
	copyRequestHeader(r.header, &header)
	_, err = fetch(t.Context(), c, r, a.url)
	require.ErrorIs(t, err, errNoResponse)
	assert.Len(t, a.requests, 2)
}

func TestHopByHopHeadersAreRemoved(t *testing.T) {
	var from fasthttp.RequestHeader
	from.Set("X-Mine", "yes")
	from.Set("TE", "trailers")
	from.Set(httpd.HeaderClient, "forged")
	to := http.Header{}
	copyRequestHeader(to, &from)
	assert.Equal(t, http.Header{"X-Mine": {"yes"}}, to)
}

func TestRejectedWriteIsSafeToRetry(t *testing.T) {
	network := transporttest.NewMemory()
	a := newMember(t, network, "a", rejects)
	c := newTestClient(t, network)
	for range 20 {
		_, err := fetch(t.Context(), c, newTestRequest("PUT"), a.url)
		require.ErrorIs(t, err, errNoMember)
		require.NotErrorIs(t, err, errNoResponse)
	}
	assert.Len(t, a.requests, 20, "a rejection concerns only its own request")
	_, err := fetch(t.Context(), c, newTestRequest("PUT"))
	require.ErrorIs(t, err, errNoMember)
}

func TestResponseTimeoutFollowsElectionTimeout(t *testing.T) {
	for election, want := range map[time.Duration]time.Duration{
		0:                     9 * time.Second, // the default
		50 * time.Millisecond: 9 * time.Second,
		30 * time.Second:      67 * time.Second,
	} {
		var cfg node.Config
		cfg.Replica.ElectionTimeout = election
		n := node.New(cfg)
		a := New(n, httpd.New(n, httpd.Config{}))
		assert.Equal(t, want, a.client.responseTimeout, election)
		a.Close()
	}
}

func TestSlowRequestHasNoResponseTimeout(t *testing.T) {
	network := transporttest.NewMemory()
	a := newMember(t, network, "a", stalls)
	c := newTestClient(t, network)
	c.responseTimeout = -time.Second
	r := newTestRequest("POST")
	r.kind = slowRequest
	target := c.balancer.refresh([]string{a.url})[0]
	go func() {
		<-a.requests
		c.balancer.refresh(nil)
	}()
	_, err := c.send(t.Context(), urls{}, target, r)
	require.ErrorIs(t, err, errNoResponse)
	require.ErrorIs(t, err, errMemberGone)
}

func TestConnectionsAreReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		a := newMember(t, network, "a", responds)
		c := newTestClient(t, network)
		write := func() {
			_, err := fetch(t.Context(), c, newTestRequest("PUT"), a.url)
			require.NoError(t, err)
			require.Equal(t, "PUT /v2/keys/a%2f#?b=%2F value=1", <-a.requests)
			synctest.Wait()
		}
		write()
		write()
		require.Len(t, a.conns, 1)

		require.NoError(t, (<-a.conns).Close())
		synctest.Wait()
		write()
	})
}

// A request that arrived over TLS skips http:// members, even one that responded last and has an idle connection.
func TestTLSRequestIsNotDowngraded(t *testing.T) {
	network := transporttest.NewMemory()
	plain := newMember(t, network, "a", responds)
	secure := newMember(t, network, "b", responds)
	c := newTestClient(t, network)
	r := newTestRequest("GET")
	for _, r.overTLS = range []bool{false, true} {
		_, err := fetch(t.Context(), c, r, plain.url, "https://b:1")
		require.NoError(t, err)
	}
	_, err := fetch(t.Context(), c, r, plain.url)
	assert.ErrorIs(t, err, errClearText)
	assert.Equal(t, []int{1, 1}, []int{len(plain.requests), len(secure.requests)})
	assert.Contains(t, (<-secure.conns).RemoteAddr().String(), "tls:")
}

func TestInterruptedWatchEndsCleanlyBetweenEvents(t *testing.T) {
	for events, want := range map[string]error{"": nil, "{}\n": nil, "{}\n{": errMemberGone} {
		var copied strings.Builder
		err := copyEvents(&copied, io.MultiReader(strings.NewReader(events), iotest.ErrReader(errMemberGone)))
		assert.ErrorIs(t, err, want)
		assert.Equal(t, events, copied.String())
	}
}
