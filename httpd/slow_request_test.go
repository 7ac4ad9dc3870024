package httpd

import (
	"context"
	"io"
	"slices"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// longRequest is a request that runs until end is closed or its context is canceled.
type longRequest struct {
	context.Context
	end chan struct{}
}

// longRequests returns a function that adds routes to a server before it starts, and a channel that receives each
// request for those routes.
func longRequests(paths ...string) (mount func(*Server), began <-chan longRequest) {
	running := make(chan longRequest, 1)
	serve := func(ctx *fasthttp.RequestCtx, r *Request) {
		work, stop := r.WhileConnected(ctx)
		defer stop()
		end := make(chan struct{})
		running <- longRequest{Context: work, end: end}
		select {
		case <-end:
		case <-work.Done():
		}
	}
	return func(s *Server) {
		for _, path := range paths {
			s.clientRoutes = slices.Insert(s.clientRoutes, 0, Route{
				Path:  path,
				Read:  node.Public,
				Write: node.Public,
				Serve: serve,
			})
		}
	}, running
}

// A slow request is canceled when its client disconnects.
func TestDisconnectCancelsSlowRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		mount, began := longRequests("/long")
		f := newFixture(t, Limits{}, mount)
		c := f.dial()
		c.send(request("POST", "/long", ""))
		work := <-began
		require.NoError(t, work.Err())
		require.NoError(t, c.Close())
		<-work.Done()
		assert.ErrorIs(t, context.Cause(work), errClientGone)
	})
}

// A request that is pipelined behind a slow one is served afterward.
func TestPipelinedRequestIsServedAfterSlowRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		mount, began := longRequests("/long")
		f := newFixture(t, Limits{}, mount)
		c := f.dial()
		c.send(request("POST", "/long", ""))
		work := <-began
		next := request("GET", "/version", "")
		c.send(next[:9])
		c.send(next[9:])
		require.NoError(t, work.Err())
		close(work.end)
		resp, _ := c.readResponse("POST")
		assert.Equal(t, fasthttp.StatusOK, resp.StatusCode)
		resp, body := c.readResponse("GET")
		assert.Equal(t, fasthttp.StatusOK, resp.StatusCode)
		assert.Contains(t, body, "etcdserver")
		resp, _ = c.roundTrip("GET", "/version", "")
		assert.Equal(t, fasthttp.StatusOK, resp.StatusCode)
	})
}

// A shutdown cancels a slow request, which still gets a response.
func TestShutdownCancelsSlowRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		mount, began := longRequests("/long")
		f := newFixture(t, Limits{}, mount)
		c := f.dial()
		c.send(request("POST", "/long", ""))
		work := <-began
		require.NoError(t, f.server.Shutdown(t.Context()))
		assert.Error(t, work.Err())
		response, err := io.ReadAll(c)
		require.NoError(t, err)
		assert.Contains(t, string(response), "HTTP/1.1 200 OK")
	})
}
