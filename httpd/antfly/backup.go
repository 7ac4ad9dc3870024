package antfly

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/node/backup"
)

// formats are the accepted names of the only backup format.
var formats = []string{"", "native", "portable"}

// createBackup creates a backup and responds when it is complete. The backup is canceled if the client disconnects.
func createBackup(c call) {
	var request struct {
		backup.Request
		Format string `json:"format"`
	}
	if !decode(c.RequestCtx, &request) {
		return
	}
	if !slices.Contains(formats, request.Format) {
		fail(c.RequestCtx, fasthttp.StatusBadRequest,
			fmt.Sprintf("unsupported format %.100q; omit the format field", request.Format))
		return
	}
	result, err := c.member.BackupTables(c.work, c.caller, request.Request)
	c.respond(fasthttp.StatusOK, result, err, backupAdvice)
}

func backupProgress(c call) {
	httpd.SendJSON(c.RequestCtx, fasthttp.StatusOK, c.member.BackupProgress())
}

func listBackups(c call) {
	location := string(c.QueryArgs().Peek("location"))
	if location == "" {
		fail(c.RequestCtx, fasthttp.StatusBadRequest,
			"location is required; add ?location=file:///srv/backup or ?location=s3://bucket/path")
		return
	}
	found, err := c.member.ListBackups(c.work, location)
	c.respond(fasthttp.StatusOK, found, err, backupAdvice)
}

// startRestore starts a restore and responds once the backup has been verified. The restore continues in the
// background.
func startRestore(c call) {
	var request backup.RestoreRequest
	if decode(c.RequestCtx, &request) {
		result, err := c.member.RestoreTables(c.work, c.caller, request)
		c.respond(fasthttp.StatusAccepted, result, err, backupAdvice)
	}
}

func restoreProgress(c call) {
	httpd.SendJSON(c.RequestCtx, fasthttp.StatusOK, backup.LastRestore(c.member.Applied()))
}

func cancelRestore(c call) {
	canceled, err := c.member.CancelRestore(c.work, c.caller)
	if err == nil && canceled == nil {
		fail(c.RequestCtx, fasthttp.StatusNotFound, "no restore is in progress")
		return
	}
	c.respond(fasthttp.StatusOK, canceled, err, backupAdvice)
}

// decode parses a JSON request body into v. If the body is invalid, it responds with status 400 and returns false.
func decode(ctx *fasthttp.RequestCtx, v any) bool {
	err := json.Unmarshal(ctx.PostBody(), v)
	var typeErr *json.UnmarshalTypeError
	switch {
	case !utf8.Valid(ctx.PostBody()): // the decoder would silently replace invalid bytes in names
		err = errors.New("not valid UTF-8")
	case errors.As(err, &typeErr) && typeErr.Field == "":
		err = fmt.Errorf("unexpected JSON %s", typeErr.Value)
	case errors.As(err, &typeErr):
		field := typeErr.Field[strings.LastIndexByte(typeErr.Field, '.')+1:] // without enclosing fields
		err = fmt.Errorf("field %s has the wrong type (%s)", field, typeErr.Value)
	}
	if err != nil {
		fail(ctx, fasthttp.StatusBadRequest,
			fmt.Sprintf("invalid request body: %v; send a JSON object as described in docs/antfly.md", err))
		return false
	}
	return true
}
