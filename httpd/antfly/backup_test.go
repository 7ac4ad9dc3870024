package antfly

import (
	"fmt"
	"testing"

	"holdfast/node"
	"holdfast/node/backup/tables"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"
)

// Errors in a request body are described in terms of JSON, not Go types.
func TestBodyErrorsAreDescribedInJSONTerms(t *testing.T) {
	for body, want := range map[string]string{
		`[]`:                                   "invalid request body: unexpected JSON array; send a JSON object",
		`{"backup_id":3}`:                      "invalid request body: field backup_id has the wrong type (number); ",
		`{"table_names":"a"}`:                  "invalid request body: field table_names has the wrong type (string); ",
		`{"Table_Names":[1]}`:                  "invalid request body: field Table_Names has the wrong type (number); ",
		`{"backup_id":"\x"}`:                   "invalid request body: invalid JSON syntax; ",
		`{`:                                    "invalid request body: unexpected end of JSON input; ",
		"{\"backup_id\":\"\xff\"}":             "invalid request body: not valid UTF-8; ",
		`{"backup_id":"a","format":"another"}`: `unsupported format \"another\"`,
	} {
		var ctx fasthttp.RequestCtx
		ctx.Request.SetBodyString(body)
		createBackup(call{RequestCtx: &ctx})
		assert.Equal(t, fasthttp.StatusBadRequest, ctx.Response.StatusCode())
		assert.Contains(t, string(ctx.Response.Body()), `{"error":"`+want)
	}
}

// An unknown outcome is 500 whatever ended the last attempt, because 503 means that nothing was done.
func TestUnknownOutcomeReturnsStatus500(t *testing.T) {
	status := func(advice advice, err error) int {
		var ctx fasthttp.RequestCtx
		call{RequestCtx: &ctx}.respond(fasthttp.StatusOK, nil, err, advice)
		return ctx.Response.StatusCode()
	}
	for _, advice := range []advice{backupAdvice, secretAdvice} {
		for _, cause := range []error{
			tables.ErrBusy, tables.ErrRestoring, node.ErrNoLeader, node.ErrNotReady, node.ErrStopped, node.ErrTimeout,
			node.ErrBusy,
		} {
			assert.Equal(t, fasthttp.StatusServiceUnavailable, status(advice, cause), cause)
			assert.Equal(t, fasthttp.StatusInternalServerError,
				status(advice, fmt.Errorf("%w (%w)", node.ErrUnknown, cause)), cause)
		}
	}
	assert.Equal(t, fasthttp.StatusInternalServerError, status(backupAdvice, tables.ErrNoResult))
}
