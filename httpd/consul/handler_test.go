package consul

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"

	"holdfast/node/replica"
)

// An unknown outcome is 500 whatever caused it, because 503 means that nothing was done.
func TestUnknownOutcome(t *testing.T) {
	var ctx fasthttp.RequestCtx
	for _, cause := range []error{replica.ErrNoLeader, replica.ErrNotReady} {
		failWith(&ctx, cause)
		assert.Equal(t, fasthttp.StatusServiceUnavailable, ctx.Response.StatusCode())
		failWith(&ctx, fmt.Errorf("%w (%w)", replica.ErrUnknown, cause))
		assert.Equal(t, fasthttp.StatusInternalServerError, ctx.Response.StatusCode())
	}
}
