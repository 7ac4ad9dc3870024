package antfly

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"
)

// What is wrong with a body is said in the words of JSON.
func TestBodies(t *testing.T) {
	for body, want := range map[string]string{
		`[]`:                                   "body: it is JSON of another kind (array); send a JSON object",
		`{"backup_id":3}`:                      "body: backup_id cannot be JSON of this kind (number); ",
		`{"table_names":"a"}`:                  "body: table_names cannot be JSON of this kind (string); ",
		`{`:                                    "body: unexpected end of JSON input; ",
		"{\"backup_id\":\"\xff\"}":             "body: not UTF-8; ",
		`{"backup_id":"a","format":"another"}`: `format \"another\": unknown`,
	} {
		var ctx fasthttp.RequestCtx
		ctx.Request.SetBodyString(body)
		(&Handler{}).createBackup(t.Context(), &ctx, "")
		assert.Equal(t, fasthttp.StatusBadRequest, ctx.Response.StatusCode())
		assert.Contains(t, string(ctx.Response.Body()), `{"error":"`+want)
	}
}
