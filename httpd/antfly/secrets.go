package antfly

import (
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/node/keystore"
)

// secret holds a secret's metadata. Responses never contain the value.
type secret struct {
	Key       string    `json:"key"`
	Status    string    `json:"status"`
	EnvVar    string    `json:"env_var,omitempty"`
	CreatedAt time.Time `json:"created_at,omitzero"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`
	// Error explains why this member cannot use the stored secret. It is not part of Antfly's API.
	Error string `json:"error,omitempty"`
}

// describeSecret converts a keystore entry to Antfly's format, whose status tells where the secret is configured.
func describeSecret(entry *keystore.Entry) secret {
	described := secret{
		Key:       entry.Name,
		Status:    "configured_keystore",
		EnvVar:    entry.Variable,
		CreatedAt: entry.Created,
		UpdatedAt: entry.Updated,
	}
	switch {
	case !entry.Stored:
		described.Status = "configured_env"
	case entry.InEnvironment:
		described.Status = "configured_both"
	}
	if entry.Problem != nil {
		described.Error = entry.Problem.Error()
	}
	return described
}

func listSecrets(c call) {
	list := []secret{}
	for _, e := range c.member.Secrets() {
		list = append(list, describeSecret(&e))
	}
	httpd.SendJSON(c.RequestCtx, fasthttp.StatusOK, map[string][]secret{"secrets": list})
}

// setSecret serves PUT /secrets/NAME. No response contains any part of the value.
func setSecret(c call) {
	var body struct {
		Value string `json:"value"`
	}
	switch {
	case !utf8.Valid(c.PostBody()): // the decoder would silently replace invalid bytes in the value
		sendError(c.RequestCtx, fasthttp.StatusBadRequest,
			"the request body is not valid UTF-8; encode binary values, for example as base64")
	case json.Unmarshal(c.PostBody(), &body) != nil: // the decoder's error could reveal part of the value
		sendError(c.RequestCtx, fasthttp.StatusBadRequest,
			`invalid request body; send a JSON object of the form {"value":"..."}`)
	default:
		entry, err := c.member.SetSecret(c.operationCtx, c.caller, c.argument, body.Value)
		c.respond(fasthttp.StatusOK, describeSecret(&entry), err, secretAdvice)
	}
}

func deleteSecret(c call) {
	err := c.member.DeleteSecret(c.operationCtx, c.caller, c.argument)
	c.respond(fasthttp.StatusNoContent, nil, err, secretAdvice)
}

// rotateSecrets serves POST /secrets/rotate, which is not part of Antfly's API.
func rotateSecrets(c call) {
	n, err := c.member.RotateSecrets(c.operationCtx, c.caller)
	c.respond(fasthttp.StatusOK, map[string]int{"secrets": n}, err, secretAdvice)
}
