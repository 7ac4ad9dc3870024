package antfly

import (
	"context"
	"encoding/json"
	"errors"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"holdfast/node/keystore"
	"holdfast/node/replica"
)

// secret describes a secret. No answer contains a value.
type secret struct {
	Key       string    `json:"key"`
	Status    string    `json:"status"`
	EnvVar    string    `json:"env_var,omitempty"`
	CreatedAt time.Time `json:"created_at,omitzero"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`
	// Error is not part of Antfly's API. It says why this member cannot use the stored secret.
	Error string `json:"error,omitempty"`
}

func describeSecret(e *keystore.Entry) secret {
	s := secret{Key: e.Name, Status: "configured_keystore", EnvVar: e.Variable, CreatedAt: e.Created, UpdatedAt: e.Updated}
	switch {
	case !e.Stored:
		s.Status = "configured_env"
	case e.InEnvironment:
		s.Status = "configured_both"
	}
	if e.Problem != nil {
		s.Error = e.Problem.Error()
	}
	return s
}

func (h *Handler) listSecrets(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	list := []secret{}
	for _, e := range h.Secrets.List() {
		list = append(list, describeSecret(&e))
	}
	send(ctx, fasthttp.StatusOK, map[string][]secret{"secrets": list})
}

func (h *Handler) setSecret(work context.Context, ctx *fasthttp.RequestCtx, name string) {
	var body struct {
		Value string `json:"value"`
	}
	if !utf8.Valid(ctx.PostBody()) { // the decoder would change the value
		Fail(ctx, fasthttp.StatusBadRequest, "the request body is not valid UTF-8; encode binary values, for example as base64")
		return
	}
	if json.Unmarshal(ctx.PostBody(), &body) != nil {
		// The error of the decoder could show a part of the value.
		Fail(ctx, fasthttp.StatusBadRequest, `invalid request body; send a JSON object of the form {"value":"..."}`)
		return
	}
	e, err := h.Secrets.Set(work, name, body.Value)
	if err != nil {
		failSecret(ctx, err)
		return
	}
	send(ctx, fasthttp.StatusOK, describeSecret(&e))
}

func (h *Handler) deleteSecret(work context.Context, ctx *fasthttp.RequestCtx, name string) {
	if err := h.Secrets.Delete(work, name); err != nil {
		failSecret(ctx, err)
		return
	}
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

// rotateSecrets answers a request that Antfly does not have.
func (h *Handler) rotateSecrets(work context.Context, ctx *fasthttp.RequestCtx, _ string) {
	n, err := h.Secrets.Rotate(work)
	if err != nil {
		failSecret(ctx, err)
		return
	}
	send(ctx, fasthttp.StatusOK, map[string]int{"secrets": n})
}

func failSecret(ctx *fasthttp.RequestCtx, err error) {
	var refusal *keystore.Refusal
	switch {
	case errors.As(err, &refusal):
		Fail(ctx, map[keystore.Cause]int{
			keystore.Invalid: fasthttp.StatusBadRequest, keystore.NotFound: fasthttp.StatusNotFound, keystore.Unavailable: fasthttp.StatusServiceUnavailable,
		}[refusal.Cause], err.Error())
	case errors.Is(err, replica.ErrForbidden):
		Fail(ctx, fasthttp.StatusForbidden, PermissionDenied)
	case errors.Is(err, replica.ErrUnknown):
		Fail(ctx, fasthttp.StatusInternalServerError, err.Error()+"; retry the request")
	default:
		Fail(ctx, fasthttp.StatusServiceUnavailable, err.Error()+"; retry the request")
	}
}
