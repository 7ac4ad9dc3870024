package antfly

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/replica"
)

// retrySeconds is the Retry-After of a request that must wait for another one.
const retrySeconds = "10"

// formats are the words for the format of a backup. There is one format.
var formats = []string{"", "native", "portable"}

// createBackup answers when the backup is complete. It ends when the client leaves.
func (h *Handler) createBackup(work context.Context, ctx *fasthttp.RequestCtx, _ string) {
	var request struct {
		backup.Request
		Format string `json:"format"`
	}
	if !decode(ctx, &request) {
		return
	}
	if !slices.Contains(formats, request.Format) {
		Fail(ctx, fasthttp.StatusBadRequest, fmt.Sprintf("unsupported format %.100q; omit the format field", request.Format))
		return
	}
	var result *backup.Result
	r, err := h.replica()
	if err == nil {
		result, err = h.Backups.Create(work, r.identity(), request.Request, r.View)
	}
	if err != nil {
		failBackup(ctx, err)
		return
	}
	if result.Status == backup.Completed {
		if err := r.RecordSuccess(work, replica.TableBackup, time.Now()); err != nil {
			h.Backups.Logf("backup %q completed, but updating the last-success metric failed: %v", request.BackupID, err)
		}
	}
	send(ctx, fasthttp.StatusOK, result)
}

func (h *Handler) backupProgress(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	send(ctx, fasthttp.StatusOK, h.Backups.Progress())
}

func (h *Handler) listBackups(work context.Context, ctx *fasthttp.RequestCtx, _ string) {
	location := string(ctx.QueryArgs().Peek("location"))
	if location == "" {
		Fail(ctx, fasthttp.StatusBadRequest, "location is required; add ?location=file:///srv/backup or ?location=s3://bucket/path")
		return
	}
	found, err := h.Backups.List(work, location)
	if err != nil {
		failBackup(ctx, err)
		return
	}
	send(ctx, fasthttp.StatusOK, found)
}

// startRestore answers when the backup is checked. The restore goes on after that.
func (h *Handler) startRestore(work context.Context, ctx *fasthttp.RequestCtx, _ string) {
	var request backup.RestoreRequest
	if !decode(ctx, &request) {
		return
	}
	var result *backup.RestoreResult
	r, err := h.replica()
	if err == nil {
		result, err = h.Restores.Start(work, request, r)
	}
	if err != nil {
		failBackup(ctx, err)
		return
	}
	send(ctx, fasthttp.StatusAccepted, result)
}

func (h *Handler) restoreProgress(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	send(ctx, fasthttp.StatusOK, backup.LastRestore(h.Applied()))
}

func (h *Handler) cancelRestore(work context.Context, ctx *fasthttp.RequestCtx, _ string) {
	r, err := h.replica()
	var ended *backup.RestoreProgress
	if err == nil {
		ended, err = backup.Cancel(work, r)
	}
	switch {
	case err != nil:
		failBackup(ctx, err)
	case ended == nil:
		Fail(ctx, fasthttp.StatusNotFound, "no restore is in progress")
	default:
		send(ctx, fasthttp.StatusOK, ended)
	}
}

// retryPause is the pause before a member goes on with a restore after an error.
const retryPause = time.Second

// CarryOnRestores carries out the restores that are the job of a member, until the member stops.
func CarryOnRestores(r *replica.Replica, restores *backup.Restores) {
	ctx, cancel := context.WithCancel(replica.Internal(context.Background())) // a job is authorized when it begins
	go func() {
		<-r.Done()
		cancel()
	}()
	var last string
	for {
		pause := (<-chan time.Time)(nil)
		if last != "" {
			pause = time.After(retryPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.OwnRestoreJob():
		case <-pause:
		}
		err := restores.CarryOn(ctx, store{r})
		switch {
		case err == nil:
			last = ""
		case err.Error() != last && ctx.Err() == nil:
			last = err.Error()
			restores.Logf("restore: %v; retrying", err)
		}
	}
}

// store is a member's part in backups and restores.
type store struct{ *replica.Replica }

// ID returns the id of this member.
func (s store) ID() uint64 { return s.Status().ID }

// View returns a state with all acknowledged writes, if that state permits the caller in ctx to read it.
func (s store) View(ctx context.Context) (*kernel.View, error) {
	v, err := s.Linearizable(ctx)
	if err == nil && !replica.Permitted(ctx, v.Access) {
		return nil, replica.ErrForbidden
	}
	return v.View, err
}

// identity returns what no member of another cluster has either, "" if it is not known yet.
func (s store) identity() string {
	lineage := s.Identity().Lineage
	if lineage == [16]byte{} {
		return ""
	}
	return fmt.Sprintf("%x/%x", lineage, s.Status().ID)
}

func (h *Handler) replica() (store, error) {
	m := h.Agent.Member()
	if m == nil {
		return store{}, replica.ErrNotReady
	}
	return store{m.Replica()}, nil
}

// decode reads the body of a request. If it is not the JSON of such a request, it answers 400.
func decode(ctx *fasthttp.RequestCtx, v any) bool {
	err := json.Unmarshal(ctx.PostBody(), v)
	var wrong *json.UnmarshalTypeError
	switch {
	case !utf8.Valid(ctx.PostBody()): // the decoder would change names
		err = errors.New("not valid UTF-8")
	case errors.As(err, &wrong) && wrong.Field == "":
		err = fmt.Errorf("unexpected JSON %s", wrong.Value)
	case errors.As(err, &wrong):
		field := wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:]
		err = fmt.Errorf("field %s has the wrong type (%s)", field, wrong.Value)
	}
	if err != nil {
		Fail(ctx, fasthttp.StatusBadRequest, fmt.Sprintf("invalid request body: %v; send a JSON object as described in docs/antfly.md", err))
		return false
	}
	return true
}

// temporary are errors that another attempt may not have.
var temporary = []error{backup.ErrBusy, backup.ErrRestoring, replica.ErrNoLeader, replica.ErrNotReady, replica.ErrStopped, replica.ErrTimeout, replica.ErrBusy}

func failBackup(ctx *fasthttp.RequestCtx, err error) {
	var refusal *backup.Refusal
	switch {
	case errors.Is(err, replica.ErrUnknown) || errors.Is(err, backup.ErrNoResult): // first, because it may wrap a temporary error
		Fail(ctx, fasthttp.StatusInternalServerError, err.Error()+"; check GET /api/v1/restore before retrying")
	case errors.As(err, &refusal):
		Fail(ctx, fasthttp.StatusBadRequest, err.Error())
	case errors.Is(err, replica.ErrForbidden):
		Fail(ctx, fasthttp.StatusForbidden, PermissionDenied)
	case slices.ContainsFunc(temporary, func(e error) bool { return errors.Is(err, e) }):
		ctx.Response.Header.Set("Retry-After", retrySeconds)
		Fail(ctx, fasthttp.StatusServiceUnavailable, err.Error()+"; try again later")
	default:
		Fail(ctx, fasthttp.StatusInternalServerError, err.Error()+"; check that the backup location is accessible, then try again")
	}
}
