package httpd

import (
	"context"
	"io"
	"slices"
	"testing"

	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// longRequest adds a path whose requests take until end is closed or their client leaves.
func (s *Server) longRequest(path string) (began <-chan context.Context, end chan struct{}) {
	work, end := make(chan context.Context, 1), make(chan struct{})
	s.clientRoutes = slices.Insert(s.clientRoutes, 0, Route{Path: path, Read: node.Public, Write: node.Public, Serve: func(ctx *fasthttp.RequestCtx, _ *Request) {
		w, stop := whileConnected(ctx)
		defer stop()
		work <- w
		select {
		case <-end:
		case <-w.Done():
		}
	}})
	return work, end
}

// The work on a request ends when its client leaves.
func TestClientLeaves(t *testing.T) {
	f := newFixture(t, Limits{})
	began, _ := f.server.longRequest("/long")
	c := f.dial()
	c.send(request("POST", "/long", ""))
	work := <-began
	require.NoError(t, work.Err())
	require.NoError(t, c.Close())
	<-work.Done()
	assert.ErrorIs(t, context.Cause(work), errClientGone)
}

// What the client sends meanwhile is answered afterwards, on the same connection.
func TestClientGoesOn(t *testing.T) {
	f := newFixture(t, Limits{})
	began, end := f.server.longRequest("/long")
	c := f.dial()
	c.send(request("POST", "/long", ""))
	work := <-began
	next := request("GET", "/version", "")
	c.send(next[:9])
	c.send(next[9:])
	require.NoError(t, work.Err())
	close(end)
	resp, _ := c.answer("POST")
	assert.Equal(t, fasthttp.StatusOK, resp.StatusCode)
	resp, body := c.answer("GET")
	assert.Equal(t, fasthttp.StatusOK, resp.StatusCode)
	assert.Contains(t, body, "etcdserver")
	resp, _ = c.ask("GET", "/version", "")
	assert.Equal(t, fasthttp.StatusOK, resp.StatusCode)
}

// A server that stops ends the work, and still answers.
func TestStopEndsWork(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Limits{})
	began, _ := f.server.longRequest("/long")
	c := f.dial()
	c.send(request("POST", "/long", ""))
	work := <-began
	require.NoError(t, f.server.Shutdown(t.Context()))
	assert.Error(t, work.Err())
	answer, err := io.ReadAll(c)
	require.NoError(t, err)
	assert.Contains(t, string(answer), "HTTP/1.1 200 OK")
}
