package antfly

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"

	"holdfast/node/backup"
	"holdfast/node/replica"
)

// What is wrong with a body is said in the words of JSON.
func TestBodies(t *testing.T) {
	for body, want := range map[string]string{
		`[]`:                                   "invalid request body: unexpected JSON array; send a JSON object",
		`{"backup_id":3}`:                      "invalid request body: field backup_id has the wrong type (number); ",
		`{"table_names":"a"}`:                  "invalid request body: field table_names has the wrong type (string); ",
		`{`:                                    "invalid request body: unexpected end of JSON input; ",
		"{\"backup_id\":\"\xff\"}":             "invalid request body: not valid UTF-8; ",
		`{"backup_id":"a","format":"another"}`: `unsupported format \"another\"`,
	} {
		var ctx fasthttp.RequestCtx
		ctx.Request.SetBodyString(body)
		(&Handler{}).createBackup(t.Context(), &ctx, "")
		assert.Equal(t, fasthttp.StatusBadRequest, ctx.Response.StatusCode())
		assert.Contains(t, string(ctx.Response.Body()), `{"error":"`+want)
	}
}

// An unknown outcome is 500 whatever ended the last attempt, because 503 means that nothing was done.
func TestUnknownOutcome(t *testing.T) {
	status := func(fail func(*fasthttp.RequestCtx, error), err error) int {
		var ctx fasthttp.RequestCtx
		fail(&ctx, err)
		return ctx.Response.StatusCode()
	}
	for _, fail := range []func(*fasthttp.RequestCtx, error){failBackup, failSecret} {
		for _, cause := range temporary {
			assert.Equal(t, fasthttp.StatusServiceUnavailable, status(fail, cause), cause)
			assert.Equal(t, fasthttp.StatusInternalServerError, status(fail, fmt.Errorf("%w (%w)", replica.ErrUnknown, cause)), cause)
		}
	}
	assert.Equal(t, fasthttp.StatusInternalServerError, status(failBackup, backup.ErrNoResult))
}
