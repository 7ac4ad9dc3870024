package antfly

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"holdfast/node/cluster"
	"holdfast/node/keystore"
	"holdfast/transport"
)

// withSecrets returns a handler of a running member that can store secrets.
func withSecrets(t *testing.T) *Handler {
	dir := t.TempDir()
	a, err := cluster.StartAgent(context.Background(), cluster.Config{
		Name: "m1", DataDir: dir, Network: transport.NewMemory().Host("m1"), ListenPeer: []string{"m1:2380"}, PeerURL: "http://m1:2380",
		Token: "t", Fatal: func(err error) { t.Errorf("fatal: %v", err) },
	})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, a.Close()) })
	require.True(t, a.Member().Replica().WaitReady(20*time.Second))
	h := &Handler{Agent: a, Secrets: keystore.New(keystore.KeyFile(dir))}
	h.Secrets.SetReplica(a.Member().Replica())
	return h
}

func ask(h *Handler, method, path, body string) (status int, answer string) {
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod(method)
	ctx.Request.SetRequestURI(path)
	ctx.Request.SetBodyString(body)
	h.Serve(context.Background(), &ctx)
	return ctx.Response.StatusCode(), string(ctx.Response.Body())
}

// The answers are those of Antfly's document, under both names of the API.
func TestSecrets(t *testing.T) {
	h := withSecrets(t)
	t.Setenv("AWS_SESSION_TOKEN", "environment")
	for _, row := range []struct {
		method, path, body string
		status             int
		answer             string
	}{
		{"GET", "/api/v1/secrets", "", 200, `{"secrets":[{"key":"aws.session_token","status":"configured_env","env_var":"AWS_SESSION_TOKEN"}]}`},
		{"PUT", "/api/v1/secrets/openai.api_key", `{"value":"v1"}`, 200, `"key":"openai.api_key","status":"configured_keystore","env_var":"OPENAI_API_KEY","created_at":"2`},
		{"PUT", "/db/v1/secrets/openai.api_key", `{"value":"v2"}`, 200, `"updated_at":"2`},
		{"PUT", "/api/v1/secrets/aws.session_token", `{"value":"v"}`, 200, `"configured_both"`},
		{"GET", "/db/v1/secrets", "", 200, `{"key":"openai.api_key","status":"configured_keystore"`},
		{"PUT", "/api/v1/secrets/a b", `{"value":"v"}`, 400, "letters, digits"},
		{"PUT", "/api/v1/secrets/a", `{"value":""}`, 400, "empty"},
		{"PUT", "/api/v1/secrets/a", `v3`, 400, "send a JSON object"},
		{"PUT", "/api/v1/secrets/a", `{"value":3}`, 400, "send a JSON object"},
		{"PUT", "/api/v1/secrets/a", "{\"value\":\"\xff\"}", 400, "not valid UTF-8"},
		{"PUT", "/api/v1/secrets/rotate", `{"value":"v"}`, 200, `"rotate"`},
		{"POST", "/api/v1/secrets/rotate", "", 200, `{"secrets":3}`},
		{"POST", "/api/v1/secrets/a", "", 405, "use PUT or DELETE"},
		{"DELETE", "/api/v1/secrets/openai.api_key", "", 204, ""},
		{"DELETE", "/api/v1/secrets/openai.api_key", "", 404, "secret openai.api_key not found"},
	} {
		status, answer := ask(h, row.method, row.path, row.body)
		assert.Equal(t, row.status, status, "%s %s %s: %s", row.method, row.path, row.body, answer)
		assert.Contains(t, answer, row.answer, "%s %s", row.method, row.path)
		if status >= 400 {
			var failure struct{ Error string }
			require.NoError(t, json.Unmarshal([]byte(answer), &failure))
			assert.NotEmpty(t, failure.Error)
		}
	}
}
