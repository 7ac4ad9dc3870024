package antfly

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"holdfast/httpd"
	"holdfast/internal/stablejson"
	"holdfast/node/backup/tables"

	"github.com/valyala/fasthttp"
)

// formats are the accepted names of the only backup format.
var formats = []string{"", "native", "portable"}

// createBackup creates a backup and responds when it is complete. The backup is canceled if the client disconnects.
func createBackup(c call) {
	var request struct {
		tables.Request
		Format string `json:"format"`
	}
	if !decodeOrReject(c.RequestCtx, &request) {
		return
	}
	if !slices.Contains(formats, request.Format) {
		sendError(c.RequestCtx, fasthttp.StatusBadRequest,
			fmt.Sprintf("unsupported format %.100q; omit the format field", request.Format))
		return
	}
	result, err := c.member.BackupTables(c.operationCtx, c.caller, request.Request)
	c.respond(fasthttp.StatusOK, result, err, backupAdvice)
}

func backupProgress(c call) {
	httpd.SendJSON(c.RequestCtx, fasthttp.StatusOK, c.member.BackupProgress())
}

// listBackups serves GET /backups, which lists the backups at the location in the query.
func listBackups(c call) {
	location := string(c.QueryArgs().Peek("location"))
	if location == "" {
		sendError(c.RequestCtx, fasthttp.StatusBadRequest,
			"location is required; add ?location=file:///srv/backup or ?location=s3://bucket/path")
		return
	}
	found, err := c.member.ListBackups(c.operationCtx, location)
	c.respond(fasthttp.StatusOK, found, err, backupAdvice)
}

// startRestore starts a restore and responds once the backup has been verified. The restore continues in the
// background, unless it is a dry run.
func startRestore(c call) {
	var request tables.RestoreRequest
	if !decodeOrReject(c.RequestCtx, &request) {
		return
	}
	result, err := c.member.RestoreTables(c.operationCtx, c.caller, request)
	status := fasthttp.StatusAccepted
	if request.DryRun {
		status = fasthttp.StatusOK
	}
	c.respond(status, result, err, backupAdvice)
}

func restoreProgress(c call) {
	httpd.SendJSON(c.RequestCtx, fasthttp.StatusOK, tables.LastRestore(c.member.Applied()))
}

// cancelRestore serves DELETE /restore, and responds with the final progress of the canceled restore.
func cancelRestore(c call) {
	canceled, err := c.member.CancelRestore(c.operationCtx, c.caller)
	if err == nil && canceled == nil {
		sendError(c.RequestCtx, fasthttp.StatusNotFound, "no restore is in progress")
		return
	}
	c.respond(fasthttp.StatusOK, canceled, err, backupAdvice)
}

// decodeOrReject parses a JSON request body into v. If the body is invalid, it responds with status 400 and returns
// false.
func decodeOrReject(ctx *fasthttp.RequestCtx, v any) bool {
	err := stablejson.Unmarshal(ctx.PostBody(), v)
	if !utf8.Valid(ctx.PostBody()) { // the decoder would silently replace invalid bytes in names
		err = errors.New("not valid UTF-8")
	}
	if err != nil {
		sendError(ctx, fasthttp.StatusBadRequest,
			fmt.Sprintf("invalid request body: %v; send a JSON object as described in docs/reference/antfly.md", err))
		return false
	}
	return true
}
