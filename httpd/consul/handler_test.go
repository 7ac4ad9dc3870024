package consul

import (
	"fmt"
	"testing"

	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"
)

// An unknown outcome is 500 whatever caused it, because 503 means that nothing was done.
func TestUnknownOutcomeReturnsStatus500(t *testing.T) {
	var ctx fasthttp.RequestCtx
	for _, cause := range []error{node.ErrNoLeader, node.ErrNotReady} {
		sendIfError(&ctx, cause)
		assert.Equal(t, fasthttp.StatusServiceUnavailable, ctx.Response.StatusCode())
		sendIfError(&ctx, fmt.Errorf("%w (%w)", node.ErrUnknown, cause))
		assert.Equal(t, fasthttp.StatusInternalServerError, ctx.Response.StatusCode())
	}
}
