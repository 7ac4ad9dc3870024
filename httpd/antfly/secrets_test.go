package antfly

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startMember returns a client of a member that serves the API at n1:2379.
func startMember(t *testing.T) *http.Client {
	serve := func(n *clustertest.Node) clustertest.Server {
		server := httpd.New(n.Node, httpd.Config{})
		server.Mount(API(n.Node))
		return server
	}
	return clustertest.Start(t, clustertest.Config{NewServer: serve}).HTTPClient()
}

func send(t *testing.T, client *http.Client, method, path, body string) (status int, response string) {
	request, err := http.NewRequest(method, "http://n1:2379"+path, strings.NewReader(body))
	require.NoError(t, err)
	resp, err := client.Do(request)
	require.NoError(t, err)
	defer resp.Body.Close()
	content, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(content)
}

// The responses are those of Antfly's document, under both names of the API.
func TestSecretsAPIMatchesAntfly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		client := startMember(t)
		t.Setenv("AWS_SESSION_TOKEN", "environment")
		for _, row := range []struct {
			method, path, body string
			status             int
			reply              string
		}{
			{
				method: "GET",
				path:   "/api/v1/secrets",
				status: 200,
				reply:  `{"secrets":[{"key":"aws.session_token","status":"configured_env","env_var":"AWS_SESSION_TOKEN"}]}`,
			},
			{
				method: "PUT",
				path:   "/api/v1/secrets/openai.api_key",
				body:   `{"value":"v1"}`,
				status: 200,
				reply:  `"key":"openai.api_key","status":"configured_keystore","env_var":"OPENAI_API_KEY","created_at":"2`,
			},
			{method: "PUT", path: "/db/v1/secrets/openai.api_key", body: `{"value":"v2"}`, status: 200, reply: `"updated_at":"2`},
			{method: "PUT", path: "/api/v1/secrets/aws.session_token", body: `{"value":"v"}`, status: 200, reply: `"configured_both"`},
			{method: "GET", path: "/db/v1/secrets", status: 200, reply: `{"key":"openai.api_key","status":"configured_keystore"`},
			{method: "PUT", path: "/api/v1/secrets/a b", body: `{"value":"v"}`, status: 400, reply: "letters, digits"},
			{method: "PUT", path: "/api/v1/secrets/a", body: `{"value":""}`, status: 400, reply: "empty"},
			{method: "PUT", path: "/api/v1/secrets/a", body: `v3`, status: 400, reply: "send a JSON object"},
			{method: "PUT", path: "/api/v1/secrets/a", body: `{"value":3}`, status: 400, reply: "send a JSON object"},
			{method: "PUT", path: "/api/v1/secrets/a", body: "{\"value\":\"\xff\"}", status: 400, reply: "not valid UTF-8"},
			{method: "PUT", path: "/api/v1/secrets/rotate", body: `{"value":"v"}`, status: 200, reply: `"rotate"`},
			{method: "POST", path: "/api/v1/secrets/rotate", status: 200, reply: `{"secrets":3}`},
			{method: "POST", path: "/api/v1/secrets/a", status: 405, reply: "use PUT or DELETE"},
			{method: "DELETE", path: "/api/v1/secrets/openai.api_key", status: 204},
			{method: "DELETE", path: "/api/v1/secrets/openai.api_key", status: 404, reply: "secret openai.api_key not found"},
		} {
			status, reply := send(t, client, row.method, row.path, row.body)
			assert.Equal(t, row.status, status, "%s %s %s: %s", row.method, row.path, row.body, reply)
			assert.Contains(t, reply, row.reply, "%s %s", row.method, row.path)
			if status >= 400 {
				var failure struct{ Error string }
				require.NoError(t, json.Unmarshal([]byte(reply), &failure))
				assert.NotEmpty(t, failure.Error)
			}
		}
	})
}
