package antfly

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/replica"
)

// Everybody may ask for the status. With users it does not tell the names of tables.
func TestStatusHidesTables(t *testing.T) {
	for _, enabled := range []bool{false, true} {
		job := &kernel.RestoreJob{ID: "j", Revision: 1, RestoreStep: kernel.RestoreStep{Text: `{"begun":{"tables":[{"name":"accounts"}]}}`}}
		h := &Handler{
			Health:  func() replica.Health { return replica.UnknownHealth("") },
			Applied: func() *kernel.View { return &kernel.View{Job: job, Access: &kernel.Access{Enabled: enabled}} },
		}
		var ctx fasthttp.RequestCtx
		ctx.Request.SetRequestURI("/api/v1/status")
		h.Serve(context.Background(), &ctx)
		body := string(ctx.Response.Body())
		assert.Equal(t, fasthttp.StatusOK, ctx.Response.StatusCode())
		assert.Equal(t, !enabled, strings.Contains(body, "accounts"), body)
	}
}
